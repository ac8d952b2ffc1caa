#include "appliance/intake/saved_times.h"

#include <optional>
#include <utility>
#include <vector>

#include "spool/fs/state_file.h"
#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kSavedTimesMagic = "HFE1";
constexpr std::size_t kSavedTimeBytes = 24;
// Twice a full table, so that replacing the log at most doubles what is written.
constexpr std::size_t kMostSavedTimesBytes = 4 * TimeTable::kLeastRemembered * kSavedTimeBytes;

// Digits begin at a payload's checksum, and the file is not encrypted.
std::uint32_t mask_of_saved_digits(const DistinctTimes::Memory& memory, const TimeEntry& entry) {
  return static_cast<std::uint32_t>(memory.digest(0, entry.key, 0) >> 32U);
}

Bytes encode_saved_times(const DistinctTimes::Memory& memory, bool is_closing, const std::vector<TimeEntry>& entries) {
  Bytes body;
  ByteWriter out(body);
  out.u32(memory.crashes);
  out.u8(is_closing ? 1 : 0);
  for (const TimeEntry& entry : entries) {
    out.u64(entry.key);
    out.u64(entry.owner);
    out.u32(entry.digits + mask_of_saved_digits(memory, entry));
    out.u32(entry.extra);
  }
  return encode_state_frame(kSavedTimesMagic, body);
}

}  // namespace

SavedTimes::SavedTimes(FileSystem& files, std::string name, DistinctTimes::Memory& memory)
    : files_(files), name_(std::move(name)), memory_(memory) {
  const Result<Bytes> bytes = read_file(files_, name_, kMostSavedTimesBytes);
  if (!bytes) return;
  ByteView rest = *bytes;
  bool was_closed = false;
  while (const std::optional<ByteView> body = decode_state_frame(kSavedTimesMagic, rest)) {
    ByteReader in(*body);
    memory_.crashes = in.u32();
    was_closed = in.u8() == 1;
    while (in.good() && in.remaining() >= kSavedTimeBytes) {
      TimeEntry entry{in.u64(), in.u64(), in.u32(), in.u32()};
      entry.digits -= mask_of_saved_digits(memory_, entry);
      if (entry.key != 0) memory_.table.put(entry);
    }
    rest = rest.subspan(kStateFrameHeaderBytes + body->size());
  }
  memory_.table.forget_changes();
  if (!was_closed || !rest.empty()) ++memory_.crashes;
  if (rest.empty()) size_ = bytes->size();
}

void SavedTimes::save_before_commit() {
  const bool is_due = has_failed_ ? memory_.unsynced_digits >= DistinctTimes::kDigitsSkippedAfterCrash
                                  : memory_.has_equal_times || !memory_.last_row.empty();
  if (is_due) write(false);
}

void SavedTimes::close() {
  if (is_open_ || memory_.table.has_changes()) write(true);
}

void SavedTimes::write(bool is_closing) {
  const bool writes_all = is_closing || memory_.has_equal_times;
  const auto entries = writes_all ? memory_.table.changes() : std::optional(memory_.last_row);
  Bytes frame = entries ? encode_saved_times(memory_, is_closing, *entries) : Bytes();
  const bool replaces = !entries || size_ == 0 || size_ + frame.size() > kMostSavedTimesBytes;
  if (replaces) frame = encode_saved_times(memory_, is_closing, memory_.table.entries());
  const bool syncs =
      replaces || (!is_closing && (!is_open_ || memory_.unsynced_digits >= DistinctTimes::kDigitsSkippedAfterCrash));
  const FileSync sync = syncs ? FileSync::content_and_name : FileSync::none;
  has_failed_ =
      !(replaces ? replace_file(files_, name_, frame, sync) : overwrite_file(files_, name_, frame, sync, size_));
  if (has_failed_ && files_.remove(name_)) (void)files_.sync_directory("");
  size_ = has_failed_ ? 0 : (replaces ? 0 : size_) + frame.size();
  is_open_ = true;
  if (syncs) memory_.unsynced_digits = 0;
  if (writes_all || replaces) memory_.table.forget_changes();
  memory_.has_equal_times = false;
  memory_.last_row.clear();
}

}  // namespace holdfast
