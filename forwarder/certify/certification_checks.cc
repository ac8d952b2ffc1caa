#include <fmt/format.h>

#include <algorithm>

#include "forwarder/certify/certification_checks.h"

namespace holdfast {
namespace {

constexpr std::size_t kAtOnce = 4;        // deliveries of one record
constexpr std::size_t kRoundsAtOnce = 3;  // each with a record of its own: a race is not lost at the first try
constexpr std::size_t kInOrder = 16;      // records of the window whose order is looked at
constexpr int kTriesInOrder = 3;          // of that window: one that was cut has no order
constexpr std::size_t kLookedAtOnce = 64;
constexpr std::size_t kFiller = 60'000;  // a large record that every upstream takes
// Characters of two, three and four bytes, and what JSON escapes.
constexpr const char* kText = "\xc3\xa4\xe2\x82\xac\xf0\x9f\x9a\x9a \\\" \\\\ \\n \\u0001 '%;--";

std::string also_recognised(std::size_t duplicates) {
  return duplicates == 0 ? "" : "; repeats were reported as duplicates";
}

// For a payload that is sent for the first time. An endpoint that expects another format is right to reject it.
Judgement judge_new_payload(const Trial& trial, const Carried& carried) {
  Judgement judged = judge_untaken(trial, carried);
  if (carried.broke_promise || carried.unfit || !(carried.rejected || carried.unexplained)) return judged;
  const char* hint = trial.options().payload
                         ? "; check that the endpoint accepts the content of the --payload file"
                         : "; if the endpoint does not accept the test JSON, give a sample with --payload";
  const std::string advice = trial.key_advice();
  return {Proof::unproven, judged.reason + hint + (advice.empty() ? "" : "; " + advice)};
}

Judgement check_content(Trial& trial) {
  if (trial.options().payload) return {Proof::not_applicable, "not tested with --payload"};
  const TrialBatch batch{trial.make_record("content", 0, kText), trial.make_record("content", kFiller)};
  const Carried carried = trial.carry(trial.make_target(), batch);
  if (!carried.all()) return judge_new_payload(trial, carried);
  return trial.judge(batch, "Unicode text, special characters and a 60 kB payload were stored unchanged");
}

// Looked at each time: one that a repeat takes away is there again after the next.
Judgement check_repeat(Trial& trial) {
  const TrialBatch batch = trial.make_records("repeat", 1);
  const auto target = trial.make_target();
  std::size_t duplicates = 0;
  Judgement judged;
  for (const auto& by : {target, target, trial.make_target()}) {
    const Carried carried = trial.carry(by, batch);
    if (!carried.all()) return judge_untaken(trial, carried);
    duplicates += carried.duplicates;
    judged = trial.judge(batch, "sent three times by two clients, stored once" + also_recognised(duplicates));
    if (judged.verdict == Proof::failed) return judged;
  }
  return judged;
}

// All begin before any is waited for. What is not taken then (it is being stored, says one that knows) is tried again.
Judgement check_concurrent(Trial& trial) {
  TrialBatch all;
  std::vector<std::shared_ptr<Target>> targets;
  for (std::size_t n = 0; n < kAtOnce; ++n) targets.push_back(trial.make_target());
  // So that what follows meets connections that are there already.
  for (const auto& target : targets) {
    const TrialBatch first = trial.make_records("concurrent", 1);
    const Carried carried = trial.carry(target, first);
    if (!carried.all()) return judge_untaken(trial, carried);
    all.push_back(first.front());
  }
  for (std::size_t round = 0; round < kRoundsAtOnce; ++round) {
    const TrialBatch batch = trial.make_records("concurrent", 1);
    all.push_back(batch.front());
    std::vector<std::unique_ptr<Delivering>> deliveries;
    for (const auto& target : targets) deliveries.push_back(std::make_unique<Delivering>(target, batch));
    const Moment deadline = trial.give_up(batch);
    for (std::size_t n = 0; n < deliveries.size(); ++n) {
      const Attempt attempt = trial.finish(*deliveries[n], deadline);
      if (!attempt.returned) return judge_late();
      if (attempt.broke_promise) return judge_misreported();
      if (attempt.rejected(0))
        return {Proof::failed, "the endpoint rejected a record that several clients sent concurrently"};
      if (attempt.accepted(0)) continue;
      const Carried carried = trial.carry(targets[n], batch);
      if (!carried.all()) return judge_untaken(trial, carried);
    }
  }
  return trial.judge(all, fmt::format("each record was sent {} times concurrently and stored once", kAtOnce));
}

Judgement check_batch(Trial& trial) {
  const auto target = trial.make_target();
  const TrialBatch earlier = trial.make_records("batch", 1);
  const Carried first = trial.carry(target, earlier);
  if (!first.all()) return judge_untaken(trial, first);
  TrialBatch batch = trial.make_records("batch", 4);
  batch.insert(batch.begin() + 2, earlier.front());
  const Carried carried = trial.carry(target, batch);
  if (!carried.all()) return judge_untaken(trial, carried);
  return trial.judge(batch, "five records, including a repeat, were sent together and each stored once");
}

Judgement check_order(Trial& trial) {
  if (!trial.about().keeps_order) return {Proof::not_applicable, "this target does not guarantee order"};
  const auto target = trial.make_target();
  for (int tries = 0; tries < kTriesInOrder && !trial.over(); ++tries) {
    const TrialBatch batch = trial.make_records("order", kInOrder);
    const Attempt attempt = trial.deliver(target, batch);
    if (!attempt.returned) return judge_late();
    if (attempt.count_accepted() < batch.size()) continue;
    const Judgement stored = trial.judge(batch, "");
    if (!trial.sees()) return {Proof::conditional, "order not verified: stored records cannot be read back"};
    if (stored.verdict != Proof::passed) return stored;
    const auto held = trial.look(batch);
    if (!held.ok()) return {Proof::unproven, "read-back failed: " + held.error().text};
    const bool told = std::all_of(held->begin(), held->end(), [](const Held& one) { return one.position.has_value(); });
    if (!told) return {Proof::conditional, "order not verified: the endpoint does not report positions"};
    if (!std::ranges::is_sorted(*held, {}, &Held::position)) return {Proof::failed, "records were stored out of order"};
    return {Proof::passed, fmt::format("{} records were stored in the order sent", kInOrder)};
  }
  return {Proof::unproven, "no batch was accepted in a single attempt"};
}

// Still JSON, and still this run's.
TrialRecord with_other_content(const DueRecord& record) {
  constexpr std::string_view kMore = R"(,"other":true})";
  auto other = std::make_shared<DueRecord>(record);
  Bytes& payload = other->envelope.payload;
  payload.pop_back();
  payload.insert(payload.end(), kMore.begin(), kMore.end());
  other->bytes = payload.size();
  return other;
}

constexpr Check kChecks[] = {{"content", check_content},
                             {"repeat", check_repeat},
                             {"concurrent", check_concurrent},
                             {"batch", check_batch},
                             {"order", check_order}};

}  // namespace

std::span<const Check> stored_checks() {
  return kChecks;
}

// Late copies are found here: of a request that was on its way all the time, or that the upstream tried again itself.
Judgement check_in_the_end(Trial& trial) {
  const TrialBatch confirmed = trial.confirmed();
  const std::string passed = fmt::format("all {} confirmed records are stored exactly once", confirmed.size());
  Judgement result{Proof::passed, passed};
  for (std::size_t begun = 0; begun < confirmed.size(); begun += kLookedAtOnce) {
    const auto from = confirmed.begin() + static_cast<std::ptrdiff_t>(begun);
    const std::size_t count = std::min(kLookedAtOnce, confirmed.size() - begun);
    const Judgement judged = trial.judge({from, from + static_cast<std::ptrdiff_t>(count)}, passed);
    if (judged.verdict == Proof::failed || judged.verdict == Proof::unproven) return judged;
    if (judged.verdict != Proof::passed) result = judged;
  }
  const auto late = std::chrono::duration_cast<std::chrono::milliseconds>(trial.seen_late());
  if (late.count() == 0 || result.verdict != Proof::passed || trial.is_broker()) return result;
  return {Proof::conditional, fmt::format("a confirmed record became visible only {} ms later; safe if the endpoint "
                                          "stores records before it confirms them",
                                          late.count())};
}

// The read-back is believed once it has said that a record is not there which was never sent.
Judgement check_delivery(Trial& trial) {
  const TrialBatch batch = trial.make_records("delivery", 2);
  if (!trial.key_problem().empty()) return {Proof::unproven, trial.key_problem()};
  const TrialBatch sent{batch[0]};
  const TrialBatch unsent{batch[1]};
  if (trial.sees()) {
    const auto held = trial.look(batch);
    // Who may send need not be allowed to look.
    if (!held.ok()) trial.go_blind(held.error().text);
    if (held.ok() && (*held)[0].copies + (*held)[1].copies > 0)
      return {Proof::unproven, "read-back is unreliable: it found records that were never sent"};
  }
  const auto target = trial.make_target();
  const Carried carried = trial.carry(target, sent);
  trial.set_findings(target->retention().findings());
  if (!carried.all()) return judge_new_payload(trial, carried);
  const Judgement judged = trial.judge(sent, "the record was confirmed and stored unchanged");
  if (judged.verdict != Proof::passed) return judged;
  const auto held = trial.look(unsent);
  if (held.ok() && held->front().copies > 0)
    return {Proof::unproven, "read-back is unreliable: it confuses different records"};
  return judged;
}

// The first stays, or somebody is told: the forwarder by a refusal, the operator by what is said here.
Judgement check_other_content(Trial& trial) {
  if (trial.about().stores_other_content)
    return {Proof::not_applicable, "this format also stores a different record with the same key"};
  if (trial.options().payload) return {Proof::not_applicable, "not tested with --payload"};
  const TrialBatch first = trial.make_records("other_content", 1);
  const auto target = trial.make_target();
  const Carried carried = trial.carry(target, first);
  if (!carried.all()) return judge_untaken(trial, carried);
  const Carried other = trial.carry(target, {with_other_content(*first.front())});
  if (other.hung || other.broke_promise) return judge_untaken(trial, other);
  if (!other.all() && trial.over()) return judge_out_of_time();
  if (!other.all() && !other.rejected)
    return {Proof::conditional, "a different record with the same key would stay queued: " + other.why};
  if (trial.is_broker()) return {Proof::conditional, "a different record with the same key is passed on as well"};
  if (const auto held = trial.sees() ? trial.look(first) : std::vector<Held>(1); held.ok()) {
    if (held->front().copies > 1) return {Proof::conditional, "a different record with the same key is stored as well"};
    if (held->front().copies == 1 && !held->front().as_sent)
      return {Proof::conditional, "a different record with the same key replaces the first"};
  }
  return trial.judge(first, std::string("of two records with the same key, the first is kept and the second is ") +
                                (other.rejected ? "rejected" : "treated as a duplicate"));
}

Judgement check_same_effect(Trial& trial) {
  constexpr std::size_t kMostValuesTried = 8;
  const TrialBatch first = trial.make_records("same_effect", 1);
  const auto target = trial.make_target();
  const auto under_new_key = [&](DueRecord record) {
    record.key = trial.make_record("same_effect")->key;
    return TrialBatch{std::make_shared<const DueRecord>(std::move(record))};
  };
  for (const TrialBatch& batch : {first, under_new_key(*first.front())}) {
    const Carried carried = trial.carry(target, batch);
    if (!carried.all()) return judge_untaken(trial, carried);
  }
  const Judgement once = trial.judge(first, "");
  if (once.verdict != Proof::passed) return once;
  std::vector<DueRecord> others = trial.about().with_other_values(*first.front());
  if (others.empty())
    return {Proof::conditional, "no column is compared, so different operations must never share an effect key"};
  for (DueRecord& other : std::span(others).first(std::min(others.size(), kMostValuesTried))) {
    const Attempt attempt = trial.deliver(target, under_new_key(std::move(other)));
    if (!attempt.returned) return judge_late();
    if (attempt.accepted(0))
      return {Proof::failed, "a record with a known effect key and other values was confirmed, but not stored"};
    if (attempt.outcomes[0].value_or(accepted()).reason == Reason::exists_otherwise)
      return trial.judge(first, "two equal records had one effect, and one with other values was rejected");
  }
  return {Proof::conditional, "two equal records had one effect; no other value that the table accepts was found"};
}

}  // namespace holdfast
