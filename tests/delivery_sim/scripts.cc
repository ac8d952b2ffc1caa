#include "tests/delivery_sim/scripts.h"

#include <algorithm>
#include <random>
#include <set>

#include "tests/delivery_sim/boots_without_time.h"
#include "tests/delivery_sim/busy_receiver.h"
#include "tests/delivery_sim/downloads.h"
#include "tests/delivery_sim/drains.h"
#include "tests/delivery_sim/hub_commands.h"
#include "tests/delivery_sim/large_files.h"
#include "tests/delivery_sim/refills.h"
#include "tests/delivery_sim/relay.h"
#include "tests/delivery_sim/script_rig.h"

namespace holdfast::sim {
namespace {

constexpr Nanoseconds kMinuteAndTransfer = 63s;
constexpr std::size_t kFirstUnread = 100;  // subject

class Script {
 public:
  Script(std::uint64_t seed, Journal& journal) : random_(seed), journal_(journal) {
    scenario_.seed = seed;
    scenario_.targets.resize(1);
    scenario_.speed = 1e6;
    scenario_.round_trip = pick({2ms, 30ms, 100ms});
  }

  // A subscriber reads three subjects, and is away for a while. In the end, another reads all.
  void held_subjects() {
    const std::size_t unread = pick({10U, 200U, 200U, 1500U, 3000U});
    const Nanoseconds leaves = pick({0s, 30s}), returns = 35s + up_to(60s), reads_all = returns + 70s;
    const std::size_t copies = unread > 200 ? pick({1U, 2U}) : 3;
    for (std::size_t one = 0; one < copies * unread; ++one) {
      add(0s, kFirstUnread + one % unread);
      if (one % 300 == 0) add(0s, 0);
    }
    for (Nanoseconds at = 0s; at < reads_all; at += 2s) add(at, random_() % 3);
    ScriptRig rig = start({.keep_order = pick({false, false, true})});
    // The answer must not change between two records of a subject that are in flight together.
    rig.respond = [&](const Record& record, Nanoseconds) {
      const Nanoseconds at = rig.calls.back().at;
      const bool is_read = at >= reads_all || (record.subject < kFirstUnread && (at < leaves || at >= returns));
      return is_read ? accepted() : hold_lane("no_subscriber");
    };
    rig.run_until(reads_all);
    for (const Record& record : scenario_.records) {
      const bool is_early = record.at == 0s && leaves > 0s;
      if (record.subject < kFirstUnread)
        rig.expect_stored(record, is_early ? leaves : std::max(record.at, returns) + 60s, Rule::d3);
    }
    const WindowStatus status = rig.forwarder().status().window;
    rig.expect(
        status.lanes_held == unread && status.lane_records == copies * unread && status.standing == StandingKind::good,
        Rule::d7, "status has {} records in {} lanes", status.lane_records, status.lanes_held);
    rig.run_until(reads_all + 2min);
    expect_all_stored(rig, reads_all + (unread > 200 ? 90s : 60s));
    rig.expect_order();
  }

