#include "tests/delivery_sim/relay.h"

#include <algorithm>
#include <random>

#include "tests/delivery_sim/script_rig.h"

namespace holdfast::sim {
namespace {

// As the HTTP target of a relay reports the status.
Outcome http_answer(int status) {
  const std::map<int, Outcome> outcomes{
      {400, rejected(Reason::rejected)}, {401, retry("credentials_refused")}, {403, hold_lane("forbidden")},
      {404, hold_lane("no_endpoint")},   {409, retry("in_progress")},         {412, hold_lane("unknown_status")},
      {429, retry("throttled")},         {500, retry("server_error")},        {503, retry("server_error")}};
  return with_response(outcomes.at(status), {status});
}

class RelayScript {
 public:
  RelayScript(std::uint64_t seed, Journal& journal) : random_(seed), journal_(journal) {
    scenario_.seed = seed;
    scenario_.targets.resize(1);
    scenario_.speed = 1e6;
    scenario_.round_trip = pick({2ms, 50ms, 600ms});
    scenario_.is_relay = seed % 4 != 0;  // otherwise they are OTLP exports
    site_ = pick({0U, 0U, 1U});
    if (!scenario_.is_relay && seed % 8 == 0) scenario_.targets.front().ordered_site = site_;
    is_behind_gateway_ = site_ == 0 && pick({false, true});
  }

  // The server is down or busy, for all requests or for most of them.
  void outage() {
    const int status = pick({0, 429, 503});
    const Nanoseconds ends = pick({20s, 300s});
    add_requests(60, 0s, pick({0ms, 500ms}));
    ScriptRig rig = start();
    rig.respond = [&](const Record&, Nanoseconds at) -> std::optional<Outcome> {
      if (at >= ends || random_() % 8 == 0) return accepted();
      return status == 0 ? std::nullopt : std::optional(answer(status));
    };
    rig.run_until(ends + 15min);
    expect_in_order(rig, 0);
  }

  // One request is never taken. It would be, after the next one. A later one meets a lock.
  void final_answer() {
    const int status = pick({400, 401, 403, 404, 409, 409, 412, 500});
    bool loses_response = pick({false, true});
    add_requests(10, 1s, pick({0s, 2s}));
    const Nanoseconds up_at = pick({0min, 3min});
    ScriptRig rig = start();
    Nanoseconds locked_until = kNever;
    rig.respond = [&](const Record& record, Nanoseconds at) -> std::optional<Outcome> {
      if (at < up_at) return std::nullopt;
      if (record.sequence == 3 && std::exchange(loses_response, false)) return std::nullopt;
      if (record.sequence == 3 && (status == 401 || rig.stored_at(scenario_.record(4)) == kNever))
        return answer(status);
      if (record.sequence == 7) locked_until = std::min(locked_until, at + 8s);
      return record.sequence == 7 && at < locked_until ? answer(409) : accepted();
    };
    rig.run_until(10min);
    const Nanoseconds first_attempt = std::max(rig.stored_at(scenario_.record(2)), scenario_.record(3).at);
    rig.expect_stored(scenario_.record(4), first_attempt + 1min + 50 * scenario_.round_trip, Rule::d1);
    rig.expect_stored(scenario_.record(10), first_attempt + 2min, Rule::d1);
    expect_in_order(rig, 1);
  }

  // A producer goes on changing an order that does not exist.
  void short_run() {
    scenario_.round_trip = pick({2ms, 50ms});
    const int status = pick({400, 404, 409, 500});
    const Sequence length = pick({2U, 5U, 12U});
    add_requests(length + 3, 1s, 0s);
    ScriptRig rig = start();
    rig.respond = [&](const Record& record, Nanoseconds) {
      return record.sequence > 1 && record.sequence <= length + 1 ? answer(status) : accepted();
    };
    rig.run_until(5min);
    rig.expect_stored(scenario_.records.back(), 2min, Rule::d1);
    expect_in_order(rig, length);
  }

  // A conflict ends after some time, also if an outage has preceded or interrupted it.
  void conflict_ends() {
    const Nanoseconds down_at = pick({0s, 20s}), up_at = down_at + pick({0min, 5min});
    const Nanoseconds lasts = up_at > down_at ? 30s : pick({3s, 38s});
    add_requests(10, 0s, 0s);
    ScriptRig rig = start();
    Nanoseconds ends = kNever;
    rig.respond = [&](const Record& record, Nanoseconds at) -> std::optional<Outcome> {
      if (at >= down_at && at < up_at) return std::nullopt;
      if (record.sequence == 3 && (at >= up_at || up_at == down_at)) ends = std::min(ends, at + lasts);
      return record.sequence == 3 && at < ends ? answer(409) : accepted();
    };
    rig.run_until(10min);
    expect_in_order(rig, 0);
  }

