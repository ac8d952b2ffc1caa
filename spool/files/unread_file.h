// A record's file that the medium does not give back. Nothing can be copied, so the file itself goes to quarantine, by
// its name: the medium may find it again (R65).
//
// Both are durable when they return. Until the index says that the record is in quarantine, a start takes it back.
// Errors as the FileSystem's.
#pragma once

#include "spool/files/record_files.h"

namespace holdfast {

Result<void> set_aside_unread(FileSystem& fs, const RecordId& id, Sequence sequence);
// The record is where it was, or goes back there; nothing is left in quarantine.
Result<void> take_back(FileSystem& fs, const RecordId& id, Sequence sequence);

}  // namespace holdfast
