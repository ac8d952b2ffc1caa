#include "appliance/intake/sources/directory/follow/row_message.h"

#include <utility>

#include "appliance/intake/sources/directory/files/file_messages.h"
#include "forwarder/encoding/dropped_file.h"

namespace holdfast {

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

Incoming followed_row_message(const Incoming& common, const FilePosition& position, FileRow row, std::uint64_t count) {
  Incoming message = common;
  Envelope& envelope = message.envelope;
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
  envelope.payload = std::move(row.payload);
  add_line_headers(envelope, common.receipt, row.line, count);
  return message;
}

}  // namespace holdfast
