#include "tests/delivery_sim/script_rig.h"

#include <algorithm>
#include <map>

#include "forwarder/clients/http/last_record_gate.h"

namespace holdfast::sim {

ScriptRig::ScriptRig(const Scenario& scenario, Journal& journal, const WindowOptions& window, std::size_t max_records)
    : scenario_(scenario),
      journal_(journal),
      stored_at_(scenario.records.size() + 1, kNever),
      spool_(scenario,
             [this](std::size_t, const Settlement& one) {
               expect(one.fate == Fate::rejected || stored_at_.at(one.sequence) != kNever, Rule::d1,
                      "#{} was settled, but the upstream does not have it", one.sequence);
             }),
      limit_(spool_.spool(), SpoolModel::number_of(0), window.drain, max_records) {
  ForwarderOptions options{SpoolModel::number_of(0), "one", window};
  if (max_records > 0) options.window.limit = &limit_;
  options.adapt_to_link = true;
  if (scenario.is_relay) options.is_relayed_request = [](const Envelope&) { return true; };
  if (scenario.is_paced) options.count_pending = [this] { return std::uint64_t{spool_.waiting(0).records}; };
  options.on_read = [this](const DueRecord&) { ++reads; };
  options.expire_after = [this](const DueRecord& due) { return scenario_.record(due.sequence).expire_after; };
  options.screen = [this](const DueRecord& due) {
    return screen ? screen(scenario_.record(due.sequence)) : std::nullopt;
  };
  Target& target = *this;
  const Clock& clock = *this;
  forwarder_ = std::make_unique<Forwarder>(spool_.spool(), target, clock, std::move(options), scenario.seed);
}

Nanoseconds ScriptRig::next_arrival() const {
  return spool_.next_sequence() > scenario_.records.size() ? kNever : scenario_.record(spool_.next_sequence()).at;
}

void ScriptRig::pass_until(Nanoseconds time) {
  while (next_arrival() <= time) {
    now_ = next_arrival();
    spool_.add(scenario_.record(spool_.next_sequence()), wall());
  }
  now_ = std::max(now_, time);
}

void ScriptRig::run_until(Nanoseconds end) {
  constexpr int kMostAtOnce = 5000;  // steps without time passing
  pass_until(now_);
  for (int at_once = 0; now_ < end && journal_.violations.empty(); ++steps) {
    const Nanoseconds began = now_;
    const Sequence known = spool_.next_sequence();
    const Result<Nanoseconds> sleep = forwarder_->step();
    CHECK(sleep.ok());
    const bool is_paced = scenario_.is_paced && *sleep < 1s;
    expect(*sleep == 0s || is_paced || live_payloads(0).records == 0, Rule::d8,
           "payloads stay in memory while it waits");
    if (known == spool_.next_sequence())
      pass_until(std::min({now_ + *sleep, end, forwarder_->wants_records() ? next_arrival() : kNever}));
    at_once = now_ == began ? at_once + 1 : 0;
    expect(at_once < kMostAtOnce, Rule::d1, "the forwarder steps without end");
  }
}

// One connection, on which requests are pipelined.
Result<void> ScriptRig::deliver(std::span<const Delivery> window, const Report& report) {
  Call& call = calls.emplace_back(Call{now_});
  std::vector<Nanoseconds> sent_at;
  Nanoseconds link_free_at = now_;
  LastRecordGate last_records(caller());
  for (std::size_t place = 0; place < window.size(); ++place) {
    call.records = window.size();
    for (std::size_t added = sent_at.size(); scenario_.targets.front().parallel && added < window.size(); ++added)
      last_records.add(added, *window[added].record, now_);
    sent_at.resize(window.size(), now_);
    if (const std::optional<Outcome> returned = last_records.returned(place)) {
      last_records.remove(place);
      note_unsent(place);
      report(place, *returned);
      window = grown(window);
      continue;
    }
    const Record& record = scenario_.record(window[place].record->sequence);
    expect(has_payload(*window[place].record), Rule::d1, "#{} was sent without its payload", record.sequence);
    link_free_at =
        std::max(link_free_at, sent_at[place]) + from_seconds(static_cast<double>(record.bytes) / scenario_.speed);
    pass_until(link_free_at + scenario_.round_trip);
    ++attempts;
    const std::optional<Outcome> outcome = respond(record, sent_at[place]);
    journal_.note(now_, "", "#{} of subject {}, site {}, from {:.1f} s: {} {}", record.sequence, record.subject,
                  record.site, to_seconds(record.at), is_accepted(outcome) ? "accepted" : "failed",
                  outcome ? outcome->state : "with the connection");
    if (!outcome) return Error{ErrorKind::unavailable, "the connection was lost"};
    if (is_accepted(outcome)) {
      expect(stored_at(record) == kNever, Rule::d4, "#{} was sent after its confirmation", record.sequence);
      stored_at_.at(record.sequence) = now_;
      ++call.accepted;
    }
    last_records.remove(place, *outcome);
    report(place, *outcome);
    window = grown(window);
  }
  return {};
}

void ScriptRig::expect_stored(const Record& record, Nanoseconds by, Rule rule) {
  expect(stored_at(record) <= by || by > now_, rule, "#{} from {:.1f} s had not arrived at {:.1f} s", record.sequence,
         to_seconds(record.at), to_seconds(by));
}

void ScriptRig::expect_order() {
  std::map<std::pair<std::size_t, std::size_t>, Nanoseconds> latest;
  for (const Record& record : scenario_.records) {
    if (stored_at(record) == kNever) continue;
    expect(std::exchange(latest[{record.site, record.subject}], stored_at(record)) <= stored_at(record), Rule::d5,
           "#{} has passed an earlier record of its subject", record.sequence);
  }
}

}  // namespace holdfast::sim
