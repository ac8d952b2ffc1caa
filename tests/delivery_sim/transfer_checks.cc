// Records that go in parts: D9.

#include <algorithm>

#include "tests/delivery_sim/checks.h"

namespace holdfast::sim {
namespace {

constexpr Nanoseconds kPausesWithin = 5min + 1s, kPassedWithin = 60s;
// Traffic that was not measured yet when the part was admitted.
constexpr double kKeptSlack = 2 * kConnectionBytes, kKeptMargin = 0.8;

}  // namespace

std::size_t Checks::missing_bytes(const Record& record) {
  return record.bytes - std::min(record.bytes, seen_.of(record).in_cache);
}

void Checks::part_sent(const Transfer& part) {
  const Record& record = *part.record;
  const Nanoseconds now = world_.now();
  world_.journal.note(now, seen_.setup.name, "  part of #{}: {} of {} B", record.sequence, part.granted,
                      missing_bytes(record));
  allow_for(part);
  world_.read_uplink();
  check_reserve(record);
  if (now - call_began_ > kPausesWithin)
    fail(Rule::d9, "the transfer of #{} has not paused for {} s", record.sequence, (now - call_began_) / 1s);
  if (const auto& budget = world_.uplink.budget; budget && !record.urgent()) {
    const double left = static_cast<double>(budget->left) - static_cast<double>(budget->reserve) + kKeptSlack;
    const double kept = kKeptFromTransfers * static_cast<double>(budget->bytes);
    if (left <
        kKeptMargin * std::min(kept, static_cast<double>(missing_bytes(record)) - static_cast<double>(part.granted)))
      fail(Rule::d9, "#{} cannot finish, and leaves only {:.0f} B to other records", record.sequence, left);
  }

  // Further photos may fill the window, and a failure may make every record wait.
  const Record* small = survey_.blameless_small;
  const bool could_pass = small != nullptr && !seen_.of(*small).in_flight && !seen_.failing &&
                          seen_.lanes[kPhotos].pending.size() == 1 && world_.in_flight.at(seen_.index).records == 1;
  const Record* waiting = could_pass ? small : nullptr;
  if (std::exchange(behind_transfer_, waiting) != waiting) behind_transfer_since_ = now;
  if (waiting != nullptr && now - behind_transfer_since_ > kPassedWithin)
    fail(Rule::d9, "#{} has waited {} s for the transfer of #{}", waiting->sequence,
         (now - behind_transfer_since_) / 1s, record.sequence);
}

void Checks::part_arrived(const Transfer& part) {
  seen_.note_part(part);
  outage_ = {};
  for (Stopwatch* watch : {&one_bad_, &blameless_, &suspect_, &silent_, &stuck_}) watch->reset(world_.now());
}

void Checks::paused(const Transfer& transfer) {
  world_.journal.note(world_.now(), seen_.setup.name, "  #{} pauses", transfer.record->sequence);
  leave_flight(*transfer.record);
}

}  // namespace holdfast::sim
