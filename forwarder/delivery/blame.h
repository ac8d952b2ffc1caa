// Charges each failure to the target, a lane or a record (D3), and keeps the target's state. It holds and releases the
// backlog's lanes and parks its records, but does no I/O. Times are monotonic.
//
//   working  new records go at once, and failed ones after their own wait
//   doubted  several records have failed and none was accepted since: failed records go one at a time, as tests
//   failing  new records of several lanes have failed too: nothing goes but tests
//   down     no connection, or a refusal that cannot depend on the record: a probe comes before each test
//
// One accepted record makes it working again. The backlog and the link outlive it.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <set>
#include <string>

#include "forwarder/delivery/backlog/backlog.h"
#include "forwarder/delivery/backlog/subject_hold.h"
#include "forwarder/delivery/blame_table.h"
#include "forwarder/delivery/failing_sites.h"
#include "forwarder/delivery/object_limit.h"
#include "forwarder/delivery/search_delay.h"
#include "forwarder/delivery/state/forwarder_status.h"
#include "forwarder/outcome.h"

namespace holdfast {

// One record on its way to the target.
struct SendAttempt {
  TrackedRecord* pending = nullptr;
  bool tests_target = false;
  bool tests_lane = false;
  std::int64_t cost = 0;         // on the link
  bool refuses_subject = false;  // by its outcome
  bool was_unsent = false;       // certainly, until this attempt
  Nanoseconds began{0};
};

class Blame {
 public:
  Blame(Backlog& backlog, const LinkGate& link, std::uint64_t seed)
      : backlog_(backlog),
        link_(link),
        random_(seed),
        phase_(static_cast<Nanoseconds::rep>(std::mt19937_64(seed)() >> 16)),
        objects_(backlog.window().object_records) {}

  std::uint64_t accepted() const { return accepted_; }
  // accepted() as of the last record that has certainly reached the target at which this one fails.
  std::uint64_t accepted_beside(const TrackedRecord& pending) const;
  const FailingSites& sites() const { return sites_; }
  // Whether a few sites, but not the record's, would explain every failure. Urgent records are suspected only once
  // two of them have failed.
  bool suspects_other_sites(const DueRecord& record) const {
    return streak_.was_reached && !streak_.sites.empty() && streak_.sites.size() <= kFewSites &&
           (!streak_.sites.contains(relayed_site(record)) || (is_urgent(record) && streak_.urgent_failed < 2));
  }
  // Whether one site is blamed for what may be an outage.
  bool blames_one_site() const {
    return streak_.lost_patience && streak_.several_new_lanes && !streak_.new_sites.empty();
  }
  ObjectLimit& objects() { return objects_; }
  BackoffOptions backoff() const;
  bool is_down() const { return streak_.is_down; }
  bool holds_new_records() const { return streak_.is_down || streak_.is_failing; }
  // Down, and the last attempt did not even reach it.
  bool is_unreachable() const { return streak_.is_down && !streak_.was_reached; }
  // Whether a record has been charged since the last one was accepted, so that tests should vary.
  bool suspects_records() const { return streak_.first_failed != 0; }
  // Whether that one record would explain everything.
  bool suspects_one_record() const { return streak_.was_reached && !streak_.several_failed; }
  // With keep_order: whether a subject moves on through a run of rejected records without a backoff (D5).
  bool passes_rejected() const;
  // The record whose failure is the last thing that has happened: no attempt, probe or sleep has followed it.
  const std::optional<Mark>& just_failed() const { return just_failed_; }
  void note_sleep() { just_failed_.reset(); }
  bool is_in_test() const { return tests_ > 0; }
  // What delays the next test; inactive while the target is working.
  const Pause& pause() const { return holds_new_records() ? streak_.outage : streak_.retries; }
  // On a budget, a test also waits for what it may waste (D4).
  Nanoseconds paid_at(std::size_t record_bytes) const;
  StandingKind standing() const;
  const char* code() const { return streak_.code; }
  std::uint32_t failed_batches() const { return streak_.failed_batches; }
  // Of untried or blocking records, since the last kick or successful test.
  std::uint32_t failed_tests() const { return failed_tests_; }

  // Call before records are read. Only the first call counts.
  void note_start(Sequence next) { search_delay_.note_start(next); }

  // Each begin() is followed by one of the four methods below it, after Backlog::land().
  SendAttempt begin(TrackedRecord& pending, Nanoseconds now);
  void record_accepted(const SendAttempt& attempt);
  void record_quarantined(const SendAttempt& attempt);
  // `was_alone`: in its batch. Returns whether the record is charged with the attempt.
  bool record_failed(const SendAttempt& attempt, const Outcome& outcome, bool was_alone, Nanoseconds now);
  void record_unsent(const SendAttempt& attempt);

  // Before one of those, and at most once: a part of the record has arrived (D9).
  void record_progressed(SendAttempt& attempt);