  // D13. One subject lacks a setting for a while, and some records can never be sent. The upstream may be down at
  // first.
  void withheld_records() {
    const Nanoseconds is_up = pick({0s, 0s, 40s}), is_set = 3min + up_to(1min);
    const std::size_t bad_every = pick({2U, 7U, 400U}), backlog = pick({1U, 30U, 1500U});
    const std::size_t subjects = pick({1U, 3U, 3U});
    for (std::size_t one = 0; one < backlog; ++one) add(0s, random_() % subjects);
    for (Nanoseconds at = 1s; at < 5min; at += 3s) add(at, random_() % subjects);
    ScriptRig rig = start({.keep_order = pick({false, false, true}), .object_records = pick({0U, 0U, 500U})});
    const auto is_bad = [&](const Record& record) { return record.subject != 0 && record.sequence % bad_every == 0; };
    const auto waits = [&](const Record& record) { return record.subject == 0 && rig.now() < is_set; };
    std::set<Sequence> refused;
    rig.screen = [&](const Record& record) -> std::optional<Outcome> {
      Outcome hold = hold_lane("no_time_zone");
      hold.scope = FailureScope::subject;
      if (!is_bad(record)) return waits(record) ? std::optional(hold) : std::nullopt;
      rig.expect(refused.insert(record.sequence).second, Rule::d1, "#{} was rejected twice", record.sequence);
      return rejected(Reason::bad_time);
    };
    rig.respond = [&](const Record& record, Nanoseconds at) -> std::optional<Outcome> {
      rig.expect(!is_bad(record) && !waits(record), Rule::d1, "#{} was not withheld", record.sequence);
      return at < is_up ? std::nullopt : std::optional(accepted());
    };
    rig.run_until(is_set - 1s);
    const WindowStatus status = rig.forwarder().status().window;
    rig.expect(status.lanes_held == 1 && status.standing == StandingKind::good, Rule::d7, "status has {} held lanes",
               status.lanes_held);
    rig.run_until(10min);
    for (const Record& record : scenario_.records) {
      rig.expect(!is_bad(record) || refused.contains(record.sequence), Rule::d1, "#{} is pending", record.sequence);
      const Nanoseconds may_go = std::max(record.at, record.subject == 0 ? is_set : is_up);
      if (!is_bad(record)) rig.expect_stored(record, may_go + 2min, Rule::d3);
    }
    if (is_up == 0s) rig.expect_order();
  }

  // Held subjects cost little, also while their oldest records are removed, and when they outnumber the lanes.
  void cost_of_held_subjects() {
    constexpr std::size_t kUnread = 300;
    const bool has_lanes = pick({true, true, false});
    for (std::size_t one = 0; one < 4 * kUnread; ++one) add(0s, kFirstUnread + one % kUnread);
    for (Nanoseconds at = 0s; at < 7min; at += 20s) add(at, 0);
    ScriptRig rig = start({.held = has_lanes ? 1024U : 8U});
    rig.respond = [&](const Record& record, Nanoseconds at) {
      return record.subject == 0 || at >= 8min ? accepted() : hold_lane("no_stream");
    };
    rig.run_until(2min);
    rig.steps = rig.reads = rig.attempts = 0;
    for (Sequence sequence = 1; sequence <= kUnread; ++sequence) rig.remove(scenario_.record(sequence));
    rig.run_until(7min);
    rig.expect(rig.steps < 150 && rig.reads < 20 * kUnread && rig.attempts < 8 * kUnread, Rule::d8,
               "five minutes took {} steps, {} reads and {} attempts", rig.steps, rig.reads, rig.attempts);
    rig.run_until(11min);
    for (const Record& record : std::span(scenario_.records).subspan(kUnread))
      rig.expect_stored(record, record.subject == 0 ? record.at + 15s : 9min, Rule::d3);
    if (has_lanes) rig.expect_order();
  }

  // Subjects that nobody has read for long cost few tests. Then one gets a record and a reader, and later all find
  // readers or lose their records.
  void quiet_subjects() {
    constexpr std::size_t kUnread = 400;
    const bool are_few = pick({false, false, false, true}), are_removed = pick({false, true});
    const Nanoseconds reads_one = 25min + up_to(1min), end = 30min + up_to(1min);
    const std::size_t chosen = random_() % kUnread;
    for (std::size_t one = 0; one < kUnread; ++one) add(0s, kFirstUnread + one);
    if (!are_few) add(reads_one, kFirstUnread + chosen);
    ScriptRig rig = start({.held = are_few ? 1024U : 256U, .keep_order = pick({false, true})});
    rig.respond = [&](const Record& record, Nanoseconds at) {
      const bool is_read = record.subject == kFirstUnread + chosen ? at >= reads_one : at >= end && !are_removed;
      return is_read ? accepted() : hold_lane("no_subscriber");
    };
    rig.run_until(16min);
    rig.attempts = 0;
    rig.run_until(24min);
    rig.expect(are_few || rig.attempts < 500, Rule::d3, "{} tests in eight minutes", rig.attempts);
    rig.run_until(end);
    rig.expect_stored(scenario_.record(chosen + 1), reads_one + 60s, Rule::d3);
    for (const Record& record : scenario_.records) {
      if (are_removed && rig.stored_at(record) == kNever) rig.remove(record);
    }
    rig.run_until(end + 2min);
    if (!are_removed) expect_all_stored(rig, end + kMinuteAndTransfer);
    rig.expect(rig.forwarder().status().window.lanes_held == 0, Rule::d7, "subjects without records are held");
    rig.expect_order();
  }

