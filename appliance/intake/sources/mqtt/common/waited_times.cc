#include "appliance/intake/sources/mqtt/common/waited_times.h"

#include <functional>
#include <string>

#include "forwarder/reading/source_time.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {
namespace {

// A time may be cut to whole seconds, and its message may have been on its way when the absence began.
constexpr Nanoseconds kAbsenceMargin = std::chrono::seconds(2);
constexpr std::int64_t kSenderClockJitterNs = 60 * std::nano::den;
constexpr std::size_t kMostSubjectsInRepeatedHour = 16'384;  // in about 1 MiB

// Nothing unless it has an offset or is a Unix time.
std::optional<OwnTime> stated_instant(const PayloadView& payload, const FieldPath& field, std::int64_t near_ns) {
  const auto found = payload.field(field);
  const auto* value = std::get_if<FieldValue>(&found);
  if (value == nullptr) return std::nullopt;
  const Result<OwnTime> time = read_own_time({}, value->text, near_ns);
  return time.ok() && time->type == OwnTime::Type::instant ? std::optional(*time) : std::nullopt;
}

const char* waited_field_rule(std::string_view name) {
  return parse_field_path(name).ok() ? nullptr : R"(must be the names of JSON fields, like "time" or "meta.ts")";
}

}  // namespace

std::vector<FieldPath> read_waited_time(ConfigTable& in) {
  ConfigTable::Texts names;
  in.texts("waited_time", names, waited_field_rule, nullptr);
  std::vector<FieldPath> paths;
  for (const std::string& name : names) {
    if (auto path = parse_field_path(name)) paths.push_back(*std::move(path));
  }
  return paths;
}

std::optional<Nanoseconds> WaitedTimes::mark(Envelope& message, Nanoseconds since, bool trusts_receipt) {
  const std::int64_t since_ns = (since - kAbsenceMargin).count(), received_ns = message.origin.timestamp_ns;
  if (named_ != nullptr) return mark_named(*named_, message, since_ns);
  const FiniteView payload(message.payload);
  for (const FieldPath& field : fields_) {
    const std::optional<OwnTime> time = stated_instant(payload.get(), field, received_ns);
    if (!time || time->first_ns < since_ns || (trusts_receipt && time->first_ns > received_ns)) continue;
    message.reading = {
        .has_own_time = true, .is_exact = time->is_exact, .has_waited = true, .own_time_ns = time->first_ns};
    return Nanoseconds(time->first_ns);
  }
  return std::nullopt;
}

// The intake reads the time itself. It needs only to know which pass of a repeated hour is meant.
std::optional<Nanoseconds> WaitedTimes::mark_named(const SourceTime& time, Envelope& message, std::int64_t since_ns) {
  const auto time_of_pass = [&](bool is_later_hour) {
    message.reading = {.is_later_hour = is_later_hour, .has_waited = true};
    const Result<void> read = time.apply(message, "");
    const std::int64_t own_time_ns = std::exchange(message.reading, {}).own_time_ns;
    // An unreadable time has a stand-in, which says nothing about when the message was sent.
    return !read && read.error().kind == ErrorKind::invalid ? 0 : own_time_ns;
  };
  const std::int64_t first = time_of_pass(false), second = time_of_pass(true);
  if (second < since_ns) return std::nullopt;
  message.reading.has_waited = true;
  if (first == second) return Nanoseconds(first);
  const std::int64_t received = message.origin.timestamp_ns;
  const bool is_yet_to_come = Nanoseconds(received) >= kEarliestTrueTime && second > received + kSenderClockJitterNs;
  const bool is_later = !is_yet_to_come && (first < since_ns || follows_first_pass(message, first));
  message.reading.is_later_hour = is_later;
  if (repeated_hour_.size() >= kMostSubjectsInRepeatedHour) repeated_hour_.clear();
  return Nanoseconds(repeated_hour_[std::hash<std::string>()(message.subject)] = is_later ? second : first);
}

bool WaitedTimes::follows_first_pass(const Envelope& message, std::int64_t first_ns) const {
  const auto latest = repeated_hour_.find(std::hash<std::string>()(message.subject));
  return latest != repeated_hour_.end() && first_ns + kSenderClockJitterNs < latest->second;
}

}  // namespace holdfast
