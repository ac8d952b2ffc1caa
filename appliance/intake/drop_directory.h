// What the configuration's checks know about a directory whose files a source takes and deletes, or follows.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

// In SourceTraits::origin.
struct DropDirectory {
  std::string path;
  std::vector<std::string> exclude{};
  bool only_reads = false;
  std::vector<std::string> named_files{};  // `include`, if the source only reads and no pattern there has * or [
};

// In a list of `exclude` patterns, for `subdirectories = false`. It matches no file, and no configured pattern ends
// with a slash.
inline constexpr const char* kEverySubdirectory = "*/";

// Below a drop directory, where its source keeps the files that it has taken.
inline constexpr const char* kClaimsDirectory = ".holdfast";

// Follows a request for access. A directory's group bits are its ACL's mask, and rsync copies them from its source.
inline constexpr const char* kAclMaskAdvice =
    "with an ACL, check its mask, which rsync lowers without --no-perms --chmod=ugo=rwX";

// For `include` and `exclude`, ignoring case. `path` is relative to the drop directory. A pattern with a slash applies
// to all of it, and any other to its last name. A leading "./" counts as such a slash.
bool matches_any_pattern(std::span<const std::string> patterns, const std::string& path);
// Whether a source looks for files in this subdirectory, once it has entered the parent.
bool enters_directory(const std::string& path, std::span<const std::string> exclude);
// A dot file, *.tmp, *.part or *.filepart, in any case.
bool is_temporary_name(std::string_view name);

// A file's name for a terminal or a log: '%', control characters and bytes that are not ASCII become %XX.
std::string printable_path(std::string_view path);

// Tests that this process may rename files in the directory and in its first subdirectories. Changes nothing. The text
// continues a sentence that begins with the user: "cannot rename files in /srv/drop: ...".
// With `only_reads`, it need only list them.
std::optional<std::string> why_files_cannot_be_taken(const std::string& directory,
                                                     std::span<const std::string> exclude = {},
                                                     bool only_reads = false);
// The same for another user, in a child process. Needs root and a process without other threads. Nothing if the user
// does not exist or cannot be tried.
std::optional<std::string> why_user_cannot_take_files(const std::string& directory, const std::string& user,
                                                      std::span<const std::string> exclude = {},
                                                      bool only_reads = false);

}  // namespace holdfast
