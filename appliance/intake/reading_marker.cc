#include "appliance/intake/reading_marker.h"

#include <functional>
#include <optional>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/intake/saved_times.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/source_time.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

struct PointAtTargets {
  std::uint64_t sensor = 0;
  std::optional<PointKeyTime> time{};            // nothing if the targets disagree, because a record has only one step
  std::optional<std::uint64_t> merged_series{};  // replaces the subject if a target merges subjects
};

PointAtTargets point_at_targets(const ReadingRules& rules, std::string_view site, const Envelope& envelope) {
  PointAtTargets point;
  bool disagree = false;
  for (const auto& keys : rules.point_keys) {
    const PointKeys::Values values = keys->values_of(envelope, site);
    if (!values.series.empty()) point.sensor += reading_digest(0, as_bytes(values.series));
    if (values.rest_of_subject) {
      const std::uint64_t series = reading_digest(1, as_bytes(*values.rest_of_subject));
      point.merged_series = point.merged_series.value_or(series) == series ? series : 0;
    }
    disagree = disagree || (point.time && values.time && point.time != values.time);
    if (values.time) point.time = values.time;
  }
  if (disagree) point.time.reset();
  return point;
}

// Notes the time in the envelope's facts. Nothing if neither the source nor a target reads one.
std::optional<DistinctTimes::Reading> read_stated_time(const ReadingRules& rules, std::string_view site,
                                                       Envelope& envelope) {
  ReadingFacts& facts = envelope.reading;
  facts.names_file = rules.names_files;
  if (rules.time != nullptr && rules.time->has_columns()) {
    facts.settings = rules.time->checksum();
  } else if (rules.time != nullptr) {
    (void)rules.time->apply(envelope, site);  // a failure is reported when the record is due
  }
  PointAtTargets point = point_at_targets(rules, site, envelope);
  // A provisional time counts too, so that the readings stay apart once it can be read.
  if (facts.has_own_time || facts.lacks_time)
    point.time = {facts.lacks_time ? facts.own_time_ns : timestamp_of(envelope), facts.is_exact};
  if (!point.time) return std::nullopt;
  const std::uint64_t subject = reading_digest(0, as_bytes(envelope.subject));
  DistinctTimes::Reading reading{.series = point.merged_series.value_or(subject),
                                 .sensor = point.sensor + (point.merged_series ? subject : 0),
                                 .time_ns = point.time->ns,
                                 .is_exact = point.time->is_exact,
                                 .payload = envelope.payload};
  if (facts.names_file)
    reading.series = reading_digest(reading.series, as_bytes(find_header(envelope, kPathHeader).value_or("")));
  if (find_header(envelope, kLineHeader)) reading.row = envelope.origin.sequence;
  return reading;
}

// Nothing unless `later` is a row of the same file, with a time.
std::optional<DistinctTimes::Reading> read_row_below(const ReadingRules& rules, std::string_view site,
                                                     const DistinctTimes::Reading& above, const Incoming& later) {
  Envelope copy = later.envelope;
  std::optional<DistinctTimes::Reading> below = read_stated_time(rules, site, copy);
  if (!below || !below->row || file_of_row_number(*below->row) != file_of_row_number(above.row.value_or(0)))
    return std::nullopt;
  below->payload = later.envelope.payload;
  return below;
}

}  // namespace

struct ReadingMarker::OwnTimes {
  explicit OwnTimes(const ReadingRules& rules) {
    times.memory().secret = rules.secret;
    if (rules.state_name.empty()) return;
    if (auto opened = open_state_directory(rules.state_dir)) {
      files = std::move(*opened);
      saved.emplace(*files, rules.state_name, times.memory());
    }
  }

  DistinctTimes times;
  std::unique_ptr<FileSystem> files;
  std::optional<SavedTimes> saved;
};

ReadingMarker::ReadingMarker() = default;
ReadingMarker::~ReadingMarker() = default;

void ReadingMarker::mark(const ReadingRules& rules, std::string_view site, Incoming& message,
                         std::span<const Incoming> later) {
  Envelope& envelope = message.envelope;
  ReadingFacts& facts = envelope.reading;
  if (std::exchange(facts.is_marked, true) || message.unreadable != Reason::none) return;
  if (is_piece(envelope)) return;
  if (std::optional<DistinctTimes::Reading> reading = read_stated_time(rules, site, envelope)) {
    reading->earlier_rows = message.earlier_rows;
    reading->continues_file = message.continues_file;
    // Its time is from `waited_time`, and it would have been a point of its own if it had not waited.
    reading->is_event = facts.has_own_time && facts.has_waited && facts.settings == 0 && !message.is_replay;
    const auto row_below = [&, &above = *reading](std::size_t between) {
      return between < later.size() ? read_row_below(rules, site, above, later[between]) : std::nullopt;
    };
    reading->row_below = std::cref(row_below);
    if (own_times_ == nullptr) own_times_ = std::make_unique<OwnTimes>(rules);
    const DistinctTimes::Place place = own_times_->times.place(*reading);
    const bool is_final = place.step != 0 || !(facts.has_own_time || facts.lacks_time);
    facts.step = place.step + (is_final ? kFinalStep : 0);
    facts.shift_ms = place.shift_ms;
  } else if (may_be_influx_point(as_text(envelope.payload)) && find_header(envelope, kLineHeader)) {
    place_line(envelope);
  }
  if (!facts.has_own_time && facts.own_time_ns == 0) facts.shift_ms = shift_in_burst(envelope.origin.timestamp_ns);
}

void ReadingMarker::save_before_commit() {
  if (own_times_ == nullptr) return;
  if (std::optional<SavedTimes>& saved = own_times_->saved) saved->save_before_commit();
}

void ReadingMarker::close() {
  if (own_times_ == nullptr) return;
  if (std::optional<SavedTimes>& saved = own_times_->saved) saved->close();
}

// P5. The count continues through all files, because several can have one time. It starts at the first line's sequence,
// which differs for each file, and lies beyond the numbers of an earlier run that began with this file.
void ReadingMarker::place_line(Envelope& envelope) {
  const std::string_view line = as_text(envelope.payload);
  if (!lacks_influx_time(line)) return;
  const std::string_view id = find_header(envelope, kIdempotencyKeyHeader).value_or("");
  const std::string_view file = id.substr(0, id.find('-'));  // a row's id begins with that of its file
  if (file_of_rows_.first != file || file_of_rows_.second != envelope.origin.timestamp_ns) {
    file_of_rows_ = {std::string(file), envelope.origin.timestamp_ns};
    rows_ = {};
  }
  if (next_row_ == 0) next_row_ = 1 + static_cast<std::int64_t>(envelope.origin.sequence % (kMillisecondInNs / 2));
  const std::int64_t row = rows_.time_of(line, next_row_);
  if (row == next_row_) next_row_ = 1 + (next_row_ % (kMillisecondInNs - 1));
  envelope.reading.step = static_cast<std::uint64_t>(row);
}

// Each message gets the first millisecond that no earlier one has.
std::uint64_t ReadingMarker::shift_in_burst(std::int64_t timestamp_ns) {
  const std::int64_t own_ms = timestamp_ns / kMillisecondInNs;
  if (own_ms >= burst_began_ms_ && own_ms <= last_taken_ms_)
    return static_cast<std::uint64_t>(++last_taken_ms_ - own_ms);
  burst_began_ms_ = last_taken_ms_ = own_ms;
  return 0;
}

}  // namespace holdfast
