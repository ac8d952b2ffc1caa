// Finds the files of an archive directory for `holdfast replay`.
#pragma once

#include <string>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

// The regular files below `directory`: json files by their timestamps, and others by name. Leaves out what holds no
// record: names that begin with a dot, and the key indexes of ndjson segments. Does not follow links to directories.
// `invalid`: a directory cannot be read, or there are no files or too many.
Result<std::vector<std::string>> list_archive_files(const std::string& directory);

}  // namespace holdfast
