// Which names a directory source takes. Case is ignored, because cameras and FAT cards write IMG_0001.JPG. Pure.
#pragma once

#include <string>
#include <string_view>

#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

inline constexpr std::string_view kMarkerSuffix = ".done";

// A TextRule for the entries of `include`.
const char* include_rule(std::string_view pattern);
// The same for `exclude`, where a directory may be written with a final slash.
const char* exclude_rule(std::string_view pattern);

// `path` is relative to the drop directory. Its directories are not examined, except by patterns with a slash.
bool takes_file(const DirectoryOptions& options, const std::string& path);
// The same for a path that no listing has led to, so its directories are examined too.
bool takes_path(const DirectoryOptions& options, const std::string& path);

}  // namespace holdfast
