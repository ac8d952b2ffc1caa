#include "forwarder/targets/file/file_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>

#include "forwarder/code.h"
#include "forwarder/targets/file/file_permissions.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

std::vector<RetentionFinding> findings_of(const Result<SpaceInfo>& space) {
  if (!space.ok()) return {{Risk::unverified, "file_system", "the type of the directory's file system cannot be read"}};
  if (space->safe) return {};
  if (space->type == "tmpfs")
    return {{Risk::weak, "file_system",
             fmt::format("the directory is on {}, so a reboot loses delivered files; use a directory on a disk",
                         space->type)}};
  return {{Risk::unverified, "file_system",
           fmt::format("the directory is on {}, where a sync may not protect files against power loss", space->type)}};
}

}  // namespace

std::optional<Outcome> outcome_of_disk(const Error& error) {
  switch (error.kind) {
    case ErrorKind::full:
      return retry("disk_full");
    case ErrorKind::not_found:
      return hold_target("directory_missing");
    case ErrorKind::invalid:
      if (has_code(error, "directory_transient")) return hold_target("directory_transient");
      if (const char* code = permissions_code(error))
        return with_detail(hold_target(code), std::string(detail_of(error)));
      return hold_target("directory_refused");
    default:
      return std::nullopt;
  }
}

Error disk_failed(const char* verb, const Error& error) {
  const char* why = *error.cause != '\0' ? error.cause : error_kind_text(error.kind);
  return {ErrorKind::unavailable, std::string("cannot ") + verb + " the target's directory: " + why};
}

Result<void> refuse_transient(const std::string& path) {
  const auto why = why_transient(path);
  if (!why) return {};
  return coded_error(ErrorKind::invalid, "directory_transient", "it " + *why);
}

Result<void> DirectoryTarget::contact() {
  if (!checked_path_.empty() && write_access_error(checked_path_) == EACCES)
    return coded_error(ErrorKind::unavailable, "directory_refused",
                       "cannot write to the target's directory: Permission denied");
  const auto directory = open_();
  if (directory.ok()) return {};
  const auto outcome = outcome_of_disk(directory.error());
  return coded_error(ErrorKind::unavailable, outcome ? outcome->state : "",
                     disk_failed("open", directory.error()).text);
}

int write_access_error(const std::string& path) {
  return ::faccessat(AT_FDCWD, path.c_str(), W_OK, AT_EACCESS) == 0 ? 0 : errno;
}

void remove_temporary_files(FileSystem& fs, const std::string& writer) {
  std::vector<std::string> leftovers;
  (void)fs.list("", [&](std::string_view name, NameType type) {
    if (type == NameType::file && is_temporary_file_of(writer, name)) leftovers.emplace_back(name);
    return true;
  });
  for (const std::string& name : leftovers) (void)fs.remove(name);
}

void check_file_system(FileSystem& directory, RetentionCheck& retention) {
  (void)retention.verify("", system_clock(), [&] {
    std::vector<RetentionFinding> findings = findings_of(directory.space());
    if (has_hidden_group(directory))
      findings.push_back({Risk::note, "file_group",
                          "files inherit the directory's group, which PrivateUsers hides from the service; `ls -ld` "
                          "shows whether it is the configured one"});
    return findings;
  });
}

}  // namespace holdfast
