#include "forwarder/reading/present_times.h"

#include <utility>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/reading/source_time.h"

namespace holdfast {
namespace {

// A followed row has its own time in this header, in place of its file's.
void replace_row_time(Envelope& envelope, std::int64_t former_ns) {
  for (Header& header : envelope.headers) {
    if (header.name == kModifiedHeader && header.value == format_time(former_ns))
      header.value = format_time(timestamp_of(envelope));
  }
}

// A time that no key names counts only if it explains why the message is late. Only now is its receipt corrected.
void judge_waited_time(Envelope& envelope) {
  ReadingFacts& facts = envelope.reading;
  const std::int64_t received = envelope.origin.timestamp_ns;
  if (!facts.has_waited || facts.settings != 0 || facts.own_time_ns <= received) return;
  if (Nanoseconds(received) < kEarliestTrueTime) return;
  facts.has_own_time = facts.is_exact = false;
  facts.own_time_ns = 0;
}

}  // namespace

// A refill's copy has a provenance too, but came from no stream.
bool is_of_own_source(const DueRecord& record) {
  return !record.from_other_device() || (record.refill != 0 && record.envelope.provenance->via.stream.empty());
}

Outcome hold_for_time_zone(std::string detail) {
  Outcome hold = with_detail(hold_lane("no_time_zone"), std::move(detail));
  hold.scope = FailureScope::subject;
  hold.not_stored = true;
  return hold;
}

std::optional<Outcome> PresentTimes::apply(DueRecord& record, std::optional<Bytes>* replaced) const {
  Envelope& envelope = record.envelope;
  ReadingFacts& facts = envelope.reading;
  if (!facts.is_marked || !is_of_own_source(record)) return std::nullopt;
  const auto source = sources_.find(envelope.source);
  if (source != sources_.end() && source->second.text != nullptr) {
    auto decoded = source->second.text->decode(envelope.payload);
    if (!decoded) return rejected(Reason::unencodable, decoded.error().text);
    if (std::optional<Bytes>& payload = *decoded) payload->swap(envelope.payload);
    if (replaced != nullptr) *replaced = *std::move(decoded);
  }
  if (as_text(envelope.payload).starts_with(kUndecodedRowStart))
    return rejected(Reason::unencodable, "the row could not be decoded; give the configuration a CSV source \"" +
                                             envelope.source + "\" with its `encoding`, and requeue it");
  if (source == sources_.end() && facts.lacks_time)
    return rejected(Reason::bad_time, "the time could not be read, and the configuration no longer has the source \"" +
                                          envelope.source + "\"; add a source of that name");
  if (source == sources_.end() || source->second.time == nullptr) {
    if (std::exchange(facts.lacks_time, false)) facts.own_time_ns = 0;
    judge_waited_time(envelope);
    return std::nullopt;
  }
  const SourceTime& time = *source->second.time;
  if (facts.settings == time.checksum() && !facts.lacks_time) return std::nullopt;
  const bool had_own_time = facts.has_own_time, counted_from_receipt = !had_own_time && !facts.lacks_time;
  const std::int64_t former_ns = timestamp_of(envelope);
  if (const Result<void> read = time.apply(envelope, record.site(site_)); !read) {
    const Error& error = read.error();
    return error.kind == ErrorKind::unavailable ? hold_for_time_zone(error.text)
                                                : rejected(Reason::bad_time, error.text);
  }
  if (counted_from_receipt && facts.has_own_time) facts.shift_ms = 0;
  if (had_own_time && time.has_columns()) replace_row_time(envelope, former_ns);
  return std::nullopt;
}

}  // namespace holdfast
