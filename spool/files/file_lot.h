// Record files that are made durable together: written one by one, synced once, their names with them (R17).
// Threads: write() and write_pack() any, side by side; all else one at a time.
#pragma once

#include <mutex>

#include "spool/files/directory_shrink.h"
#include "spool/files/record_files.h"
#include "spool/fs/path.h"

namespace holdfast {

class FileLot {
 public:
  // `whole`: one sync of the file system stands for that of each file and directory (R21).
  FileLot(RecordFiles& files, bool whole) : files_(files), whole_(whole) {}

  // As RecordFiles::write; durable after sync().
  Result<void> write(const RecordId& id, Sequence sequence, ByteView frame) {
    DirtyDirectories changed;
    auto written = files_.write(id, sequence, frame, !whole_, changed);
    note_changed(changed);
    return written;
  }
  // As RecordFiles::write_pack; durable after sync().
  Result<void> write_pack(const PackKey& pack, ByteView bytes) {
    DirtyDirectories changed;
    auto written = files_.write_pack(pack, bytes, !whole_, changed);
    note_changed(changed);
    return written;
  }
  // As those of RecordFiles; on the medium after sync(). What is out of reach stays.
  Result<bool> remove(const RecordId& id, Sequence sequence) { return removed(sequence, files_.remove(id, sequence)); }
  Result<bool> remove_if_blank(const RecordId& id, Sequence sequence) {
    return removed(sequence, files_.remove_if_blank(id, sequence));
  }
  // As the medium has it, for what is in the page cache may be there alone, and stays there after a sync that failed
  // (R86). Behind settle().
  Result<void> read_durable(const LocatedFrame& located, Bytes& frame) {
    return files_.read_durable(located, whole_, frame);
  }
  // What others have written into that directory is durable, too, as far as one sync of all or of names goes.
  Result<void> settle(Sequence sequence) {
    dirty_.insert(record_directory(sequence));
    dirty_.insert(parent_path(record_directory(sequence)));
    return sync();
  }
  void name_added(Sequence sequence) { dirty_.insert(record_directory(sequence)); }
  // It was removed past this lot.
  void name_went(Sequence sequence) {
    dirty_.insert(record_directory(sequence));
    note_thinned(sequence);
  }
  // Its directory has lost a name, perhaps the last.
  void note_thinned(Sequence sequence) { thinned_.insert(first_in_directory(sequence)); }
  // Removes the directories that have lost their last name. Not that of `current`, nor any later one: somebody may be
  // about to write there.
  Result<void> remove_empty(Sequence current) {
    while (!thinned_.empty() && *thinned_.begin() < first_in_directory(current)) {
      const Sequence first = *thinned_.begin();
      const auto gone = files_.remove_directory(first);
      if (!gone) return gone.error();
      if (*gone) dirty_.insert(parent_path(record_directory(first)));
      if (!*gone && files_.directory_bytes(first) >= kLeastShrunkDirectoryBytes) shrinkable_.insert(first);
      if (*gone) shrinkable_.erase(first);
      thinned_.erase(first);
    }
    return {};
  }

  // The large directories that remove_empty() had to leave.
  std::set<Sequence>& shrinkable() { return shrinkable_; }

  // After an error the lot is what it was: what is not known to be on the medium is synced by the next (R55).
  Result<void> sync() { return files_.sync_lot(whole_, dirty_); }

 private:
  void note_changed(DirtyDirectories& changed) {
    const std::lock_guard lock(written_side_by_side_);
    dirty_.merge(changed);
  }
  Result<bool> removed(Sequence sequence, Result<bool> result) {
    if (result && *result) name_went(sequence);
    if (!result && result.error().kind == ErrorKind::out_of_reach) return false;
    return result;
  }

  std::mutex written_side_by_side_;
  RecordFiles& files_;
  const bool whole_;
  DirtyDirectories dirty_;
  std::set<Sequence> thinned_, shrinkable_;  // directories, by their first sequences
};

}  // namespace holdfast
