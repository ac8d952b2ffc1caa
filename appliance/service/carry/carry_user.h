// The user as whom `holdfast carry unload` writes the files of its targets. Those files and directories are private, so
// the gateway could not use them if they belonged to anybody else.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "appliance/service/config/config.h"

namespace holdfast {

struct FileUser {
  uid_t user = 0;
  gid_t group = 0;
};

// Finds the gateway's user: `named` (a name or a number) if it is not empty, otherwise from the targets' directories.
// The result is empty if that is the caller, or if no target writes files. Otherwise the process has taken that user's
// supplementary groups. `invalid` if the user is unknown or ambiguous, or if the caller cannot act as that user.
Result<std::optional<FileUser>> prepare_file_user(const Config& config, const std::string& named);

// The user whom prepare_file_user() would infer from this directory alone. Empty if it is missing or ambiguous.
std::optional<FileUser> writer_of_directory(const std::string& path);

// Under root, creates a missing directory of the gateway's state for the gateway's user, who is `named`, or else
// `found` by prepare_file_user(), or else the user of the nearest existing parent. What is stored there goes to its
// owner.
Result<void> make_gateway_directory(const std::string& path, const std::string& named,
                                    const std::optional<FileUser>& found);

// From now on the calling thread, and no other, accesses files as this user. The stick still needs the caller's rights.
void access_files_as(const FileUser& user);

}  // namespace holdfast
