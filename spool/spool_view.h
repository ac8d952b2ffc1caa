// Reading a spool without changing it: Spool::open on an overlay (spool/fs/overlay_file_system.h). Recovery then works
// as usual, also on a read-only disk. The caller uses Spool::update_index, and neither maintain() nor close(), so no
// record expires, is evicted or is copied. Threads: one at a time.
#pragma once

#include "spool/fs/file_system.h"

namespace holdfast {

// Makes Spool::open skip unreadable regions of the journal. The service would wait for them, but a view discards
// nothing. Never call it with the real file system.
Result<void> skip_unreadable_journal(FileSystem& overlay);

// After a failure of the spool: whether the index was the cause. If so it is out of the way, and opening the spool
// again on the same overlay rebuilds it.
bool index_needs_rebuild(FileSystem& overlay);

}  // namespace holdfast
