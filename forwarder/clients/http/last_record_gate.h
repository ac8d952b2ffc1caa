// For a target whose requests can overtake each other: keeps the newest record of each subject and priority in a call
// back until the earlier ones have their outcomes, unless they share its request (D14). If one of them fails, the
// newest is returned to the caller, which can then retry the earlier one first. Times are monotonic.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "forwarder/encoding/record_order.h"
#include "forwarder/returned_record.h"
#include "forwarder/target.h"

namespace holdfast {

class LastRecordGate {
 public:
  // An earlier request that hangs must not hold an alarm for longer (D2).
  static constexpr Nanoseconds kLongestUrgentWait = std::chrono::seconds(3);

  explicit LastRecordGate(Caller caller = {}) : may_return_(caller.retries_each_record) {}

  // Call it in the order of the places. Those that are left out neither wait nor are waited for.
  void add(std::size_t place, const DueRecord& record, Nanoseconds now) {
    if (!may_be_state(record.envelope)) return;
    const std::hash<std::string_view> hash;
    const std::size_t site = record.envelope.provenance ? hash(record.envelope.provenance->site) : 0;
    const std::size_t key = hash(record.envelope.subject) + ((site * kPriorities + record.priority) * 2 + 1);
    Subject& subject = subjects_[key];
    subject.key = key;
    by_place_.resize(place + 1);
    by_place_[place] = &subject;
    // A retry may follow it, and so may a whole backlog with fresh_share. It waits for neither.
    if (++subject.open > 1 && record.sequence < subject.newest) return;
    subject.newest = record.sequence;
    subject.last = place;
    subject.ahead = subject.open - 1;
    subject.failure = nullptr;
    subject.waits_until = is_urgent(record) ? now + kLongestUrgentWait : Nanoseconds::max();
  }

  // The record has its outcome.
  void remove(std::size_t place) {
    Subject* subject = place < by_place_.size() ? std::exchange(by_place_[place], nullptr) : nullptr;
    if (subject == nullptr) return;
    if (place < subject->last) --subject->ahead;
    if (--subject->open == 0) subjects_.erase(std::size_t{subject->key});
  }

  // Likewise. An alarm is not returned, nor is a record that may have waited for a timeout already.
  void remove(std::size_t place, const Outcome& outcome) {
    Subject* subject = place < by_place_.size() ? by_place_[place] : nullptr;
    const bool is_refusal = outcome.kind == OutcomeKind::retry && !outcome.partly_delivered &&
                            outcome.state != std::string_view("no_answer");
    if (is_refusal && subject != nullptr && place < subject->last && subject->failure == nullptr &&
        subject->waits_until == Nanoseconds::max() && may_return_) {
      subject->failure = outcome.state;
      has_new_failure_ = true;
    }
    remove(place);
  }

  // Whether returned() may have changed for a record since the last call.
  bool take_new_failure() { return std::exchange(has_new_failure_, false); }
  // What to report in place of sending the record, if an earlier one has failed.
  std::optional<Outcome> returned(std::size_t place) const {
    const Subject* subject = place < by_place_.size() ? by_place_[place] : nullptr;
    if (subject == nullptr || place != subject->last || subject->failure == nullptr) return std::nullopt;
    return returned_behind(subject->failure);
  }

  void begin_request() { ++request_; }
  // Call it for the records of a request, in their order. False if this one must stay out of it.
  bool join(std::size_t place, Nanoseconds now) {
    Subject* subject = place < by_place_.size() ? by_place_[place] : nullptr;
    if (subject == nullptr) return true;
    if (std::exchange(subject->request, request_) != request_) subject->joined = 0;
    return subject->joined++ >= subject->ahead || place != subject->last || now >= subject->waits_until;
  }

 private:
  struct Subject {
    std::size_t key = 0, open = 0;
    Sequence newest = 0;
    std::size_t last = 0, ahead = 0;      // the place of that record, and the open ones before it
    std::size_t request = 0, joined = 0;  // the latest request, and the subject's records in it
    Nanoseconds waits_until{0};
    const char* failure = nullptr;  // the code of a record that was before it
  };

  bool may_return_;
  std::unordered_map<std::size_t, Subject> subjects_;  // by a hash
  std::vector<Subject*> by_place_;
  std::size_t request_ = 0;
  bool has_new_failure_ = false;
};

}  // namespace holdfast