  // A batch ended without an accepted record. `cost` is zero if no record left the device.
  void batch_failed(std::int64_t cost, Nanoseconds now);
  void target_down(const char* code, std::optional<Nanoseconds> asked, Nanoseconds now);
  void probe_failed(const char* code, Nanoseconds began, Nanoseconds now);
  // There is nothing left to test the target with, and no probe has failed.
  void forget_failures() {
    is_unconfirmed_ = is_unconfirmed_ || streak_.was_reached;
    streak_ = {};
  }
  // The operator's command ends every wait. A change of the link ends the backoffs.
  void skip_waits(bool by_operator);

 private:
  static constexpr std::uint32_t kLeastPatience = 2;
  static constexpr std::size_t kFewSites = 3;  // if more fail, the others wait for the target too

  struct Streak {  // since the last accepted record
    bool is_down = false, is_failing = false, was_reached = false;
    Pause outage, retries;
    const char* code = "";
    const char* final_code = nullptr;  // equals `code` after an answer that counts as a rejection (D12)
    Sequence first_failed = 0;
    LaneKey first_held_lane;
    bool several_failed = false;
    std::uint32_t new_failed = 0, lanes_named = 0;  // at first attempts
    LaneKey first_new_lane;
    std::set<std::string, std::less<>> sites, new_sites;  // at a hub; each has at most kFewSites + 1
    bool several_new_lanes = false, lost_patience = false;
    std::uint32_t failed_batches = 0, urgent_failed = 0;
    std::uint32_t rejected = 0, new_rejected = 0;  // records; and those that are not taken for repeats
    std::int64_t rejected_cost = 0;
    std::int64_t last_cost = 0;
    Nanoseconds last_at{0};
  };

  Lane* end_attempt(const SendAttempt& attempt);
  void end_streak();
  FailureKind kind_of(const SendAttempt& attempt, const Outcome& outcome) const;
  FailureEvidence gather_evidence(const SendAttempt& attempt, const Outcome& outcome, bool was_alone) const;
  void note_evidence(const DueRecord& record, const Outcome& outcome, const FailureCharge& decided);
  // Each applies a decision of its kind.
  void apply_refusal(const SendAttempt& attempt, const Outcome& outcome, const FailureCharge& decided, Nanoseconds now);
  void apply_held_subject(const SendAttempt& attempt, const Outcome& outcome, const FailureCharge& decided,
                          Nanoseconds now);
  void apply_partial_delivery(const SendAttempt& attempt, const Outcome& outcome, const FailureCharge& decided,
                              Nanoseconds now);
  void apply_target_failure(const SendAttempt& attempt, const Outcome& outcome, const FailureEvidence& seen,
                            const FailureCharge& decided, Nanoseconds now);
  TrackedRecord charge(const SendAttempt& attempt, const Outcome& outcome, bool is_strike, Nanoseconds now);
  void park_refused(TrackedRecord pending, const Outcome& outcome, Nanoseconds now);
  bool hold(const LaneKey& name, const Outcome& outcome, Nanoseconds now);
  void block_subject(TrackedRecord& pending, const Outcome& outcome, Nanoseconds sent_at, Nanoseconds now);
  // `first_sent_at` is set if this attempt has begun the run.
  void note_in_run(Lane& lane, const TrackedRecord& pending, const Outcome& outcome,
                   std::optional<Nanoseconds> first_sent_at, Nanoseconds now);
  void doubt(const SendAttempt& attempt, const LaneKey& held_lane, Nanoseconds now);
  void pass_over_site(const DueRecord& record, const Outcome& outcome, Nanoseconds now);
  void make_dormant(const DueRecord& record);
  std::uint32_t patience() const;
  void extend(Pause& pause, std::optional<Nanoseconds> asked, Nanoseconds now);

  Backlog& backlog_;
  const LinkGate& link_;
  std::mt19937_64 random_;
  const Nanoseconds phase_;  // see until_subject_test()
  ObjectLimit objects_;
  FailingSites sites_;
  DeliveredSubjects delivered_;
  LaneMap<std::uint64_t> accepted_by_subject_;  // for accepted_beside()
  SearchDelay search_delay_;
  Streak streak_;
  std::optional<Mark> just_failed_;
  std::uint64_t accepted_ = 0, accepted_at_failure_ = 0;
  Nanoseconds erratic_until_{0};  // it has lately accepted a record that it had refused among accepted ones
  bool awaits_recovery_ = false;  // a lane of partly delivered records began after the last accepted one
  bool is_unconfirmed_ = false;   // failures were forgotten, and no record has been accepted since
  std::uint32_t failed_tests_ = 0;
  std::uint32_t tests_ = 0;                  // in flight
  std::uint32_t patience_ = kLeastPatience;  // so many new records fail in a row before more than they are blamed
};

}  // namespace holdfast
