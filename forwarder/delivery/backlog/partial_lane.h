// What a lane of partly delivered records waits for, and how its subjects take turns in its tests (D3). Pure.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "forwarder/outcome.h"

namespace holdfast {

// The names and codes of the targets.
inline std::string hub_faults_key(const Outcome& outcome) {
  std::string key;
  for (const HubFault& fault : outcome.hub_faults) key.append(fault.target).append(" ").append(fault.code).append(" ");
  return key;
}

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

}  // namespace holdfast
