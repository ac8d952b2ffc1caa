// Recognises directories that systemd empties when a service stops. Syncs succeed there, and the file system may be a
// real disk, so nothing else reveals that a restart loses the files. Symbolic links are resolved. A path that does not
// exist yet is judged by its nearest existing parent. Changes nothing. Threads: any.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace holdfast {

// What a process knows about its sandbox.
struct Sandbox {
  std::string_view mountinfo;            // as in proc(5)
  bool is_service = false;               // systemd started this process or one of its parents
  std::string_view runtime_directories;  // $RUNTIME_DIRECTORY: paths, separated by colons
};

// For this process. The text continues a sentence that begins with the path.
std::optional<std::string> why_transient(const std::string& path);
// The same for an absolute path without symbolic links. Pure.
std::optional<std::string> why_transient_in(const Sandbox& sandbox, std::string_view path);

// Whether `path` is `directory` or below it, once the symbolic links in both are resolved.
bool resolves_into(const std::string& path, const std::string& directory);

}  // namespace holdfast
