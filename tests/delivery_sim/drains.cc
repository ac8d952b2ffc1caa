#include "tests/delivery_sim/drains.h"

#include <algorithm>
#include <array>
#include <map>
#include <random>
#include <span>

#include "tests/delivery_sim/script_rig.h"

namespace holdfast::sim {
namespace {

Outcome server_error(int status) {
  return with_response(retry("server_error"), {status});
}

class Drains {
 public:
  Drains(std::uint64_t seed, Journal& journal) : random_(seed), journal_(journal) {
    scenario_.seed = seed;
    scenario_.targets.resize(1);
    scenario_.speed = 1e7;
    scenario_.round_trip = 2ms;
  }

  // Valves move during an outage of any kind, and then stand still.
  void last_state(bool gets_500) {
    const std::size_t valves = pick({1U, 3U, 3U, 40U}), moves = pick({2U, 3U, 20U, 20U, 500U});
    const Nanoseconds lasts = pick({5s, 40s, 600s}), every = pick({0s, 1s}) / 1s * lasts / (valves * moves);
    add(valves * moves, 0s, every, valves);
    const auto failure = pick<std::optional<Outcome>>(
        {std::nullopt, hold_target("unreachable"), retry("server_error"), retry("throttled", 3s), retry("no_answer")});
    ScriptRig rig(scenario_, journal_, {.records = pick({16U, 1024U})});
    const std::optional<Outcome> response = gets_500 ? server_error(500) : failure;
    // The outage ends between two calls, and not between a failure and the test that follows it at once.
    bool is_over = false;
    rig.respond = [&](const Record&, Nanoseconds) { return is_over ? accepted() : response; };
    for (rig.run_until(lasts); rig.now() - rig.calls.back().at < 100ms && journal_.violations.empty();)
      rig.run_until(rig.now() + 150ms);
    is_over = true;
    rig.run_until(lasts + 10min);
    expect_last_states(rig, valves, lasts + 5min);
  }

  // A server answers 500 or 503 to some records, up to three times to each.
  void flaky_server() {
    scenario_.targets.front().parallel = true;
    const std::size_t valves = pick({1U, 3U}), moves = pick({2U, 20U, 20U});
    add(valves * moves, 0s, pick({0ms, 50ms}), valves);
    std::map<Sequence, int> failures;
    if (pick({false, true})) {
      failures[scenario_.records.size() - valves] = pick({1, 2, 3});
    } else {
      for (const Record& record : scenario_.records)
        failures[record.sequence] = random_() % 7 == 0 ? pick({1, 1, 1, 2}) : 0;
    }
    const Outcome failure = server_error(pick({500, 503}));
    ScriptRig rig(scenario_, journal_, {});
    rig.respond = [&](const Record& record, Nanoseconds) {
      return failures[record.sequence]-- > 0 ? failure : accepted();
    };
    rig.run_until(10min);
    expect_last_states(rig, valves, 5min);
  }

  // One record is never taken. The newest waits for its retries, but not for long, and an alarm hardly at all.
  void bad_record() {
    scenario_.targets.front().parallel = true;
    const std::size_t valves = pick({1U, 3U});
    const bool is_alarm = pick({false, true});
    add(valves * pick({2U, 20U}), 0s, 0s, valves);
    for (Record& record : scenario_.records) record.priority = is_alarm ? kUrgentPriority : record.priority;
    const Sequence bad = scenario_.records.size() - valves;
    ScriptRig rig(scenario_, journal_, {.drain = Drain::priority});
    rig.respond = [&](const Record& record, Nanoseconds) {
      return record.sequence == bad ? retry("server_error") : accepted();
    };
    rig.run_until(1min);
    for (const Record& record : scenario_.records) {
      if (record.sequence != bad) rig.expect_stored(record, is_alarm || record.sequence < bad ? 1s : 20s, Rule::d14);
    }
  }