  // The server gives every request the same answer for a while. A repair between an answer and a later request would
  // lose the order, so it comes between two bursts, and the time at that risk is measured.
  void all_are_refused() {
    const int status = pick({401, 404, 500});
    const Nanoseconds ends = pick({1min, 10min});
    if (pick({false, false, true})) scenario_.round_trip = 5s;  // as after a timeout in the application
    add_requests(100, 0s, pick({0s, 5s}));
    ScriptRig rig = start();
    Nanoseconds previous = 0s, responded_at = 0s, at_risk = 0s;
    bool is_repaired = false;
    rig.respond = [&](const Record& record, Nanoseconds at) {
      is_repaired = is_repaired || (responded_at < at && at >= ends);
      responded_at = rig.now();
      if (is_repaired) return accepted();
      if (record.sequence > 1) at_risk += at - previous;
      previous = at;
      return answer(status);
    };
    rig.run_until(ends - 1s);
    rig.expect(rig.forwarder().status().window.code == std::string_view(answer(status).state), Rule::d7,
               "status does not name the server's answer");
    rig.run_until(ends + 30min);
    const Nanoseconds request = scenario_.round_trip + 1ms;
    rig.expect(at_risk <= std::min(ends / 200 + 13 * request, ends / 50 + request), Rule::d5,
               "the order was at risk for {:.1f} s", to_seconds(at_risk));
    expect_in_order(rig, 0);
  }

  // One producer's requests are never taken: all that it has queued, or every fifth request for ten minutes.
  void one_producer_fails() {
    scenario_.round_trip = pick({2ms, 50ms});
    const bool is_queued = pick({false, true});
    const int status = is_queued ? 401 : pick({401, 404, 409, 500});
    add_requests(300, 1s, is_queued ? 0s : 2s);
    const auto fails = [&](Sequence sequence) { return is_queued ? sequence <= 200 : sequence % 5 == 2; };
    for (Record& record : scenario_.records) record.has_new_token = status == 401 && !fails(record.sequence);
    ScriptRig rig = start();
    rig.respond = [&](const Record& record, Nanoseconds) {
      return fails(record.sequence) ? answer(status) : accepted();
    };
    rig.run_until(15min);
    for (const Record& record : scenario_.records) {
      if (!fails(record.sequence)) rig.expect_stored(record, record.at + 2min, Rule::d1);
    }
    expect_in_order(rig, is_queued ? 200U : 60U);
  }

  // An OTLP receiver takes metrics, but refuses all logs until they are enabled. The metrics prove nothing about them.
  void logs_are_not_enabled() {
    scenario_.is_relay = false;
    const int status = pick({404, 500});
    add_requests(200, 0s, 3s);
    for (Record& record : scenario_.records) record.subject = record.sequence % 4 == 0 ? kOtlpLogs : kOtlpMetrics;
    ScriptRig rig = start();
    rig.respond = [&](const Record& record, Nanoseconds) {
      return record.subject == kOtlpLogs ? answer(status) : accepted();
    };
    rig.run_until(30min);
    for (const Record& record : scenario_.records) {
      if (record.subject == kOtlpMetrics) rig.expect_stored(record, record.at + 1min, Rule::d1);
    }
    rig.expect(rig.forwarder().status().window.fates.rejected == 0, Rule::d1, "logs were quarantined without proof");
  }

 private:
  template <typename Value>
  Value pick(std::initializer_list<Value> values) {
    return values.begin()[random_() % values.size()];
  }
  Outcome answer(int status) const {
    Outcome outcome = http_answer(status);
    if (!is_behind_gateway_ || outcome.kind == OutcomeKind::rejected) return outcome;
    outcome = at_hub_target(std::move(outcome), "api");
    outcome.response = {};
    outcome.relayed = true;
    return outcome;
  }
  // Most go to one path, and each third to a path of its own.
  void add_requests(Sequence count, Nanoseconds from, Nanoseconds every) {
    for (Sequence one = 0; one < count; ++one) {
      const Nanoseconds at = from + static_cast<int>(one) * every;
      const std::size_t path = one % 3 == 0 ? 100 + one : 0;
      scenario_.records.push_back({one + 1, at, scenario_.is_relay ? path : kOtlpMetrics, Priority{4}, 300, 0s, site_});
    }
  }
  ScriptRig start() {
    journal_.note(0s, "", "relay of {} requests, round trip {} ms", scenario_.records.size(),
                  scenario_.round_trip / 1ms);
    // At a hub, the device's keep_order is enough.
    return {scenario_, journal_, {.keep_order = scenario_.targets.front().ordered_site == 0}};
  }
  // Each request has arrived in order, apart from those in the quarantine.
  void expect_in_order(ScriptRig& rig, std::uint64_t quarantined) const {
    Nanoseconds latest = 0s;
    std::uint64_t missing = 0;
    for (const Record& record : scenario_.records) {
      const Nanoseconds at = rig.stored_at(record);
      missing += at == kNever ? 1U : 0U;
      if (at != kNever)
        rig.expect(std::exchange(latest, at) <= at, Rule::d5, "#{} has passed an earlier request", record.sequence);
    }
    const std::uint64_t rejected = rig.forwarder().status().window.fates.rejected;
    rig.expect(missing == quarantined && rejected == quarantined, Rule::d1,
               "{} requests are missing and {} quarantined, instead of {}", missing, rejected, quarantined);
  }

  std::mt19937_64 random_;
  Journal& journal_;
  Scenario scenario_;
  std::size_t site_ = 0;
  bool is_behind_gateway_ = false;
};

}  // namespace

void run_relay(std::uint64_t seed, Journal& journal) {
  for (const auto script :
       {&RelayScript::outage, &RelayScript::final_answer, &RelayScript::short_run, &RelayScript::conflict_ends,
        &RelayScript::all_are_refused, &RelayScript::one_producer_fails, &RelayScript::logs_are_not_enabled}) {
    if (journal.violations.empty()) std::invoke(script, RelayScript(seed, journal));
  }
}

}  // namespace holdfast::sim
