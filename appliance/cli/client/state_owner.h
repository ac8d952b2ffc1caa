// Which user root becomes before it opens a spool.
#pragma once

#include <sys/stat.h>

#include "appliance/service/config/config.h"

namespace holdfast {

// `found` describes the spool or its state directory. A hub's state directory is itself a name in the service's
// directory, so the service could make it a link to another user's files. Whoever owns that name counts instead.
inline struct stat trusted_spool_owner(const Config& config, const struct stat& found) {
  struct stat name{};
  const bool is_of_another = config.takes_custody && ::lstat(config.appliance.state_dir.c_str(), &name) == 0 &&
                             name.st_uid != 0 && name.st_uid != found.st_uid;
  return is_of_another ? name : found;
}

}  // namespace holdfast