  // Site 1 floods a hub, and its records may all fail. The others use the same subjects.
  void sites() {
    const auto response = pick<std::optional<Outcome>>(
        {accepted(), retry("server_error"), retry("server_error"), retry("no_answer"), hold_lane("forbidden"),
         hold_lane("no_stream"), rejected(Reason::rejected), hold_target("credentials_refused"), std::nullopt});
    const bool keep_order = pick({false, false, true}), fails = !is_accepted(response);
    const std::size_t subjects = pick({1U, 3U, 40U, 1200U});
    if (!fails) scenario_.speed = 5e3;
    for (std::size_t one = 0; one < 1300; ++one) add(0s, 5 + one % subjects).site = 1;
    for (Nanoseconds at = 0s; at < 5min; at += 3s)
      add(at, at / 1s % 4 == 0 ? kAlarms : 5 + random_() % subjects).site = 1;
    for (Nanoseconds at = up_to(100s); at < 5min; at += up_to(100s)) {
      const std::size_t site = pick({2U, 3U});
      add(at, pick<std::size_t>({kAlarms, 5, 6})).site = site;
    }
    ScriptRig rig = start({.drain = Drain::priority, .keep_order = keep_order, .least_in_flight = 8});
    rig.respond = [&](const Record& record, Nanoseconds at) {
      return record.site == 1 && at < 6min ? response : accepted();
    };
    rig.run_until(6min);
    for (const Record& record : scenario_.records) {
      if (record.site != 1 && record.urgent()) rig.expect_stored(record, record.at + 15s, Rule::d2);
      if (record.site != 1 && fails) rig.expect_stored(record, record.at + 60s, Rule::d3);
    }
    if (response && response->kind == OutcomeKind::rejected) return;
    rig.run_until(2h);
    expect_all_stored(rig, 2h);
    if (keep_order) rig.expect_order();
  }

  // A target that fails for a whole fleet is only tested.
  void outage_at_a_hub() {
    const std::size_t sites = pick({3U, 20U, 500U});
    for (Nanoseconds at = 0s; at < 5min; at += 500ms) {
      const std::size_t site = 1 + random_() % sites;
      add(at, random_() % 3).site = site;
    }
    ScriptRig rig = start({.drain = Drain::priority, .least_in_flight = 8});
    rig.respond = [](const Record&, Nanoseconds at) { return at < 5min ? retry("server_error") : accepted(); };
    rig.run_until(5min);
    rig.expect(rig.attempts <= 50, Rule::d3, "{} records to a target that refuses everything", rig.attempts);
    rig.run_until(7min);
    expect_all_stored(rig, 5min + kMinuteAndTransfer);
  }

  void slow_target_at_a_hub() {
    scenario_.round_trip = 12s;
    for (int one = 0; one < 20; ++one) add(0s, 0).bytes = 3000;
    ScriptRig rig = start({.drain = Drain::priority, .least_in_flight = 8});
    rig.respond = [](const Record&, Nanoseconds) { return accepted(); };
    rig.run_until(1min);
    for (const Record& record : scenario_.records) rig.expect_stored(record, 1min, Rule::d2);
  }

  // Two of a stateless gateway's three targets are down. Then the first returns, and later the second, except for
  // subject 1.
  void partly_delivered() {
    const Nanoseconds first_returns = up_to(10min), second_returns = first_returns + 2min + up_to(10min);
    const char* const code = pick({"unreachable", "server_error"});
    for (int one = 0; one < 220; ++one) add(0s, one < 20 || one > 210 ? 1 : 0);
    ScriptRig rig = start({});
    std::set<Sequence> at_first;
    rig.respond = [&](const Record& record, Nanoseconds at) {
      if (at >= first_returns) at_first.insert(record.sequence);
      if (at >= second_returns && record.subject == 0) return accepted();
      Outcome outcome = at_hub_target(retry(at < second_returns ? code : "server_error"), "second");
      if (at < first_returns) add_hub_faults(outcome, at_hub_target(retry("unreachable"), "first"));
      outcome.relayed = outcome.partly_delivered = true;
      return outcome;
    };
    rig.run_until(first_returns + kMinuteAndTransfer);
    rig.expect(at_first.size() == 220, Rule::d1, "the repaired target has {} of 220 records", at_first.size());
    rig.run_until(second_returns + 2min);
    for (const Record& record : scenario_.records) {
      if (record.subject == 0) rig.expect_stored(record, second_returns + kMinuteAndTransfer, Rule::d3);
    }
    rig.expect(std::cmp_less(rig.attempts, 3 * 220 + 100 + rig.now() / 10s), Rule::d4, "{} attempts", rig.attempts);
  }

