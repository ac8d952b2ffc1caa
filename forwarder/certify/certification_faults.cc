#include <fmt/format.h>

#include "forwarder/certify/certification_checks.h"
#include "forwarder/certify/fault_proxy.h"

namespace holdfast {
namespace {

constexpr auto kResolveLimit = std::chrono::seconds(10);
constexpr auto kBeyondAnyDeadline = std::chrono::hours(24);  // a slow answer is held until the target has given up
constexpr std::size_t kMaxCutRecords = 160;                  // --remove must find all records of a run by number
constexpr int kPatientCuts = 4;                              // of the last answer, each with more time for the upstream
constexpr std::uint64_t kExtraAnswers = 2;  // an answer that arrives in pieces can be counted more than once
constexpr int kTriesAtPoint = 3;  // a delivery can fail before the point where it was to be cut

// A target that reaches its upstream through a proxy; or why there is none.
struct Led {
  std::unique_ptr<FaultProxy> proxy;
  Judgement without;

  std::shared_ptr<Target> make_target(const Trial& trial) const { return trial.make_target(proxy->address()); }
};

Led lead(const Trial& trial) {
  const CertifiedTarget& about = trial.about();
  if (about.local) return {nullptr, {Proof::not_applicable, "this target uses no network connection"}};
  if (about.upstream_address.empty())
    return {nullptr, {Proof::conditional, "not tested: this connection cannot use the fault proxy"}};
  auto proxy = FaultProxy::start(about.upstream_address, kResolveLimit);
  if (!proxy.ok()) return {nullptr, {Proof::unproven, "cannot start the fault proxy: " + proxy.error().text}};
  return {*std::move(proxy), {}};
}

// A delivery that was interrupted for it shows nothing.
Judgement stopped() {
  return {Proof::unproven, "the test was interrupted"};
}

// What one delivery may not say while nothing of its answer can have come; nothing: it said nothing of the kind.
std::optional<Judgement> judge_unanswered(const Attempt& attempt) {
  if (!attempt.returned)
    return Judgement{Proof::failed, attempt.usable ? "a delivery hung until it was interrupted"
                                                   : "a delivery hung and could not be interrupted"};
  if (attempt.broke_promise) return judge_misreported();
  if (attempt.count_accepted() > 0)
    return Judgement{Proof::failed, "a record was reported as delivered without a response"};
  if (attempt.rejected(0)) return Judgement{Proof::failed, "a network failure was reported as a rejection"};
  return std::nullopt;
}

struct FaultedDelivery {
  Delivering delivering;
  Moment deadline;
};

FaultedDelivery begin_under(Trial& trial, const Led& led, const std::shared_ptr<Target>& target, Fault fault,
                            const char* check) {
  led.proxy->set(fault);
  const TrialBatch batch = trial.make_records(check, 1);
  return {Delivering(target, batch), trial.give_up(batch)};
}

// Under a fault that lets no answer through: nothing is confirmed. Without it: the same records are taken, once.
Judgement withstand(Trial& trial, const Led& led, const std::shared_ptr<Target>& target, FaultedDelivery begun,
                    const std::string& passed) {
  const TrialBatch& batch = begun.delivering.batch();
  const Attempt attempt = trial.finish(begun.delivering, begun.deadline);
  led.proxy->set({});
  if (trial.options().stop.stop_requested()) return stopped();
  if (led.proxy->counts().accepted == 0)
    return {Proof::conditional, "not tested: the target's connections bypass the fault proxy"};
  if (auto bad = judge_unanswered(attempt)) return *std::move(bad);
  const Carried carried = trial.carry(target, batch);
  if (!carried.all()) return judge_untaken(trial, carried);
  return trial.judge(batch, passed);
}

// --- A connection that is cut

// What has been seen of the points at which a delivery was cut.
struct Cuts {
  TrialBatch batch;
  std::uint64_t points = 0;
  std::uint64_t stored = 0;  // the upstream had the record then, though nobody was told
  bool was_cut = false;      // the latest delivery
  bool confirmed = false;    // likewise
};

// Delivers a new record with a new target, cuts before the given answer, and sends the record again. With `extra` time
// the connection stays open that much longer, and the record is waited for before it is sent again.
std::optional<Judgement> cut_at(Trial& trial, const Led& led, Cuts& cuts, std::uint64_t answer,
                                Nanoseconds extra = {}) {
  if (trial.over()) return judge_out_of_time();
  if (cuts.batch.size() == kMaxCutRecords)
    return Judgement{Proof::unproven, "a delivery has too many responses to drop each in turn"};
  const auto target = led.make_target(trial);
  const TrialBatch batch = trial.make_records("lost_answer", 1);
  cuts.batch.push_back(batch.front());
  const std::uint64_t before = led.proxy->counts().cut;
  led.proxy->set({FaultKind::cut, answer, extra});
  const Attempt attempt = trial.deliver(target, batch);
  const bool was_cut = led.proxy->counts().cut > before;
  led.proxy->set({});
  if (trial.options().stop.stop_requested()) return stopped();
  if (!attempt.returned && !was_cut) return judge_late();
  if (!attempt.returned) return Judgement{Proof::failed, "a delivery hung after a disconnect"};
  if (attempt.broke_promise) return judge_misreported();
  if (attempt.rejected(0)) return Judgement{Proof::failed, "a disconnect was reported as a rejection"};
  cuts.was_cut = was_cut;
  cuts.confirmed = attempt.accepted(0);
  const bool unanswered = was_cut && !cuts.confirmed;
  const Nanoseconds patience = extra > Nanoseconds(0) ? trial.options().patience : Nanoseconds(0);
  const bool seen = unanswered && trial.sees() && trial.appears(batch, patience);
  const Carried carried = trial.carry(target, batch);
  if (!carried.all()) return judge_untaken(trial, carried);
  // A duplicate shows that the first attempt was stored, even if that finished only after the read.
  if (seen || (unanswered && carried.duplicates > 0)) ++cuts.stored;
  return std::nullopt;
}

std::optional<Judgement> cut_each_answer(Trial& trial, const Led& led, Cuts& cuts) {
  for (int failures = 0; failures < kTriesAtPoint;) {
    if (auto bad = cut_at(trial, led, cuts, cuts.points + 1)) return bad;
    if (!cuts.was_cut && cuts.confirmed) return std::nullopt;
    cuts.points += cuts.was_cut ? 1 : 0;
    failures = cuts.was_cut ? 0 : failures + 1;
  }
  return Judgement{Proof::unproven, "delivery failed repeatedly without an injected fault"};
}

// Counting upwards can miss the moment between storing and confirming: the upstream may still be committing, and the
// number of answers varies. Counting downwards, the first cut that prevents the confirmation is at that moment.
std::optional<Judgement> cut_last_answer(Trial& trial, const Led& led, Cuts& cuts) {
  for (int round = 1; round <= kPatientCuts && cuts.stored == 0; ++round) {
    const Nanoseconds extra = trial.options().patience * round / kPatientCuts;
    for (std::uint64_t answer = cuts.points + kExtraAnswers; answer > 0; --answer) {
      if (auto bad = cut_at(trial, led, cuts, answer, extra)) return bad;
      if (cuts.was_cut && !cuts.confirmed) break;
    }
  }
  return std::nullopt;
}

Judgement check_lost_answer(Trial& trial) {
  const Led led = lead(trial);
  if (!led.proxy) return led.without;
  Cuts cuts;
  if (auto bad = cut_each_answer(trial, led, cuts)) return *std::move(bad);
  if (cuts.points == 0) return {Proof::conditional, "not tested: the fault proxy saw no response to drop"};
  if (cuts.stored == 0 && trial.judge(cuts.batch, "").verdict == Proof::passed) {
    if (auto bad = cut_last_answer(trial, led, cuts)) return *std::move(bad);
  }
  const Judgement judged = trial.judge(
      cuts.batch,
      fmt::format(
          "dropped each of {} responses and retried: one copy of each record; {} stored before the response was lost",
          cuts.points, cuts.stored));
  if (judged.verdict == Proof::passed && cuts.stored == 0)
    return {Proof::conditional,
            fmt::format("dropped each of {} responses, but never after the record was stored", cuts.points)};
  return judged;
}

// --- Waits

Judgement try_slow_answer(Trial& trial) {
  Led led = lead(trial);
  if (!led.proxy) return led.without;
  const auto target = led.make_target(trial);
  const Carried warm = trial.carry(target, trial.make_records("slow_answer", 1));
  if (!warm.all()) return judge_untaken(trial, warm);
  const Fault slow{FaultKind::delay, 1, kBeyondAnyDeadline};
  return withstand(trial, led, target, begin_under(trial, led, target, slow, "slow_answer"),
                   "a late response confirmed nothing; the retry left one copy");
}

// Also tests silence, through a proxy of its own, so that the two timeouts pass at the same time.
Judgement check_slow_answer(Trial& trial) {
  const Led led = lead(trial);
  if (!led.proxy) {
    trial.set_silence(led.without);
    return led.without;
  }
  const auto target = led.make_target(trial);
  FaultedDelivery unanswered = begin_under(trial, led, target, {FaultKind::silence, 1, {}}, "silence");
  Judgement slow = try_slow_answer(trial);
  trial.set_silence(withstand(trial, led, target, std::move(unanswered),
                              "delivery to a silent server timed out; the retry left one copy"));
  return slow;
}

Judgement check_silence(Trial& trial) {
  return trial.silence();
}

Judgement check_unreachable(Trial& trial) {
  Led led = lead(trial);
  if (!led.proxy) return led.without;
  const auto target = led.make_target(trial);
  return withstand(trial, led, target, begin_under(trial, led, target, {FaultKind::refuse, 1, {}}, "unreachable"),
                   "a failed connection neither confirmed nor rejected the record; the retry left one copy");
}

constexpr Check kChecks[] = {{"lost_answer", check_lost_answer},
                             {"unreachable", check_unreachable},
                             {"slow_answer", check_slow_answer},
                             {"silence", check_silence}};

}  // namespace

std::span<const Check> fault_checks() {
  return kChecks;
}

}  // namespace holdfast
