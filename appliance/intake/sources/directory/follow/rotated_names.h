// Which file a rotated copy belongs to, judged by names alone. Paths are relative to the source's directory. Values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/position.h"

namespace holdfast {

std::string without_compression_suffix(const std::string& path);
// Whether its suffix names a compression that is not read, such as xz.
bool has_unread_compression(const std::string& path);
// "level.csv.1" and "level-0301.csv" for "level.csv".
bool has_stem_of(const std::string& path, const std::string& original);
// "log" for "log.1" and "log-20260301.gz", but nothing for "log.lock" and "log2".
std::optional<std::string> without_rotation_suffix(const std::string& path);
// A new log that logrotate found in its way and renamed. It follows the rotated file, and does not continue it.
bool is_logrotate_backup(const std::string& path);
// Whether its name is the original's with an addition, like "a.log.1" or "a-0301.log.gz" for "a.log", in any directory.
// With several loggers, one before the extension must begin with a digit, unlike in "a-south.log".
bool is_named_after(const std::string& path, const std::string& original, Loggers loggers);
// Whether the paths are equal but for the digits in their names and a compression's suffix.
bool differ_only_in_numbers(const std::string& path, const std::string& other);
// Whether they are equal but for numbers that may be a date or a time: four digits in all, and no single one differs.
bool differ_only_in_date(std::string_view path, std::string_view other);
// 2 for "log.2" and "log.2.gz", but nothing for "log.20260301".
std::optional<unsigned> rotation_number(const std::string& path);

class RotatedNames {
 public:
  // `options` outlives it.
  explicit RotatedNames(const DirectoryOptions& options) : options_(options) {}
  void add(const FilePosition& position);

  // The followed or included path of which `path` is a numbered copy, also in a subdirectory. If "level.csv" has been
  // rotated to "old/level-0301.csv", then "old/level-0302.csv" is one too.
  std::optional<std::string> original_of(const std::string& path) const;
  // The latest `copies_from_ns` of the positions that began under that path.
  std::optional<std::int64_t> copies_from(const std::string& original) const;
  bool was_rotated(const std::string& original) const;

 private:
  struct Name {
    std::int64_t copies_from_ns = INT64_MIN;
    bool was_rotated = false;
  };

  const DirectoryOptions& options_;
  std::map<std::string, Name> names_;                 // by first path
  std::multimap<std::string, std::string> patterns_;  // a rotated path without digits, and its first path
};

}  // namespace holdfast
