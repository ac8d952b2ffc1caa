// Gives records their times for a stick (D10). Those that are not loaded in the end can still be corrected later.
#pragma once

#include <map>

#include "forwarder/delivery/clock/timekeeper.h"

namespace holdfast {

class StickTimes {
 public:
  // `times` may be null, and outlives it.
  StickTimes(Timekeeper* times, TargetNumber target) : times_(times), target_(target) {}
  ~StickTimes() {
    if (times_ == nullptr) return;
    for (const auto& [sequence, record] : not_loaded_)
      times_->conclude(target_, record, Timekeeper::Attempt::not_stored);
    times_->release(target_, Timekeeper::Occasion::stall);
  }
  StickTimes(const StickTimes&) = delete;
  StickTimes& operator=(const StickTimes&) = delete;

  Result<void> stamp(DueRecord& record) {
    if (times_ == nullptr) return {};
    if (not_loaded_.empty()) HOLDFAST_TRY(times_->observe());
    HOLDFAST_TRY(times_->stamp(target_, record));
    not_loaded_[record.sequence] = {record.sequence, {}, record.priority, {}, {}, record.accepted_wall_ns};
    return {};
  }
  void note_loaded(Sequence sequence) {
    if (const auto loaded = not_loaded_.extract(sequence))
      times_->conclude(target_, loaded.mapped(), Timekeeper::Attempt::delivered);
  }

 private:
  Timekeeper* const times_;
  const TargetNumber target_;
  std::map<Sequence, DueRecord> not_loaded_;  // without their content
};

}  // namespace holdfast