  // A record fails at one of a gateway's targets. Later ones go to the same target, or to another.
  void one_route() {
    const bool has_evidence = pick({false, true});
    add(0s, 1);
    for (Nanoseconds at = 1s; at < 5min; at += 3s) add(at, has_evidence ? 1 : 0);
    ScriptRig rig = start({});
    Outcome failure = at_hub_target(retry("server_error"), "webhook", FailureScope::hub_target);
    failure.relayed = true;
    rig.respond = [&](const Record& record, Nanoseconds) { return record.sequence == 1 ? failure : accepted(); };
    for (Nanoseconds at = 1min; at < 5min; at += 10s) {
      rig.run_until(at);
      const WindowStatus status = rig.forwarder().status().window;
      rig.expect(status.stuck == 1, Rule::d7, "the wait is not reported");
      rig.expect(status.costliest.has_value() == has_evidence, Rule::d7, "the blame does not follow the evidence");
    }
    rig.expect(rig.attempts <= 120, Rule::d4, "{} attempts", rig.attempts);
  }

  // Each event that ends the wait, and nothing else, causes one call.
  void gathering() {
    const bool as_objects = pick({false, true});
    if (as_objects) scenario_.round_trip = 5s;  // records arrive meanwhile
    for (Nanoseconds at = 0s; at < 29min; at += 3700ms) add(at, 0);
    for (const Nanoseconds at : {60min, 80min, 100min, 120min}) add(at, 0);
    add(65min, kAlarms);
    add(81min, 1).expire_after = 4min;
    for (int one = 1; one < 500; ++one) add(101min, 0);
    ScriptRig rig = start({.records = 500,
                           .keep_order = as_objects && pick({false, true}),
                           .gather = 10min,
                           .object_records = as_objects ? 500U : 0U});
    rig.respond = [](const Record&, Nanoseconds) { return accepted(); };
    rig.run_until(60min + 1s);
    rig.steps = 0;
    rig.run_until(64min);
    const ForwarderStatus status = rig.forwarder().status();
    rig.expect(status.state == ForwarderState::waiting && status.link.wait == LinkWait::gathering &&
                   status.link.waits_for == 6min && status.window.causes.empty(),
               Rule::d7, "status does not show the gathering");
    rig.expect(rig.steps <= 4, Rule::d8, "{} steps in four idle minutes", rig.steps);
    rig.run_until(122min);
    rig.forwarder().hurry();
    rig.run_until(140min);
    std::vector<std::int64_t> minutes(rig.calls.size());
    std::ranges::transform(rig.calls, minutes.begin(), [](const ScriptRig::Call& call) { return call.at / 1min; });
    rig.expect(minutes == std::vector<std::int64_t>{10, 20, 30, 65, 83, 101, 122}, Rule::d6, "calls in the minutes {}",
               fmt::format("{}", fmt::join(minutes, " ")));
    expect_all_stored(rig, 123min);
  }

