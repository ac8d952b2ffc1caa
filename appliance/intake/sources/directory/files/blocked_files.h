// The files and subdirectories that a directory source cannot take, and the alerts about them. Values.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "spool/base/result.h"

namespace holdfast {

inline constexpr std::chrono::minutes kLineEndingAlertLasts{10};

Alert changing_file_alert(const std::string& first_path, std::size_t files, std::chrono::nanoseconds quiet);
Alert open_file_alert(const std::string& first_path, std::size_t files);
Alert damaged_position_alert();
Alert repeated_rows_alert(const std::string& path);
// `is_all`: the source has no other file.
Alert not_a_file_alert(const std::string& first_path, std::size_t files, bool is_all);
Alert unfinished_line_alert(const std::string& first_path, std::size_t files, std::chrono::nanoseconds unchanged);

// Adds a part such as "3 blocked" to a list, unless the count is 0.
void append_files(std::string& text, std::uint64_t count, const char* what);

// Paths are relative to the drop directory. A path has one problem at a time.
class BlockedFiles {
 public:
  void note_too_large(const std::string& path, std::uint64_t size);
  // Of a followed file.
  void note_long_line(const std::string& path) { note_too_large(path, 0); }
  void note_problem(const std::string& path, const char* verb, std::string cause, std::string remedy);
  // Like note_error(), for a source that needs no write access.
  void note_unreadable(const std::string& path, const Error& error);
  // `error` is from a FileSystem. `verb` is what could not be done, like "read".
  void note_error(const std::string& path, const char* verb, const Error& error);
  // `error` is from a splitter, and has the remedy.
  void note_not_text(const std::string& path, const Error& error);
  void clear(const std::string& path);
  template <typename Predicate>
  void clear_if(Predicate is_gone) {
    const auto of_gone_path = [&](const auto& entry) { return is_gone(entry.first); };
    std::erase_if(too_large_, of_gone_path);
    std::erase_if(other_, of_gone_path);
  }

  std::size_t size() const { return too_large_.size() + other_.size(); }

  // One alert for each code that occurs in `all`, with one example.
  static std::vector<Alert> alerts(const std::vector<const BlockedFiles*>& all, const DirectoryOptions& options);

 private:
  struct Problem {
    const char* verb;
    std::string cause;
    std::string remedy;  // empty if the cause has one
    bool asks_to_write = false;
  };

  std::map<std::string, std::uint64_t> too_large_;  // their sizes, or 0 for a long line
  std::map<std::string, Problem> other_;
};

}  // namespace holdfast
