// A lane that is on hold (D3). Its records stay in the spool, and only a few are kept to test it. Blame reports what
// the target has said about it, and Backlog which of its records have been read. Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "forwarder/delivery/backlog/lane_key.h"
#include "forwarder/delivery/backlog/rejected_run.h"
#include "forwarder/delivery/backlog/sequence_ranges.h"
#include "forwarder/delivery/state/tracked_record.h"
#include "forwarder/outcome.h"

namespace holdfast {

// The names and codes of the targets.
inline std::string hub_faults_key(const Outcome& outcome) {
  std::string key;
  for (const HubFault& fault : outcome.hub_faults) key.append(fault.target).append(" ").append(fault.code).append(" ");
  return key;
}

// What a lane of partly delivered records waits for, and how its subjects take turns in its tests (D3). Pure.
class PartialLane {
 public:
  explicit PartialLane(const Outcome& first) : awaited_(first.hub_faults), causes_seen_{hub_faults_key(first)} {}

  // Counts a member. Returns whether it is the first of its subject, and so should be kept for tests.
  bool add(const std::string& subject) {
    if (subjects_.size() >= kMostSubjects && !subjects_.contains(subject)) return false;
    return ++subjects_[subject].records == 1;
  }
  // Whether the test has reached a target that the lane waits for.
  bool shows_repair(const Outcome& test) const {
    return !test.hub_faults.empty() && std::ranges::any_of(awaited_, [&](const HubFault& fault) {
      return std::ranges::count(test.hub_faults, fault.target, &HubFault::target) == 0;
    });
  }
  // The lowest is tested next.
  std::uint64_t turn_of(const std::string& subject) const {
    const auto found = subjects_.find(subject);
    return found == subjects_.end() ? turn_of_others_ : found->second.turn;
  }

  // These two return whether the next test should follow without a backoff.
  bool note_failed_test(const std::string& subject, const Outcome& test, bool metered) {
    const auto found = subjects_.find(subject);
    (found == subjects_.end() ? turn_of_others_ : found->second.turn) = ++tests_;
    if (causes_seen_.size() < kMostCauses && causes_seen_.insert(hub_faults_key(test)).second) {
      tests_left_ = std::min(subjects_.size(), metered ? kTestsPerBackoff : kMostSubjects);
    } else if (tests_left_ == 0 && !metered) {
      const auto backlogs = std::ranges::count_if(subjects_, [](const auto& one) { return one.second.records > 1; });
      tests_left_ = std::min(static_cast<std::size_t>(backlogs), kTestsPerBackoff);
    }
    return tests_left_ > 0 && --tests_left_ > 0;
  }
  // All targets have accepted a record that is not a member.
  bool note_accepted(const std::string& subject) {
    const auto found = subjects_.find(subject);
    if (found == subjects_.end() || std::exchange(found->second.was_accepted, true)) return false;
    found->second.turn = 0;
    return true;
  }

 private:
  struct Subject {
    std::uint64_t records = 0, turn = 1;
    bool was_accepted = false;
  };
  // These bound the memory, and the bytes that tests cost.
  static constexpr std::size_t kMostSubjects = 64, kMostCauses = 8, kTestsPerBackoff = 8;

  std::vector<HubFault> awaited_;
  std::set<std::string> causes_seen_;
  std::map<std::string, Subject> subjects_;
  std::uint64_t tests_ = 1, turn_of_others_ = 1;
  std::size_t tests_left_ = 0;  // before the next backoff
};

// The first tests keep the order. Later ones mostly use the newest record, which is the least likely to share a fault.
inline bool prefers_newest(const Pause& pause) {
  constexpr std::uint32_t kTestsInOrder = 3, kInOrderEvery = 4;
  return pause.failures() >= kTestsInOrder && pause.failures() % kInOrderEvery != 0;
}

class Lane {
 public:
  static constexpr std::size_t kRanks = 3;

  explicit Lane(bool keeps_order = false) : keeps_order_(keeps_order) {}

  // The hold and its tests. `accepted` is the number of records that the target has accepted so far.
  Pause& pause() { return pause_; }
  const Pause& pause() const { return pause_; }
  Nanoseconds test_at() const {
    return pause_.end(oldest_ && (is_urgent(oldest_) || is_urgent(newest_)) ? Urgency::urgent : Urgency::ordinary);
  }
  // Of the last refusal of one of its records; may be null.
  const SharedCauses& causes() const { return causes_; }
  // Whether the target has named the lane, or it has failed again while other records were accepted.
  bool is_proven() const { return is_proven_; }
  bool in_test() const { return in_test_; }
  // Returns whether the hold is new, so that its pause must begin.
  bool hold(bool is_named, std::uint64_t accepted);
  void note_causes(SharedCauses causes) { causes_ = std::move(causes); }
  void begin_test() { in_test_ = true; }
  void end_test() { in_test_ = false; }
  // Call before the pause is extended. `refuses_subject`: by this outcome.
  void fail_test(const TrackedRecord& test, const Outcome& outcome, bool refuses_subject, std::uint64_t accepted,
                 Nanoseconds now);