  // For ten minutes, objects are refused, or the link cuts those above 300 records.
  void failing_objects() {
    const auto failure = pick<std::optional<Outcome>>(
        {std::nullopt, std::nullopt, retry("no_answer"), retry("server_error"), hold_lane("forbidden")});
    const bool is_cut = !failure || failure->state == std::string_view("no_answer");
    for (std::size_t one = 0; one < 7000; ++one) add(one < 1000 ? 0min : 20min, one % 3);
    ScriptRig rig = start({.records = 1000, .gather = 10min, .object_records = 1000});
    rig.respond = [&](const Record&, Nanoseconds at) {
      return at < 10min && (!is_cut || rig.calls.back().records > 300) ? failure : accepted();
    };
    rig.run_until(32min);
    std::size_t expected = 1000;
    for (std::size_t place = 0; place < rig.calls.size(); ++place) {
      const ScriptRig::Call& call = rig.calls[place];
      rig.expect(call.records == expected, Rule::d6, "object {} has {} records", place, call.records);
      rig.expect(place != 2 || call.at - rig.calls[1].at >= 6s, Rule::d4, "the third attempt has not waited");
      if (call.accepted > 0) break;
      if (is_cut && place % 2 == 1) expected /= 2;
    }
    rig.expect(std::ranges::count(rig.calls, 1000U, &ScriptRig::Call::accepted) > 0, Rule::d6, "objects stay small");
    rig.expect_stored(scenario_.record(1000), is_cut ? 2min : 10min + kMinuteAndTransfer, Rule::d1);
    expect_all_stored(rig, 31min);
    rig.expect_order();
  }

  // As after a crash: an ordered receiver rejects the records that it already has.
  void rejected_run() {
    const Sequence rejected_records = pick({20U, 100U, 100U, 300U});
    scenario_.round_trip = pick({2ms, 30ms});
    for (Sequence one = 0; one < rejected_records + 10; ++one) add(0s, 0);
    if (pick({false, true})) add(1s, 1);
    ScriptRig rig = start({.keep_order = true});
    Sequence newest = rejected_records;
    rig.respond = [&](const Record& record, Nanoseconds) {
      if (record.subject != 0) return accepted();
      if (record.sequence <= newest) return rejected(Reason::rejected);
      newest = record.sequence;
      return accepted();
    };
    const Nanoseconds limit = 15s * static_cast<int>((rejected_records + 99) / 100);
    rig.run_until(3 * limit);
    for (const Record& record : std::span(scenario_.records).subspan(rejected_records))
      rig.expect_stored(record, limit, Rule::d5);
    rig.expect(rig.forwarder().status().window.fates.rejected == rejected_records, Rule::d1, "rejections stay open");
    rig.expect(rig.attempts <= 4 * rejected_records + 11, Rule::d4, "{} attempts", rig.attempts);
  }

  // A receiver that needs order rejects everything for a while. It is repaired between two bursts of requests, because
  // no sender can notice a repair between a rejection and the request that follows it directly.
  void order_after_refusals() {
    const std::size_t subjects = pick({1U, 1U, 3U}), backlog = pick({0U, 0U, 0U, 40U, 400U}), site = pick({0U, 0U, 1U});
    const Nanoseconds begins = 2s, ends = begins + pick({20s, 20s, 150s}) + up_to(1s);
    const Nanoseconds every = pick({500ms, 500ms, 7000ms});
    const auto while_restarting = pick<std::optional<Outcome>>(
        {rejected(Reason::rejected), rejected(Reason::rejected), retry("server_error"), hold_lane("no_stream"), {}});
    const bool loses_oldest = pick({false, false, true});
    add(0s, 0).site = site;
    for (std::size_t one = 0; one < backlog; ++one) add(begins, one % subjects).site = site;
    for (Nanoseconds at = begins; at < ends + 10s; at += every) add(at, random_() % subjects).site = site;
    ScriptRig rig = start({.held = pick({8U, 1024U}), .keep_order = true});
    std::array<Sequence, 3> newest{};
    Nanoseconds responded_at = 0s, repaired_at = kNever;
    rig.respond = [&](const Record& record, Nanoseconds at) -> std::optional<Outcome> {
      if (std::exchange(responded_at, rig.now()) < at && at >= ends) repaired_at = std::min(repaired_at, at);
      if (at >= begins && at < repaired_at) return at < ends - 5s ? rejected(Reason::rejected) : while_restarting;
      if (record.sequence <= newest.at(record.subject)) return rejected(Reason::rejected);
      newest.at(record.subject) = record.sequence;
      return accepted();
    };
    rig.run_until(begins + 10s);
    if (loses_oldest) rig.remove(scenario_.record(2));
    rig.run_until(ends + 5min);
    const Nanoseconds transfer = static_cast<int>(scenario_.records.size()) * (scenario_.round_trip + 1ms);
    for (const Record& record : std::span(scenario_.records).subspan(loses_oldest ? 2 : 0))
      rig.expect_stored(record, ends + kMinuteAndTransfer + transfer, Rule::d5);
  }

