// One call of deliver() whose window grows as a test decides, and what the target said during it.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "tests/forwarder/delivered.h"

namespace holdfast {

inline DueRecord ordinary_record(std::uint64_t number, std::string_view payload, std::string subject = "telemetry.a") {
  DueRecord record = made_record(number, payload, std::move(subject));
  record.priority = kNormalPriority;
  return record;
}

inline DueRecord urgent_record(std::uint64_t number) {
  DueRecord record = made_record(number, "alarm");
  record.priority = 2;
  return record;
}

class GrowingCall {
 public:
  GrowingCall() { window_.reserve(kMostRecords); }

  // Returns the record's place.
  std::size_t add(DueRecord record) {
    CHECK(window_.size() < kMostRecords);
    records_.push_back(std::move(record));
    window_.push_back({&records_.back(), wire_key(records_.back().key)});
    return window_.size() - 1;
  }
  void add_readings(std::size_t count) {
    for (; count > 0; --count) add(ordinary_record(1000 + size(), "reading"));
  }
  std::size_t size() const { return window_.size(); }

  // `on_grow` runs whenever the target asks for more. The target is interrupted after `limit`.
  Result<void> run(Target& target, const std::function<void()>& on_grow = [] {}) {
    began_ = std::chrono::steady_clock::now();
    target.let_grow([&] {
      on_grow();
      if (elapsed() > limit) target.interrupt();
      return std::span<const Delivery>(window_);
    });
    target.on_unsent([&](std::size_t place) {
      EXPECT_FALSE(outcomes.contains(place)) << "place " << place << " was noted as unsent after its report";
      EXPECT_TRUE(unsent.insert(place).second) << "place " << place << " was noted as unsent twice";
    });
    Result<void> result = target.deliver(window_, [&](std::size_t place, Outcome outcome) {
      EXPECT_FALSE(is_accepted(outcome) && unsent.contains(place)) << place;
      EXPECT_TRUE(outcomes.emplace(place, std::move(outcome)).second) << "place " << place << " was reported twice";
      order.push_back(place);
    });
    target.let_grow({});
    target.on_unsent({});
    return result;
  }

  Nanoseconds elapsed() const { return std::chrono::steady_clock::now() - began_; }
  bool accepted(std::size_t place) const { return outcomes.contains(place) && is_accepted(outcomes.at(place)); }
  std::size_t count(OutcomeKind kind) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(outcomes, [&](const auto& entry) { return entry.second.kind == kind; }));
  }

  Nanoseconds limit = std::chrono::seconds(20);
  std::map<std::size_t, Outcome> outcomes;  // by place
  std::vector<std::size_t> order;           // of the reports
  std::set<std::size_t> unsent;

 private:
  static constexpr std::size_t kMostRecords = 4096;  // the window never moves

  std::deque<DueRecord> records_;
  std::vector<Delivery> window_;
  std::chrono::steady_clock::time_point began_;
};

}  // namespace holdfast