  // After an outage, a subject's oldest records always get 500. Its newest is good, and so is any other subject.
  void run_of_bad_records() {
    scenario_.targets.front().parallel = true;
    const std::size_t bad = pick({9U, 9U, 9U, 30U});
    const bool is_alarm = pick({false, true}), has_others = pick({false, true});
    auto failure = pick<std::optional<Outcome>>({hold_target("unreachable"), server_error(503)});
    const Nanoseconds every = pick({0ms, 20ms}), ends = pick({1min, 10min});
    add(bad, 0s, every, 1);
    add(has_others ? 5 : 0, 30s, 1s, 1);
    add(1, 40s, 0s, 1);
    for (Record& record : scenario_.records) {
      const bool is_other = record.sequence > bad && record.sequence < scenario_.records.size();
      if (is_other) record.subject = 0;
      if (is_alarm && !is_other) record.priority = kUrgentPriority;
    }
    ScriptRig rig(scenario_, journal_, {.drain = Drain::priority});
    Nanoseconds noticed_at = kNever;
    rig.respond = [&](const Record& record, Nanoseconds at) -> std::optional<Outcome> {
      if (at < ends) return failure;
      noticed_at = std::min(noticed_at, at);
      return record.sequence <= bad ? server_error(500) : accepted();
    };
    rig.run_until(ends + 10min);
    for (const Record& record : std::span(scenario_.records).subspan(bad)) {
      const Nanoseconds took = rig.stored_at(record) - noticed_at;
      // A record that has failed in the outage has a backoff of its own, and a long search pauses.
      Nanoseconds most = bad > 9 ? 5min : 2min;
      if (has_others && is_alarm && bad == 9) most = 15s;
      if (record.subject == 0) most = bad > 9 ? 63s : 1s;
      rig.expect(took < most, Rule::d14, "good #{} has waited {:.1f} s", record.sequence, to_seconds(took));
    }
  }

  // Only 500 leads to a search for a good record, and that ends.
  void cost_of_outage() {
    const bool searches = pick({false, true});
    add(3000, 0s, 200ms, pick({1U, 3U}));
    ScriptRig rig(scenario_, journal_, {});
    rig.respond = [&](const Record&, Nanoseconds) { return server_error(searches ? 500 : 503); };
    rig.run_until(20min);
    rig.expect(rig.attempts <= (searches ? 200U : 100U), Rule::d3, "{} attempts in an outage", rig.attempts);
  }

  // 2,500 readings wait for a broker or its subscriber, which then needs 5 ms for each.
  void slow_subscriber() {
    enum class Limit : std::uint8_t { none, sync, expiry };
    const Limit limit = pick({Limit::none, Limit::none, Limit::sync, Limit::expiry});
    const Outcome failure = pick({hold_target("unreachable"), hold_lane("no_subscriber")});
    scenario_.is_paced = true;
    add(2500, 1s, limit == Limit::expiry ? 0ms : pick({0ms, 20ms}), 3);
    for (Record& record : scenario_.records) record.expire_after = limit == Limit::expiry ? 69s : 0s;
    add(1, 65s, 0s, 1).priority = kUrgentPriority;
    const Sequence alarm = scenario_.records.size();
    scenario_.records.back().subject = kAlarms;
    add(900, 5min, 0s, 3);
    ScriptRig rig(scenario_, journal_, {.drain = Drain::priority});
    rig.respond = [&](const Record&, Nanoseconds at) { return at < 1min ? failure : accepted(); };
    rig.run_until(1min);
    rig.forwarder().kick();
    if (limit == Limit::sync) rig.forwarder().finish_within(10s);
    rig.run_until(63s);
    rig.expect(names_limit(rig), Rule::d15, "status does not name the limit");
    rig.run_until(6min);
    rig.expect(!names_limit(rig), Rule::d15, "status names a limit without a backlog");
    const Nanoseconds took = rig.stored_at(scenario_.record(alarm - 1)) - 1min;
    const bool is_in_time = limit == Limit::none ? took > 15s && took < 18s : took > 5s && took < 9500ms;
    rig.expect(is_in_time, Rule::d15, "the drain took {:.1f} s", to_seconds(took));
    for (const Record& record : scenario_.records) {
      rig.expect_stored(record, record.sequence < alarm ? 78s : record.at + 500ms, Rule::d15);
    }
    if (limit == Limit::none) expect_no_overflow(rig, 5ms);
  }