  // A repair loses the order if the next request is not for the oldest record. That holds for little of the time.
  void time_spent_passing() {
    const bool has_backlog = pick({false, true});
    for (Nanoseconds at = 0s; at < 1min; at += 200ms) add(has_backlog ? 0s : at, 0);
    ScriptRig rig = start({.keep_order = true});
    Nanoseconds previous = 0s, at_risk = 0s;
    rig.respond = [&](const Record& record, Nanoseconds at) {
      if (record.sequence > 1 && previous >= 10s) at_risk += at - previous;
      previous = at;
      return rejected(Reason::rejected);
    };
    rig.run_until(70s);
    rig.expect(at_risk <= (has_backlog ? 31s : 4s), Rule::d5, "the order was at risk for {:.1f} s of a minute",
               to_seconds(at_risk));
  }

  // The receiver is repaired at any instant. A short refusal never loses the order, and a longer one hardly ever.
  void repair_at_any_instant() {
    scenario_.round_trip = pick({2ms, 50ms, 150ms, 600ms});
    const Nanoseconds begins = 5min, ends = begins + 500ms + up_to(pick({6500ms, 29500ms, 55000ms}));
    const Nanoseconds every = pick({100ms, 500ms, 7000ms}), backlog_at = pick({1min, 5min});
    if (pick({false, true})) add(0s, 0);
    for (int left = pick({0, 40, 200}); left > 0; --left) add(backlog_at, 0);
    for (Nanoseconds at = begins; at < ends + 3s; at += every) add(at, 0);
    ScriptRig rig = start({.keep_order = true});
    Sequence newest = 0;
    Nanoseconds previous = 0s, at_risk = 0s;
    bool is_order_lost = false;
    rig.respond = [&](const Record& record, Nanoseconds at) {
      if (at >= 1min && at < begins) return hold_lane("no_stream");
      const bool passes = record.sequence > newest + 1;
      if (passes) at_risk += at - previous;
      previous = at;
      if ((at >= begins && at < ends) || record.sequence <= newest) return rejected(Reason::rejected);
      is_order_lost = is_order_lost || passes;
      newest = record.sequence;
      return accepted();
    };
    const Nanoseconds request = scenario_.round_trip + 1ms, lasted = ends - begins;
    rig.run_until(ends + kMinuteAndTransfer + static_cast<int>(scenario_.records.size()) * request);
    rig.expect(!is_order_lost || lasted >= std::min<Nanoseconds>(10s, 200 * scenario_.round_trip), Rule::d5,
               "a refusal of {:.1f} s has lost the order", to_seconds(lasted));
    rig.expect(at_risk <= lasted / 200 + request, Rule::d5, "the order was at risk for {:.2f} s of {:.1f} s",
               to_seconds(at_risk), to_seconds(lasted));
    if (!is_order_lost) expect_all_stored(rig, rig.now());
  }

  // A backlog has many runs of bad records. Only the first one is taken for a fault of the target.
  void recurring_bad_records() {
    const Sequence length = pick({1U, 1U, 2U, 10U});
    const std::size_t subject = pick<std::size_t>({0, 0, kAlarms});
    const bool has_other_subject = pick({false, true}), expires = pick({false, false, true});
    for (int one = 0; one < 200; ++one) {
      Record& record = add(1s, subject);
      if (expires) record.expire_after = 10s;
    }
    for (Nanoseconds at = 2s; has_other_subject && at < 5min; at += 20s) add(at, 1);
    ScriptRig rig = start({.keep_order = true});
    rig.respond = [&](const Record& record, Nanoseconds) {
      return record.subject == subject && (record.sequence - 1) % 20 < length ? rejected(Reason::rejected) : accepted();
    };
    rig.run_until(5min);
    Nanoseconds first_by = length == 1 ? 13s : 125s;
    if (expires || subject == kAlarms) first_by = 10s;
    rig.expect_stored(scenario_.record(length + 1), first_by, Rule::d3);
    rig.expect_stored(scenario_.record(200), first_by + 15s + 400 * scenario_.round_trip, Rule::d3);
  }

