// New quarantine files that are made durable together (R293). The caller gives them their rows after sync().
// Threads: one at a time.
#pragma once

#include <utility>
#include <vector>

#include "spool/files/record_files.h"

namespace holdfast {

// These bound a page's memory, the space that its copies take, and how long the intake waits for it.
inline constexpr std::uint64_t kQuarantinePageBytes = std::uint64_t{4} << 20;
constexpr std::size_t quarantine_page_records(bool whole_sync) {
  return whole_sync ? 256 : 16;  // otherwise each file needs its own sync (R21)
}

class QuarantinePage {
 public:
  QuarantinePage(RecordFiles& files, bool whole_sync) : files_(files), whole_sync_(whole_sync) {}

  // A failure leaves the page as it was.
  Result<void> write(const QuarantinedRecord& record, ByteView frame, ByteView note) {
    // A lone file does without a sync of the file system, which also waits for the data of other programs.
    HOLDFAST_TRY(files_.write_quarantined(record.id, record.sequence, frame, note, !whole_sync_ || records_.empty()));
    records_.push_back(record);
    bytes_ += allocated(record.size);
    return {};
  }
  // Covers the files and their names.
  Result<void> sync() { return files_.sync_quarantine(whole_sync_ && records_.size() > 1); }
  // Empties the page. The files stay.
  std::vector<QuarantinedRecord> take() {
    bytes_ = 0;
    return std::exchange(records_, {});
  }

  const std::vector<QuarantinedRecord>& records() const { return records_; }
  std::uint64_t bytes() const { return bytes_; }  // on the disk
  bool is_full() const {
    return records_.size() >= quarantine_page_records(whole_sync_) || bytes_ >= kQuarantinePageBytes;
  }

 private:
  RecordFiles& files_;
  const bool whole_sync_;
  std::vector<QuarantinedRecord> records_;
  std::uint64_t bytes_ = 0;
};

}  // namespace holdfast
