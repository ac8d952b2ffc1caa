// Reads the frame of one queued record, wherever it is. Threads: any; the caller holds neither the index nor the state.
#pragma once

#include "spool/engine/storage.h"

namespace holdfast {

// From the journal if it is still intact there: its segment may have been reused, or be corrupt. Otherwise, or with
// `in_file`, from its file; errors as RecordFiles::read.
inline Result<Bytes> read_queued_frame(Storage& storage, Catalog& catalog, const RecordId& id, Sequence sequence,
                                       bool in_file) {
  const auto spot = catalog.lock_state()->custody.records().spot_of(sequence);
  const bool journal_outranks_file = [&] {  // (R42)
    const auto state = catalog.lock_state();
    const JournalRecord* record = state->custody.records().find(sequence);
    return record != nullptr && record->unproven;
  }();
  Bytes frame;
  if (spot && (!in_file || journal_outranks_file)) {
    HOLDFAST_TRY(storage.journal->read(*spot, frame));
    if (is_frame_of(frame, sequence, storage.keyring)) return frame;
  }
  HOLDFAST_TRY(storage.files.read(id, sequence, frame));
  return frame;
}

}  // namespace holdfast