  // A bad record without a deadline must not make the next one miss its own.
  void expiring_record_after_a_bad_one() {
    scenario_.round_trip = 600ms;
    add(1s, 0);
    add(1s, 0).expire_after = 10s;
    ScriptRig rig = start({.keep_order = true});
    rig.respond = [](const Record& record, Nanoseconds) {
      return record.sequence == 1 ? rejected(Reason::rejected) : accepted();
    };
    rig.run_until(1min);
    rig.expect_stored(scenario_.record(2), 11s, Rule::d3);
  }

  // Two responses are lost, and the receiver rejects the repeats. Other records would delay the next by two minutes.
  void repeat_after_lost_response() {
    scenario_.round_trip = 600ms;
    for (int one = 0; one < 3; ++one) add(1s, 0);
    ScriptRig rig = start({.keep_order = true});
    const auto silence = pick<std::optional<Outcome>>({std::nullopt, retry("no_answer"), retry("server_error")});
    std::set<Sequence> stored;
    rig.respond = [&](const Record& record, Nanoseconds) -> std::optional<Outcome> {
      if (record.sequence == 3) return accepted();
      return stored.insert(record.sequence).second ? silence : rejected(Reason::rejected);
    };
    rig.run_until(2min);
    rig.expect_stored(scenario_.record(3), 20s + kMinuteAndTransfer, Rule::d5);
  }

  // The records are at fault: one large one, or five minutes of readings. The next good one is not delayed for long.
  void good_record_after_bad_ones() {
    const bool is_large = pick({false, true});
    if (is_large) add(0s, 0).bytes = 10'000'000;
    for (Nanoseconds at = 0s; !is_large && at < 5min; at += 1s) add(at, 0);
    add(5min, 0);
    ScriptRig rig = start({.keep_order = true});
    rig.respond = [](const Record& record, Nanoseconds) {
      return record.at < 5min ? rejected(Reason::rejected) : accepted();
    };
    rig.run_until(8min);
    rig.expect_stored(scenario_.records.back(), 5min + (is_large ? 1s : 125s), Rule::d3);
  }

  // A database, directly or behind a gateway, has judged each bad row, so nothing is gained by waiting.
  void good_row_after_bad_ones() {
    const bool is_direct = pick({false, true});
    const int bad_rows = pick({1, 3, 3, 40});
    scenario_.round_trip = pick({2ms, 50ms});
    const Nanoseconds every = pick({0s, 1s, 7s}), good_at = 2s + bad_rows * every;
    add(1s, 0);
    for (int row = 0; row < bad_rows; ++row) add(2s + row * every, 0);
    add(good_at, 0);
    ScriptRig rig = start({.keep_order = true, .judges_records = is_direct});
    Outcome rejection = rejected(Reason::rejected);
    rejection.judges_record = !is_direct;
    rig.respond = [&](const Record& record, Nanoseconds) {
      return record.sequence == 1 || record.sequence == scenario_.records.size() ? accepted() : rejection;
    };
    rig.run_until(good_at + 1min);
    rig.expect_stored(scenario_.records.back(), good_at + 10s, Rule::d3);
    rig.expect(std::cmp_equal(rig.forwarder().status().window.fates.rejected, bad_rows), Rule::d1,
               "rejections stay open");
  }

  // `sync --max-records`: not even the tests of a failing target use a later record.
  void record_limit() {
    constexpr std::size_t kOrdinary = 600;
    const std::size_t most = pick({1U, 7U, 300U});
    const Drain drain = pick({Drain::fifo, Drain::priority});
    const auto failure =
        pick<std::optional<Outcome>>({accepted(), std::nullopt, retry("server_error"), hold_lane("forbidden")});
    for (std::size_t one = 0; one < kOrdinary; ++one) add(0s, kFirstUnread + one % 3);
    add(0s, kAlarms);
    ScriptRig rig = start({.records = 64, .drain = drain}, most);
    const auto is_chosen = [&](const Record& record) {
      return drain == Drain::fifo ? record.sequence <= most : record.sequence < most || record.sequence > kOrdinary;
    };
    rig.respond = [&](const Record& record, Nanoseconds at) {
      rig.expect(is_chosen(record), Rule::d5, "#{} is beyond the limit", record.sequence);
      rig.expect(!rig.is_at_limit(), Rule::d7, "the limit was reached before #{}", record.sequence);
      return at < 1min ? failure : accepted();
    };
    rig.run_until(10min);
    for (const Record& record : scenario_.records) {
      if (is_chosen(record)) rig.expect_stored(record, 10min, Rule::d1);
    }
    rig.expect(rig.is_at_limit(), Rule::d7, "the limit was not reached");
  }

