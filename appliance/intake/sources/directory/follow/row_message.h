// The records of a followed file's rows (docs/guides/follow.md, "Records").
#pragma once

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/row_reader.h"

namespace holdfast {

// What the rows of one batch share.
Incoming common_row_message(const DirectoryOptions& options, const FilePosition& position, const Clock& clock);
// `count` is the number of the position's records, including this one.
Incoming followed_row_message(const Incoming& common, const FilePosition& position, FileRow row, std::uint64_t count);

}  // namespace holdfast
