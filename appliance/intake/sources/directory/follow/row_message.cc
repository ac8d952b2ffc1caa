#include "appliance/intake/sources/directory/follow/row_message.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/follow/known_rows.h"
#include "forwarder/encoding/dropped_file.h"

namespace holdfast {
namespace {

// A file that is not cached is counted again for each batch, which takes up to 2 ms and 2 MiB.
constexpr std::uint64_t kMostCountedRows = 131'072;
constexpr std::size_t kMostCountedFiles = 8;

}  // namespace

Result<void> FollowedIds::prepare(std::span<const FileRow> rows) {
  if (!position_.has_file_ids || position_.lacks_first_rows) return {};
  times_.reserve(rows.size());
  for (const FileRow& row : rows) times_.push_back(readings_.time_of(row));
  if (position_.run_length >= kMostCountedRows) {
    context_.counted.erase(position_.id);
    return {};
  }
  if (std::ranges::none_of(times_, [](const auto& time) { return time.has_value(); })) return {};
  if (!context_.counted.contains(position_.id) && context_.counted.size() == kMostCountedFiles)
    context_.counted.clear();
  CountedRows& counted = context_.counted[position_.id];
  if (counted.start != position_.run_start || counted.rows.size() > position_.run_length)
    counted = {position_.run_start};
  for (KnownRows history; counted.rows.size() < position_.run_length;) {  // F9
    const auto digest = history.digest_at(context_.store, position_, counted.start + counted.rows.size());
    if (!digest) return digest.error();
    counted.rows.add(*digest);
  }
  equal_rows_ = &counted.rows;
  return {};
}

std::string FollowedIds::next(const FileRow& row, std::uint64_t digest) {
  if (times_.empty()) return "";
  const bool counts = equal_rows_ != nullptr && equal_rows_->size() < kMostCountedRows;
  const std::uint64_t count = counts ? equal_rows_->add(digest) : 0;
  const std::optional<std::uint64_t>& time = times_.at(next_++);
  if (!time) return "";
  position_.last_time = *time;
  const bool may_equal_rotated_row =
      position_.continued_time != 0 && (*time == position_.continued_time || row.time.facts.is_later_hour);
  return may_equal_rotated_row ? "" : readings_.id(row, count);  // F9
}

Incoming common_row_message(const DirectoryOptions& options, const FilePosition& position, const Clock& clock) {
  Incoming common;
  common.receipt = to_hex(position.id);
  common.envelope.source = options.name;
  common.envelope.subject = position.subject;
  // Without the file's time, the timestamp counts as a time of receipt, and is corrected if the clock was wrong.
  common.envelope.headers = {dropped_file_headers(position.first_path, 0).front()};
  common.envelope.origin.timestamp_ns = clock.wall().since_1970.count();
  common.stamped_at = clock.monotonic();
  return common;
}

Incoming followed_row_message(const Incoming& common, const FilePosition& position, FileRow row, std::string id,
                              std::uint64_t count) {
  Incoming message = common;
  Envelope& envelope = message.envelope;
  if (id.empty()) {
    id = position.has_file_ids ? id_in_file(common.receipt, row.content())
                               : former_id_in_file(common.receipt, row.payload);
    id.append("#").append(std::to_string(count));
  } else {
    message.has_new_id = false;  // another file may have had it (F6)
  }
  // With 62 bits and a count, the sequence stays a positive SQL integer.
  envelope.origin.sequence =
      ((row.is_bad ? position.digest(row.content()) : load_le<std::uint64_t>(position.id.data())) >> 2U) + count;
  if (row.is_bad || row.time.facts.has_own_time) message.stamped_at = Nanoseconds(0);
  if (row.is_bad) {
    message.unreadable = Reason::bad_row;
    // Its key is made of the origin, which a crash must not change.
    envelope.origin.timestamp_ns = position.created_ns;
  }
  set_row_time(row.time, envelope);
  message.earlier_rows = row.time.earlier_rows;
  if (envelope.reading.has_own_time)  // so that it is never corrected
    envelope.headers = dropped_file_headers(position.first_path, envelope.origin.timestamp_ns);
  add_line_headers(envelope, row, std::move(id));
  envelope.payload = std::move(row.payload);
  return message;
}

}  // namespace holdfast
