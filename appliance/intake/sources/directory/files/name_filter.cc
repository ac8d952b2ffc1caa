#include "appliance/intake/sources/directory/files/name_filter.h"

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "spool/base/ascii.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

const char* name_pattern_rule(std::string_view pattern) {
  if (pattern.find("**") != std::string_view::npos)
    return "must not contain \"**\"; a pattern without a slash, like \"*.jpg\", applies in every subdirectory";
  if (pattern.starts_with("./")) pattern.remove_prefix(2);
  if (!is_inner_path(pattern)) return R"(must be a pattern like "*.jpg", or a relative one like "north/*.jpg")";
  return nullptr;
}

// The endings of rclone and Chrome. Unlike a temporary name, they may be asked for in `include`.
bool names_unfinished_transfer(const std::string& name) {
  const std::size_t dot = name.rfind('.');
  if (dot == std::string::npos) return false;
  const std::string_view ending = std::string_view(name).substr(dot);
  return equal_ignoring_case(ending, ".partial") || equal_ignoring_case(ending, ".crdownload");
}

}  // namespace

const char* exclude_rule(std::string_view pattern) {
  if (pattern.ends_with('/')) pattern.remove_suffix(1);
  return name_pattern_rule(pattern);
}

const char* include_rule(std::string_view pattern) {
  if (const char* fault = name_pattern_rule(pattern)) return fault;
  if (is_temporary_name(last_name(pattern)))
    return "must not name dot files, *.tmp, *.part or *.filepart, which are always skipped; "
           "for an extension, write \"*.jpg\"";
  return nullptr;
}

bool takes_file(const DirectoryOptions& options, const std::string& path) {
  const char* name = path.c_str() + (path.rfind('/') + 1);
  if (is_temporary_name(name)) return false;
  if (names_unfinished_transfer(path) && std::ranges::none_of(options.include, names_unfinished_transfer)) return false;
  if (options.ready == Ready::marker && path.ends_with(kMarkerSuffix)) return false;
  if (matches_any_pattern(options.exclude, path)) return false;
  return options.include.empty() || matches_any_pattern(options.include, path);
}

bool takes_path(const DirectoryOptions& options, const std::string& path) {
  for (std::string directory = parent_path(path); !directory.empty(); directory = parent_path(directory)) {
    if (!enters_directory(directory, options.exclude)) return false;
  }
  return takes_file(options, path);
}

}  // namespace holdfast
