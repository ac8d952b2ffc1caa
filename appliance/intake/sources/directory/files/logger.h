// What tells a reading's logger from others (spool/IDENTITY.md, "Files and rows"). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// The path without the suffix of a rotation, as "a.csv" for "a.csv.2.gz". "sensor.2" may be another logger, and stays.
std::string_view logger_path(std::string_view path);

// What `csv.logger` finds in a CSV file's titles. Empty if it finds nothing, and with one logger.
std::string logger_name(const DirectoryOptions& options, std::string_view titles);

// Of that name. It is 0 for no titles, for `csv.logger = ""`, and with one logger. For any other file without a name,
// it covers all titles except for their dates and their count of `rows`. That is the text below the header, or empty if
// only a part is known.
std::uint32_t titles_checksum(const DirectoryOptions& options, std::string_view titles, std::string_view rows);

}  // namespace holdfast
