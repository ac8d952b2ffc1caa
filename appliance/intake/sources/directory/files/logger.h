// What tells a reading's logger from others (spool/IDENTITY.md, "Files and rows"). Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// The path without the suffix of a rotation, as "a.csv" for "a.csv.2.gz". "sensor.2" may be another logger, and stays.
std::string_view logger_path(std::string_view path);

// Of a CSV file's titles, without what changes between exports. It is 0 for no titles, and with one logger. `rows` is
// the text below the header, or empty if only a part is known.
std::uint32_t titles_checksum(const DirectoryOptions& options, std::string_view titles, std::string_view rows);

}  // namespace holdfast