  // With keep_order (D5).
  bool keeps_order() const { return keeps_order_; }
  bool is_blocked() const { return is_blocked_; }
  // May be null. While there is one, the lane stays held and awake.
  RejectedRun* run() const { return run_.get(); }
  // Its other records wait for this one, until unblock().
  void block(TrackedRecord& blocker);
  void unblock() { is_blocked_ = false; }
  // A record has failed. It blocks the lane if it may, and if no other does.
  void note_failure_in_order(TrackedRecord& failed, bool may_block, bool has_delivered, Nanoseconds now);
  void end_run() { run_.reset(); }
  // Whether the requests that it has skipped differ in TrackedRecord::credentials (D12).
  bool has_several_credentials() const { return has_several_credentials_; }
  void note_credentials(std::uint32_t credentials) {
    has_several_credentials_ = has_several_credentials_ || credentials_.value_or(credentials) != credentials;
    credentials_ = credentials;
  }

  // A subject that the target refuses as a whole.
  bool refuses_subject() const { return refuses_subject_; }
  // Set if only this record tests the lane. Such a lane can become dormant.
  const std::optional<Mark>& oldest() const { return oldest_; }
  // Whether a test has failed for another reason since the target last refused the subject.
  bool has_other_failures() const { return other_failures_ > 0; }
  bool has_delivered() const { return has_delivered_; }  // before the hold
  bool is_receiving() const { return is_receiving_; }    // since the last test
  // Lower ranks are tested first.
  std::size_t rank() const;
  // The target has refused it again, or for the first time. refuse_subject() follows.
  void restart_subject_tests(bool has_delivered);
  // Returns the record that was the oldest, if `refused` takes its place.
  std::optional<Mark> refuse_subject(Mark refused);
  // The search has found a successor for the oldest record, which was removed.
  void replace_oldest(Mark mark);
  void note_arrival() { is_receiving_ = true; }

  // Null unless it is a lane of partly delivered records.
  PartialLane* partial() const { return partial_.get(); }
  const SequenceRanges& partly_delivered() const { return partly_delivered_; }
  // Returns whether the record is the first of its subject, and so should be kept for tests.
  bool add_partly_delivered(const DueRecord& record, const Outcome& outcome);

  // The records that reading has passed over. Without any, first() and last() are zero.
  std::uint64_t skipped() const { return skipped_; }
  Sequence first() const { return first_; }
  Sequence last() const { return last_; }
  void skip(Mark mark);
  // Skips a record that was tracked, and so may be earlier than those that reading has passed over.
  void take_back(Mark mark, bool is_counted);
  // Reading must return to this record when the lane is released.
  void return_to(Sequence sequence) { first_ = first_ == 0 ? sequence : std::min(first_, sequence); }

  // The untried records that are parked for its tests: the next in order, and the newest.
  bool can_supply_next() const {
    return !has_next_ && !oldest_ && !is_blocked_ && first_ != 0 && search_from_ <= last_;
  }
  // Where the search for the next or the oldest record continues.
  Sequence search_from() const { return search_from_; }
  void search_at_least_from(Sequence sequence) { search_from_ = std::max(search_from_, sequence); }
  void continue_search_at(Sequence sequence) { search_from_ = sequence; }
  void take_next(TrackedRecord& next);
  // The record has been tried or removed.
  void release_test(const TrackedRecord& test);
  const std::optional<Mark>& newest() const { return newest_; }
  void choose_newest(std::optional<Mark> mark) { newest_ = mark; }
  // Of the skipped records. It errs upwards.
  std::uint32_t untried(Priority priority) const { return untried_.at(priority); }
  void count_untried(Priority priority) { ++untried_.at(priority); }
  // Keeps the last record, which is no test before it has a successor (D14). Returns the one that it kept before.
  std::unique_ptr<TrackedRecord> exchange_last(TrackedRecord last);

 private:
  void end_refusal_of_subject();

  bool keeps_order_;
  Pause pause_;
  SharedCauses causes_;
  std::uint64_t accepted_before_ = 0;  // when the hold began
  bool is_proven_ = false, in_test_ = false, is_blocked_ = false;
  std::unique_ptr<RejectedRun> run_;
  std::optional<std::uint32_t> credentials_;
  bool has_several_credentials_ = false;
  SequenceRanges partly_delivered_;
  std::unique_ptr<PartialLane> partial_;

  std::optional<Mark> oldest_;
  bool refuses_subject_ = false, has_delivered_ = false, is_receiving_ = false;
  std::uint32_t other_failures_ = 0;

  std::uint64_t skipped_ = 0;
  Sequence first_ = 0, last_ = 0;
  std::array<Sequence, kPriorities> counted_{};  // reading may pass a record several times

  bool has_next_ = false;
  Sequence search_from_ = 0;
  std::optional<Mark> newest_;
  std::array<std::uint32_t, kPriorities> untried_{};
  std::unique_ptr<TrackedRecord> last_record_;
};

using Lanes = LaneMap<Lane>;

// Those that follow it have that kind too, until one has no partial().
inline Lanes::iterator first_partial_lane(Lanes& lanes) {
  return lanes.lower_bound(LaneKeyView{LaneKind::partly_delivered});
}

// The first of the record's lanes that is on hold.
inline Lanes::iterator find_lane(Lanes& lanes, const DueRecord& record) {
  if (lanes.empty()) return lanes.end();
  auto found = first_partial_lane(lanes);
  for (; found != lanes.end() && found->first.kind == LaneKind::partly_delivered; ++found) {
    if (found->second.partly_delivered().contains(record.sequence)) return found;
  }
  found = find_subject(lanes, record);
  if (found != lanes.end() || lanes.begin()->first.kind == LaneKind::subject) return found;
  found = lanes.find(size_lane(record));
  return found != lanes.end() ? found : lanes.find(site_lane(record));
}

}  // namespace holdfast
