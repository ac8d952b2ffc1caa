#include "appliance/sources/directory/name_filter.h"

#include <fnmatch.h>

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "spool/fs/path.h"

namespace holdfast {

const char* include_rule(std::string_view pattern) {
  if (pattern.find("**") != std::string_view::npos)
    return "must not contain \"**\"; a pattern without a slash, like \"*.jpg\", applies in every subdirectory";
  if (!is_inner_path(pattern)) return R"(must be a pattern like "*.jpg", or a relative one like "north/*.jpg")";
  if (is_temporary_name(last_name(pattern)))
    return "must not name dot files, *.tmp, *.part, *.filepart, *.partial or *.crdownload, which are always skipped; "
           "for an extension, write \"*.jpg\"";
  return nullptr;
}

bool takes_file(const DirectoryOptions& options, const std::string& path) {
  const char* name = path.c_str() + (path.rfind('/') + 1);
  if (is_temporary_name(name)) return false;
  if (options.ready == Ready::marker && path.ends_with(kMarkerSuffix)) return false;
  const auto matches = [&](const std::string& pattern) {
    const char* text = pattern.find('/') == std::string::npos ? name : path.c_str();
    return ::fnmatch(pattern.c_str(), text, FNM_PATHNAME | FNM_CASEFOLD) == 0;
  };
  return options.include.empty() || std::ranges::any_of(options.include, matches);
}

}  // namespace holdfast
