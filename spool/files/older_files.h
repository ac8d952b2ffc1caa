// Record files where 0.1.0 put them: records/<xx>/<id>.rec, <xx> the first two digits of the id.
#pragma once

#include "spool/files/record_files.h"

namespace holdfast {

// Moves them to where they belong now (FORMAT.md, "Record files"), durably; the next start goes on where one was cut.
// What is no record stays. `full`: there was no room for a directory; the rest waits for a later start, and until then
// nobody delivers it.
Result<void> move_older_files(FileSystem& fs, RecordFiles& files, bool whole_sync);

}  // namespace holdfast
