#include "appliance/cli/client/directory_writer.h"

#include <sys/stat.h>

#include "appliance/cli/client/respondent.h"
#include "appliance/service/carry/carry_user.h"

namespace holdfast {

Result<void> become_writer_of(const std::string& directory, const Config& config) {
  struct stat owner{};
  struct stat spool{};
  if (directory.empty() || ::stat(directory.c_str(), &owner) != 0) return {};
  const bool through_group =
      owner.st_uid == 0 && ::stat(spool_directory(config).c_str(), &spool) == 0 && spool.st_gid == owner.st_gid;
  if (const auto writer = writer_of_directory(directory)) {
    owner.st_uid = writer->user;
    owner.st_gid = (owner.st_mode & S_IWGRP) != 0 ? owner.st_gid : writer->group;
  }
  return become(through_group ? spool : owner);
}

}  // namespace holdfast
