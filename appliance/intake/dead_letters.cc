#include "appliance/intake/dead_letters.h"

#include <algorithm>

#include "forwarder/code.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kErrorHeader = "Holdfast-Error";
constexpr std::string_view kSubjectHeader = "Holdfast-Original-Subject";
constexpr std::string_view kKeyHeader = "Holdfast-Key";
// After a server did not take one: what is refused meanwhile goes to quarantine at once, and the intake does not wait.
constexpr Nanoseconds kRest = std::chrono::seconds(10);

// A route that is missing is the operator's mistake: its messages wait in quarantine for the next try.
bool is_the_messages_own(Reason reason) {
  return reason != Reason::none && reason != Reason::no_route;
}

// In front of the message's own, which may have such names, too: who reads the first one reads ours.
void add_ours(const DeadLetter& letter, std::vector<Header>& headers) {
  std::vector<Header> ours{{std::string(kErrorHeader), std::string(reason_text(letter.refused->refused))},
                           {std::string(kSubjectHeader), letter.refused->envelope.subject}};
  if (!letter.key.empty()) ours.push_back({std::string(kKeyHeader), letter.key});
  headers.insert(headers.begin(), ours.begin(), ours.end());
}

}  // namespace

bool DeadLetters::takes(const Arrival& arrival) const {
  if (!target_ || arrival.envelope.provenance || !is_the_messages_own(arrival.refused)) return false;
  return std::ranges::none_of(arrival.envelope.headers,
                              [](const Header& header) { return equal_ignoring_case(header.name, kErrorHeader); });
}

std::vector<bool> DeadLetters::publish(std::span<const DeadLetter> letters) {
  std::vector<bool> stored(letters.size());
  const Nanoseconds now = system_clock().monotonic();
  if (letters.empty() || (failed_at_ && now - *failed_at_ < kRest)) return stored;
  const WallTime wall = system_clock().wall();
  std::vector<DueRecord> records(letters.size());
  std::vector<Delivery> window;
  for (std::size_t i = 0; i < letters.size(); ++i) {
    DueRecord& record = records[i];
    record.key = letters[i].refused->identity.key;
    record.accepted_wall_ns = wall.since_1970.count();
    record.clock_trusted = wall.trusted;
    record.envelope = letters[i].refused->envelope;
    record.envelope.subject = subject_;
    add_ours(letters[i], record.envelope.headers);
    window.push_back({&record, wire_key(record.key)});
  }
  std::size_t count = 0;
  bool put_off = false;  // for what is none of the letter's: the next would not be taken either
  std::string_view reason;
  const auto delivered = target_->deliver(window, [&](std::size_t place, const Outcome& outcome) {
    stored[place] = outcome.kind == OutcomeKind::delivered || outcome.kind == OutcomeKind::duplicate;
    count += stored[place] ? 1u : 0u;
    const bool rejected = outcome.kind == OutcomeKind::rejected;
    put_off = put_off || !(stored[place] || rejected);
    if (!stored[place]) reason = rejected ? reason_text(outcome.reason) : outcome.state;
  });
  if (!delivered) reason = code_of(delivered.error());
  failed_at_ = delivered && (count > 0 || !put_off) ? std::nullopt : std::optional(now);
  const std::lock_guard lock(mutex_);
  counts_.published += count;
  if (count < letters.size()) counts_.last_reason = reason;
  return stored;
}

void DeadLetters::note_quarantined(std::size_t messages) {
  const std::lock_guard lock(mutex_);
  counts_.failed += messages;
}

}  // namespace holdfast