 private:
  template <typename Value>
  Value pick(std::initializer_list<Value> values) {
    return values.begin()[random_() % values.size()];
  }
  Nanoseconds up_to(Nanoseconds most) { return most / 1000 * static_cast<int>(random_() % 1000); }
  Record& add(Nanoseconds at, std::size_t subject) {
    return scenario_.records.emplace_back(
        Record{0, at, subject, subject == kAlarms ? kUrgentPriority : Priority{4}, 300});
  }
  ScriptRig start(const WindowOptions& window, std::size_t max_records = 0) {
    std::ranges::stable_sort(scenario_.records, {}, &Record::at);
    Sequence sequence = 0;
    for (Record& record : scenario_.records) record.sequence = ++sequence;
    journal_.note(0s, "", "{} records, round trip {} ms, keep_order {}", sequence, scenario_.round_trip / 1ms,
                  window.keep_order);
    return {scenario_, journal_, window, max_records};
  }
  void expect_all_stored(ScriptRig& rig, Nanoseconds by) const {
    for (const Record& record : scenario_.records) rig.expect_stored(record, by, Rule::d1);
  }

  std::mt19937_64 random_;
  Journal& journal_;
  Scenario scenario_;
};

}  // namespace

void run_script(std::uint64_t seed, Journal& journal) {
  constexpr std::array kScripts{
      &Script::sites,           &Script::held_subjects,        &Script::cost_of_held_subjects, &Script::sites,
      &Script::outage_at_a_hub, &Script::slow_target_at_a_hub, &Script::partly_delivered,      &Script::one_route,
      &Script::gathering,       &Script::failing_objects};
  std::invoke(kScripts.at(seed % kScripts.size()), Script(seed, journal));
  if (seed % 3 == 0 && journal.violations.empty()) Script(seed, journal).record_limit();
  if (seed % 5 == 2 && journal.violations.empty()) Script(seed, journal).rejected_run();
  if (seed % 2 == 0 && journal.violations.empty()) Script(seed, journal).order_after_refusals();
  if (seed % 2 == 1 && journal.violations.empty()) Script(seed, journal).repair_at_any_instant();
  if (seed % 4 == 0 && journal.violations.empty()) Script(seed, journal).recurring_bad_records();
  if (seed % 10 == 1 && journal.violations.empty()) Script(seed, journal).expiring_record_after_a_bad_one();
  if (seed % 4 == 2 && journal.violations.empty()) Script(seed, journal).repeat_after_lost_response();
  if (seed % 5 == 3 && journal.violations.empty()) Script(seed, journal).good_record_after_bad_ones();
  if (seed % 3 == 1 && journal.violations.empty()) Script(seed, journal).good_row_after_bad_ones();
  if (seed % 10 == 9 && journal.violations.empty()) Script(seed, journal).time_spent_passing();
  if (seed % 10 == 5 && journal.violations.empty()) Script(seed, journal).quiet_subjects();
  if (seed % 2 == 0 && journal.violations.empty()) Script(seed, journal).withheld_records();
  if (seed % 10 == 1 && journal.violations.empty()) run_boots_without_time(seed, journal);
  if (seed % 3 == 1 && journal.violations.empty()) run_downloads(seed, journal);
  if (seed % 3 == 2 && journal.violations.empty()) run_refill(seed, journal);
  if (journal.violations.empty()) run_drains(seed, journal);
  if (journal.violations.empty()) run_busy_receiver(seed, journal);
  if (journal.violations.empty()) run_large_files(seed, journal);
  if (journal.violations.empty()) run_hub_commands(seed, journal);
  if (journal.violations.empty()) run_relay(seed, journal);
}

}  // namespace holdfast::sim