  // A burst that fits a subscriber's queue is not delayed. Other topics may have no subscriber.
  void small_burst() {
    constexpr std::size_t kBurst = 890;
    const std::size_t unread = pick({0U, 1U, 200U});
    scenario_.is_paced = true;
    add(1, 1s, 0s, 1);
    for (std::size_t topic = 0; topic < unread; ++topic) add(1, 10s, 0s, 1).subject = 100 + topic;
    add(kBurst, 10s, 0s, 3);
    ScriptRig rig(scenario_, journal_, {.drain = Drain::priority});
    rig.respond = [&](const Record& record, Nanoseconds) {
      return record.subject >= 100 ? hold_lane("no_subscriber") : accepted();
    };
    rig.run_until(1min);
    for (const Record& record : std::span(scenario_.records).last(kBurst))
      rig.expect_stored(record, record.at + 500ms, Rule::d15);
  }

  // A file's rows arrive within seconds, during an outage or not. The subscriber takes 120 a second.
  void large_burst() {
    const std::size_t rows = pick({2200U, 14'000U});
    const Nanoseconds outage = pick({0min, 1min}), begins = pick({10s, 14s, 19s}), every = pick({0us, 500us});
    scenario_.is_paced = true;
    add(10, 0s, 1s, 1);
    add(rows, begins, every, 3);
    ScriptRig rig(scenario_, journal_, {});
    rig.respond = [&](const Record&, Nanoseconds at) { return at < outage ? hold_target("unreachable") : accepted(); };
    rig.run_until(outage);
    rig.forwarder().kick();
    rig.run_until(5min);
    for (const Record& record : scenario_.records) rig.expect_stored(record, 200s, Rule::d15);
    expect_no_overflow(rig, Nanoseconds(1s) / 120);
  }

  // Files arrive at 200 rows a second on average. The last one is delivered before another would be due.
  void periodic_files() {
    constexpr int kFiles = 8;
    const Nanoseconds period = pick({30s, 45s, 60s});
    scenario_.is_paced = true;
    for (int file = 0; file < kFiles; ++file) add(static_cast<std::size_t>(period / 5ms), period * file, 0s, 3);
    ScriptRig rig(scenario_, journal_, {});
    rig.respond = [](const Record&, Nanoseconds) { return accepted(); };
    rig.run_until(period * (kFiles + 1));
    for (const Record& record : scenario_.records) rig.expect_stored(record, period * kFiles, Rule::d15);
  }

  // Input begins at the start, or after a quiet time. The subscriber is a quarter faster.
  void steady_input() {
    const Nanoseconds every = pick({2ms, 2ms, 5ms}), begins = pick({0s, 13s, 307s});
    scenario_.is_paced = true;
    add(1, 0s, 0s, 1);
    add(static_cast<std::size_t>(150s / every), begins, every, 3);
    ScriptRig rig(scenario_, journal_, {});
    rig.respond = [](const Record&, Nanoseconds) { return accepted(); };
    rig.run_until(begins + 3min);
    for (const Record& record : scenario_.records)
      rig.expect_stored(record, record.at + (record.at < begins + 135s ? 25s : 100ms), Rule::d15);
    expect_no_overflow(rig, every * 4 / 5);
  }

  // The device goes on accepting 500 records a second.
  void busy_device(Nanoseconds outage) {
    scenario_.is_paced = true;
    const Nanoseconds caught_up = 2 * outage + 4min;
    add(static_cast<std::size_t>((caught_up + 1min) / 2ms), 0s, 2ms, 3);
    ScriptRig rig(scenario_, journal_, {});
    rig.respond = [&](const Record&, Nanoseconds at) { return at < outage ? hold_target("unreachable") : accepted(); };
    rig.run_until(outage);
    rig.forwarder().kick();
    rig.run_until(caught_up + 2min);
    Nanoseconds last_late{0};
    for (const Record& record : scenario_.records) {
      if (rig.stored_at(record) - record.at > 100ms) last_late = record.at;
    }
    journal_.note(rig.now(), "", "caught up {:.0f} s after an outage of {} s", to_seconds(last_late - outage),
                  outage / 1s);
    rig.expect(last_late < caught_up, Rule::d15, "records are still late at {} s", last_late / 1s);
  }

 private:
  template <typename Value>
  Value pick(std::initializer_list<Value> values) {
    return values.begin()[random_() % values.size()];
  }

  // Returns the last.
  Record& add(std::size_t count, Nanoseconds from, Nanoseconds every, std::size_t subjects) {
    constexpr std::size_t kFirstTopic = 10;
    for (std::size_t one = 0; one < count; ++one) {
      scenario_.records.push_back({scenario_.records.size() + 1, from + every * static_cast<std::int64_t>(one),
                                   kFirstTopic + one % subjects, 4, 300});
    }
    return scenario_.records.back();
  }

  void expect_last_states(ScriptRig& rig, std::size_t valves, Nanoseconds by) const {
    std::map<std::size_t, const Record*> last;
    for (const Record& record : scenario_.records) {
      rig.expect_stored(record, by, Rule::d1);
      const Record*& kept = last[record.subject];
      if (kept == nullptr || rig.stored_at(record) >= rig.stored_at(*kept)) kept = &record;
    }
    for (const auto& [subject, record] : last) {
      rig.expect(record->sequence + valves > scenario_.records.size(), Rule::d14, "valve {} ends with #{} of {}",
                 subject, record->sequence, scenario_.records.size());
    }
  }

  // A broker queues 1,000 messages for a subscriber that needs so long for each.
  void expect_no_overflow(ScriptRig& rig, Nanoseconds each) const {
    std::vector<Nanoseconds> times(scenario_.records.size());
    std::ranges::transform(scenario_.records, times.begin(), [&](const Record& one) { return rig.stored_at(one); });
    std::ranges::sort(times);
    Nanoseconds read_at{0};
    for (const Nanoseconds at : times) {
      if (at == kNever) break;
      read_at = std::max(read_at, at) + each;
      rig.expect(read_at - at < 1000 * each, Rule::d15, "the subscriber's queue overflows");
    }
  }

  static bool names_limit(ScriptRig& rig) {
    const auto is_limit = [](const RetentionFinding& note) { return note.code == std::string_view("drain_rate"); };
    return std::ranges::any_of(rig.forwarder().status().retention, is_limit);
  }

  std::mt19937_64 random_;
  Journal& journal_;
  Scenario scenario_;
};

}  // namespace

void run_drains(std::uint64_t seed, Journal& journal) {
  constexpr std::uint64_t kSeedOfLongOutage = 77;  // it takes several seconds
  Drains(seed, journal).last_state(false);
  if (journal.violations.empty()) Drains(seed, journal).last_state(true);
  if (journal.violations.empty()) Drains(seed, journal).run_of_bad_records();
  if (seed % 4 == 2 && journal.violations.empty()) Drains(seed, journal).cost_of_outage();
  if (journal.violations.empty()) Drains(seed, journal).flaky_server();
  if (journal.violations.empty()) Drains(seed, journal).bad_record();
  if (seed % 4 == 1 && journal.violations.empty()) Drains(seed, journal).slow_subscriber();
  if (seed % 4 == 3 && journal.violations.empty()) Drains(seed, journal).small_burst();
  if (seed % 8 == 0 && journal.violations.empty()) Drains(seed, journal).large_burst();
  if (seed % 50 == 4 && journal.violations.empty()) Drains(seed, journal).periodic_files();
  if (seed % 25 == 5 && journal.violations.empty()) Drains(seed, journal).steady_input();
  if (seed % 50 == 3 && journal.violations.empty()) Drains(seed, journal).busy_device(5s);
  if (seed == kSeedOfLongOutage && journal.violations.empty()) Drains(seed, journal).busy_device(1h);
}

}  // namespace holdfast::sim
