// Charges each failure to the target, a lane or a record (D3), and keeps the target's state. Pure; times are monotonic.
//
//   working  new records go at once, and failed ones after their own wait
//   doubted  several records have failed and none was accepted since: failed records go one at a time, as tests
//   failing  new records of several lanes have failed too: nothing goes but tests
//   down     no connection, or a refusal that cannot depend on the record: a probe comes before each test
//
// One accepted record makes it working again. The backlog and the link outlive it.
#pragma once

#include <cstdint>
#include <random>
#include <string>

#include "forwarder/delivery/backlog.h"
#include "forwarder/delivery/forwarder_status.h"
#include "forwarder/outcome.h"

namespace holdfast {

// One record on its way to the target.
struct SendAttempt {
  TrackedRecord* pending = nullptr;
  bool tests_target = false;
  bool tests_lane = false;
  std::int64_t cost = 0;  // on the link
};

class Blame {
 public:
  Blame(Backlog& backlog, const LinkGate& link, std::uint64_t seed) : backlog_(backlog), link_(link), random_(seed) {}

  std::uint64_t accepted() const { return accepted_; }
  bool is_down() const { return streak_.is_down; }
  bool holds_new_records() const { return streak_.is_down || streak_.is_failing; }
  // Down, and the last attempt did not even reach it.
  bool is_unreachable() const { return streak_.is_down && !streak_.was_reached; }
  // Whether a record has been charged since the last one was accepted, so that tests should vary.
  bool suspects_records() const { return streak_.first_failed != 0; }
  // Whether that one record would explain everything.
  bool suspects_one_record() const { return streak_.was_reached && !streak_.several_failed; }
  // With keep_order on a free link, a subject moves on through a short run of rejected records without waiting (D5). A
  // long one may mean that the target rejects everything for a while, and each record that is passed loses its place.
  bool passes_rejected() const {
    return backlog_.window().keep_order && !link_.is_metered() && !holds_new_records() &&
           streak_.rejections <= kQuickRejections && std::string_view(streak_.code) == kRejectedUnproven;
  }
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

  // Each begin() is followed by one of the six methods below it, after Backlog::land().
  SendAttempt begin(TrackedRecord& pending, Nanoseconds now);
  void record_accepted(const SendAttempt& attempt);
  void record_quarantined(const SendAttempt& attempt);
  void record_refused(const SendAttempt& attempt, const Outcome& outcome, Nanoseconds now);
  void record_partly_delivered(const SendAttempt& attempt, const Outcome& outcome, Nanoseconds now);
  // The connection or the whole target failed. Returns whether the record is charged with the attempt.
  bool record_unanswered(const SendAttempt& attempt, bool was_alone, const char* code, Nanoseconds now);
  void record_unsent(const SendAttempt& attempt);

  // Before one of those five, and at most once: a part of the record has arrived (D9).
  void record_progressed(SendAttempt& attempt);

  // A batch ended without an accepted record. `cost` is zero if no record left the device.
  void batch_failed(std::int64_t cost, Nanoseconds now);
  void target_down(const char* code, std::optional<Nanoseconds> asked, Nanoseconds now);
  void probe_failed(const char* code, Nanoseconds began, Nanoseconds now);
  // There is nothing left to test the target with, and no probe has failed.
  void forget_failures() { streak_ = {}; }
  // The operator's command ends every wait. A change of the link ends the backoffs.
  void skip_waits(bool by_operator);

 private:
  static constexpr std::uint32_t kLeastPatience = 2, kQuickRejections = 32;

  struct Streak {  // since the last accepted record
    bool is_down = false, is_failing = false, was_reached = false;
    Pause outage, retries;
    const char* code = "";
    Sequence first_failed = 0;
    std::string first_held_lane;
    bool several_failed = false;
    std::uint32_t new_failed = 0, lanes_named = 0;  // at first attempts
    std::string first_new_lane;
    bool several_new_lanes = false, lost_patience = false;
    std::uint32_t failed_batches = 0, rejections = 0;
    std::int64_t last_cost = 0;
    Nanoseconds last_at{0};
  };

  Lane* end_attempt(const SendAttempt& attempt);
  void end_streak();
  TrackedRecord charge(const SendAttempt& attempt, const Outcome& outcome, Nanoseconds now);
  void park_refused(TrackedRecord pending, const Outcome& outcome, Nanoseconds now);
  bool hold(const std::string& name, const Outcome& outcome, Nanoseconds now);
  void block_subject(TrackedRecord& pending, const Outcome& outcome, Nanoseconds now);
  void doubt(const SendAttempt& attempt, const std::string& held_lane, Nanoseconds now);
  std::uint32_t patience() const;
  bool loses_patience(const std::string& lane);
  void extend(Pause& pause, std::optional<Nanoseconds> asked, Nanoseconds now);

  Backlog& backlog_;
  const LinkGate& link_;
  std::mt19937_64 random_;
  Streak streak_;
  std::uint64_t accepted_ = 0, accepted_at_failure_ = 0;
  bool awaits_recovery_ = false;  // a lane of partly delivered records began after the last accepted one
  std::uint32_t failed_tests_ = 0;
  std::uint32_t tests_ = 0;                  // in flight
  std::uint32_t patience_ = kLeastPatience;  // so many new records fail in a row before more than they are blamed
};

}  // namespace holdfast
