// What the link and the upstream of one target have seen. It never asks the scheduler.
#pragma once

#include "forwarder/outcome.h"
#include "tests/delivery_sim/world.h"

namespace holdfast::sim {

inline constexpr double kKeptFromTransfers = 0.2;  // of the budget (D9)

struct RecordHistory {
  bool stored = false;  // upstream
  bool sent = false;    // it was given to a connection
  bool in_flight = false, is_being_refused = false, had_no_response = false;
  bool suspect = false;    // the scheduler has had a reason to blame it
  bool new_alarm = false;  // no other urgent record was pending in the minute before it arrived
  int rejections = 0;
  std::uint64_t accepted_before_rejection = 0;  // other records, at the first rejection
  bool rejection_proven = false;
  std::optional<std::uint64_t> accepted_at_failure;  // other records, at its last failure
  bool seems_bad = false;                            // it has failed again although others were accepted
  Nanoseconds offered_at{0}, asked_until{0};
  bool followed_failure = false;  // of its subject, at that time
  std::size_t in_cache = 0;       // bytes that have arrived in parts

  // Forgotten at a restart or a kick.
  struct Debt {
    int failures = 0;  // that D4 counts
    double wasted = 0;
    Nanoseconds failed_at{0}, asked_until{0};
    int exempt_in_period = -1;     // it has had the one further attempt of a record that exceeds the share
    bool share_was_spent = false;  // when its current attempt began
  } debt;
};

struct LaneHistory {
  Sequence last_stored = 0, newest = 0;
  Nanoseconds failed_at{-1s};
  bool is_held = false;  // by the upstream, since a record was last accepted
  std::set<Sequence> pending;
  int suspects = 0;                // among the pending
  int failures = 0;                // of different records, since one was accepted
  Nanoseconds last_troubled{-1s};  // it had a suspect or a failure until then

  bool is_suspect() const { return failures > 1; }
  bool was_troubled_since(Nanoseconds time) const { return suspects + failures > 0 || last_troubled >= time; }
};

// The oldest pending record of each kind, or null. It looks only at the first records of each subject.
struct Survey {
  // The link is usable for these, and the upstream has nothing against them in particular.
  const Record* blameless = nullptr;
  const Record* blameless_small = nullptr;
  const Record* blameless_urgent = nullptr;
  const Record* suspect = nullptr;  // itself, or through its subject
  // No configured reason keeps these waiting.
  const Record* unexcused = nullptr;
  const Record* unexcused_suspect = nullptr;
  int bad = 0;  // records and lanes that the upstream fails at present
};

struct History {
  History(World& shared, std::size_t target);

  RecordHistory& of(const Record& record) { return records.at(record.sequence); }
  LaneHistory& lane_of(const Record& record) { return lanes.at(record.subject); }
  bool is_pending(const Record& record) { return lane_of(record).pending.contains(record.sequence); }

  void add(const Record& record);
  void remove(const Record& record);
  void note_accepted(const Record& record);
  void note_failure(const Transfer& transfer, const std::optional<Outcome>& outcome);
  void note_total_failure();
  void note_part(const Transfer& part);
  void forget_debts();

  // What the uplink expects a record to cost, or its true cost if that is more.
  double cost(const Record& record) const;
  // These two err towards false.
  bool fits_budget(const Record& record) const;
  bool is_usable_for(const Record& record) const;
  Survey survey();

  World& world;
  const std::size_t index;
  const TargetSetup& setup;
  std::shared_ptr<TargetLink> uplink;  // null if there is none
  std::vector<RecordHistory> records;
  std::array<LaneHistory, kSubjects.size()> lanes;
  bool running = false, held = false;
  std::uint64_t accepted = 0;
  std::set<std::size_t> just_failed;  // the subjects that have failed since a record was last offered
  // Since a record was last accepted:
  bool failing = false;
  bool failing_totally = false;  // through the link or the whole target
  bool unanswered = false;       // the last failure said nothing about a record
  bool failure_reached_target = false;
  Nanoseconds failed_at{-1s}, asked_until{-1s};
  Nanoseconds started_at{0};
  Nanoseconds urgent_pending_at{-1h};
  // Of the current or last call of deliver():
  std::size_t first_batch = 0, call_size = 0;
  const Record* failed_alone = nullptr;  // it has failed, and no other record has joined the call yet
  double sole_response = 0;              // the bytes of the response to that record
  bool call_is_test = false;

 private:
  bool is_excused(const Record& record) const;
};

}  // namespace holdfast::sim
