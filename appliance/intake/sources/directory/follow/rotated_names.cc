#include "appliance/intake/sources/directory/follow/rotated_names.h"
#include "appliance/intake/drop_directory.h"

#include <algorithm>
#include <charconv>

#include "appliance/intake/sources/directory/files/name_filter.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

bool is_numeral(char c) {
  return c >= '0' && c <= '9';
}

std::string rotation_pattern(const std::string& path) {
  std::string name = last_name(without_compression_suffix(path));
  std::erase_if(name, is_numeral);
  return parent_path(path) + '/' + name;
}

// "a-0301.log" for "a.log", but not "a2-0301.log".
bool extends_stem_of(const std::string& path, const std::string& original) {
  const std::string name = last_name(path), first = last_name(original), stem = first.substr(0, first.rfind('.'));
  return name.starts_with(stem) && !is_numeral(name[stem.size()]);
}

// If a writer creates "log" between logrotate's rename and its `create`, logrotate moves it to "log-YYYYMMDDHH.backup".
// It does the same to a leftover "log.1" or "log.1.gz", but those have no new rows.
std::optional<std::string> without_backup_suffix(const std::string& path) {
  constexpr std::string_view kSuffix = "-##########.backup";
  const auto fits = [](char wanted, char c) { return wanted == '#' ? is_numeral(c) : c == wanted; };
  if (last_name(path).size() <= kSuffix.size() || !std::equal(kSuffix.rbegin(), kSuffix.rend(), path.rbegin(), fits))
    return std::nullopt;
  std::string original = path.substr(0, path.size() - kSuffix.size());
  if (without_compression_suffix(original) != original || rotation_number(original)) return std::nullopt;
  return original;
}

}  // namespace

std::string without_compression_suffix(const std::string& path) {
  for (const std::string_view suffix : {".gz", ".xz", ".zst", ".bz2", ".lz4", ".zip"}) {
    if (path.ends_with(suffix)) return path.substr(0, path.size() - suffix.size());
  }
  return path;
}

bool has_unread_compression(const std::string& path) {
  return without_compression_suffix(path) != path && !path.ends_with(".gz") && !path.ends_with(".zst");
}

bool has_stem_of(const std::string& path, const std::string& original) {
  const std::string name = last_name(original);
  return last_name(path).find(name.substr(0, name.find('.'))) != std::string::npos;
}

std::optional<std::string> without_rotation_suffix(const std::string& path) {
  if (auto original = without_backup_suffix(path)) return original;
  const std::string plain = without_compression_suffix(path);
  const std::size_t letter = plain.find_last_not_of("0123456789.-_");
  if (letter == std::string::npos || plain[letter] == '/' || !is_numeral(plain.back())) return std::nullopt;
  const std::size_t mark = plain.find_first_of(".-_", letter);
  return mark == std::string::npos ? std::nullopt : std::optional(plain.substr(0, mark));
}

bool is_logrotate_backup(const std::string& path) {
  return without_backup_suffix(path).has_value();
}

bool is_named_after(const std::string& path, const std::string& original, Loggers loggers) {
  const std::string name = last_name(path), first = last_name(original), plain = without_compression_suffix(name);
  const auto extends = [&](const std::string& start) {
    return name.starts_with(start) && name.find_first_of(".-_~ ", start.size()) == start.size();
  };
  const std::size_t dot = std::min(first.rfind('.'), first.size());
  if (name == first) return false;
  return (extends(first) && (dot < first.size() || name[dot] == '.')) ||
         (extends(first.substr(0, dot)) && plain.ends_with(first.substr(dot)) &&
          (loggers == Loggers::one || is_numeral(name[dot + 1])));
}

bool differ_only_in_numbers(const std::string& path, const std::string& other) {
  return rotation_pattern(path) == rotation_pattern(other);
}

bool differ_only_in_date(std::string_view path, std::string_view other) {
  constexpr std::ptrdiff_t kShortestDate = 4;
  if (path.size() != other.size() || std::ranges::count_if(path, is_numeral) < kShortestDate) return false;
  for (std::size_t at = 0; at < path.size(); ++at) {
    const bool has_neighbour =
        (at > 0 && is_numeral(path[at - 1])) || (at + 1 < path.size() && is_numeral(path[at + 1]));
    if (path[at] != other[at] && !(is_numeral(path[at]) && is_numeral(other[at]) && has_neighbour)) return false;
  }
  return true;
}

std::optional<unsigned> rotation_number(const std::string& path) {
  constexpr unsigned kMostRotations = 9999;
  const std::string plain = without_compression_suffix(path);
  const std::size_t dot = plain.rfind('.');
  if (dot == std::string::npos) return std::nullopt;
  unsigned number = 0;
  const char* end = plain.data() + plain.size();
  const auto parsed = std::from_chars(plain.data() + dot + 1, end, number);
  if (parsed.ec != std::errc() || parsed.ptr != end || number > kMostRotations) return std::nullopt;
  return number;
}

void RotatedNames::add(const FilePosition& position) {
  Name& name = names_[position.first_path];
  name.copies_from_ns = std::max(name.copies_from_ns, position.copies_from_ns);
  if (position.path == position.first_path) return;
  name.was_rotated = true;
  if (is_logrotate_backup(position.path)) return;  // its pattern would also match a user's "log-2.backup"
  const std::string pattern = rotation_pattern(position.path);
  const auto [begin, end] = patterns_.equal_range(pattern);
  if (std::none_of(begin, end, [&](const auto& one) { return one.second == position.first_path; }))
    patterns_.emplace(pattern, position.first_path);
}

std::optional<std::string> RotatedNames::original_of(const std::string& path) const {
  std::string plain = without_compression_suffix(path);
  if (plain != path && names_.contains(plain) && !without_rotation_suffix(path)) return plain;
  std::optional<std::string> included;
  // The original's own name may end in a number, as "eth-0" does.
  const std::size_t shortest = without_rotation_suffix(path).value_or(plain).size();
  for (std::size_t mark = plain.find_first_of(".-_", shortest); mark != std::string::npos;
       mark = plain.find_first_of(".-_", mark + 1)) {
    const std::string base = plain.substr(0, mark), name = last_name(base);
    for (std::string directory = parent_path(base);; directory = parent_path(directory)) {
      std::string original = directory.empty() ? name : std::string(directory).append("/").append(name);
      if (names_.contains(original)) return original;
      if (directory.empty()) break;
    }
    if (!included && takes_file(options_, base)) included = base;
  }
  if (!included && plain != path && takes_file(options_, plain)) included = plain;
  if (included && !matches_any_pattern(options_.exclude, path)) return included;
  if (patterns_.empty()) return std::nullopt;
  const auto [begin, end] = patterns_.equal_range(rotation_pattern(path));
  const auto found = std::find_if(
      begin, end, [&](const auto& one) { return one.second != path && extends_stem_of(path, one.second); });
  return found == end ? std::nullopt : std::optional(found->second);
}

std::optional<std::int64_t> RotatedNames::copies_from(const std::string& original) const {
  const auto name = names_.find(original);
  return name == names_.end() ? std::nullopt : std::optional(name->second.copies_from_ns);
}

bool RotatedNames::was_rotated(const std::string& original) const {
  const auto name = names_.find(original);
  return name != names_.end() && name->second.was_rotated;
}

}  // namespace holdfast
