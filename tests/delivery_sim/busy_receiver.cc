#include "tests/delivery_sim/busy_receiver.h"

#include <algorithm>
#include <array>
#include <map>
#include <random>

#include "tests/delivery_sim/script_rig.h"

namespace holdfast::sim {
namespace {

Scenario backlog_of(std::uint64_t seed, std::size_t subjects, std::size_t each) {
  constexpr std::size_t kFirstTopic = 10;
  Scenario scenario;
  scenario.seed = seed;
  scenario.targets.resize(1);
  scenario.targets.front().parallel = true;
  scenario.speed = 1e7;
  scenario.round_trip = seed % 2 == 0 ? 2ms : 50ms;
  for (std::size_t one = 0; one < subjects * each; ++one)
    scenario.records.push_back({one + 1, 0s, kFirstTopic + (one % subjects), 4, 300});
  return scenario;
}

// A sixth, a third or half of all requests get 503. With `has_bad_record`, one record always gets 502.
void refuse_at_random(std::uint64_t seed, Journal& journal, bool has_bad_record) {
  const std::uint64_t one_in = std::array{6U, 3U, 2U}.at(seed % 3);
  const std::size_t subjects = seed % 20 >= 17 ? 50 : std::array{20U, 3U, 1U, 3U, 1U}.at(seed % 5);
  const Scenario scenario = backlog_of(seed, subjects, 100);
  const Sequence bad = has_bad_record ? scenario.records.size() - subjects : 0;
  std::mt19937_64 random(seed);
  ScriptRig rig(scenario, journal, {});
  rig.respond = [&](const Record& record, Nanoseconds) {
    if (record.sequence != bad && random() % one_in != 0) return accepted();
    return with_response(retry("server_error"), {record.sequence == bad ? 502 : 503});
  };
  rig.run_until(15min);
  std::map<std::size_t, const Record*> last;
  Nanoseconds others_done{0};
  for (const Record& record : scenario.records) {
    if (record.sequence == bad) continue;
    rig.expect_stored(record, 15min, Rule::d1);
    if (record.sequence != bad + subjects) others_done = std::max(others_done, rig.stored_at(record));
    const Record*& kept = last[record.subject];
    if (kept == nullptr || rig.stored_at(record) >= rig.stored_at(*kept)) kept = &record;
  }
  const auto stale = std::ranges::count_if(
      last, [&](const auto& entry) { return entry.second->sequence + subjects <= scenario.records.size(); });
  rig.expect(stale == 0, Rule::d14, "{} of {} subjects end with an older record", stale, subjects);
  if (has_bad_record) rig.expect_stored(scenario.records.back(), others_done + 6min, Rule::d14);
}

// The second target of a gateway without a spool returns from an outage, and then rejects one of two subjects.
void reject_after_outage(std::uint64_t seed, Journal& journal) {
  const std::size_t events = seed % 3 == 0 ? 10 : 30, readings = seed % 3 == 0 ? 3 : 100;
  const Nanoseconds returns = 5s + 7s * (seed % 20);
  Scenario scenario = backlog_of(seed, 1, events + readings);
  for (Record& record : scenario.records) record.subject += record.sequence > events ? 1 : 0;
  ScriptRig rig(scenario, journal, {});
  rig.respond = [&](const Record& record, Nanoseconds at) {
    if (at >= returns && record.sequence > events) return accepted();
    Outcome outcome = at < returns ? at_hub_target(retry("unreachable"), "second") : rejected(Reason::rejected);
    outcome.relayed = true;
    outcome.partly_delivered = at < returns;
    return outcome;
  };
  rig.run_until(returns + 10min);
  for (const Record& record : scenario.records) {
    if (record.sequence > events) rig.expect_stored(record, returns + 65s, Rule::d3);
  }
}

}  // namespace

void run_busy_receiver(std::uint64_t seed, Journal& journal) {
  reject_after_outage(seed, journal);
  if (journal.violations.empty()) refuse_at_random(seed, journal, seed % 4 == 3);
}

}  // namespace holdfast::sim
