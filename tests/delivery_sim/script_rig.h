// One forwarder on a free link, with an upstream that a script controls. See scripts.h.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "forwarder/delivery/backlog/record_limit.h"
#include "forwarder/delivery/forwarder.h"
#include "tests/delivery_sim/journal.h"
#include "tests/delivery_sim/spool_model.h"

namespace holdfast::sim {

class ScriptRig : private Target, private Clock {
 public:
  struct Call {
    Nanoseconds at{0};
    std::size_t records = 0, accepted = 0;
  };

  // The scenario has the records and the link. Both arguments outlive it.
  ScriptRig(const Scenario& scenario, Journal& journal, const WindowOptions& window, std::size_t max_records = 0);

  Nanoseconds now() const { return now_; }
  void run_until(Nanoseconds end);
  Forwarder& forwarder() { return *forwarder_; }
  bool is_at_limit() { return *limit_.is_reached(); }
  void remove(const Record& record) { spool_.expire(record); }
  // kNever if the upstream has not accepted it.
  Nanoseconds stored_at(const Record& record) const { return stored_at_.at(record.sequence); }
  template <typename... Values>
  void expect(bool holds, Rule rule, std::string_view format, const Values&... values) {
    if (!holds) journal_.fail(rule, now_, "", format, values...);
  }
  void expect_stored(const Record& record, Nanoseconds by, Rule rule);
  // Within each subject of each site.
  void expect_order();

  // Gets the record, and the time at which it was sent. Without an outcome, the connection is lost.
  std::function<std::optional<Outcome>(const Record&, Nanoseconds)> respond;
  // May be empty. An outcome keeps the record from the upstream (D13).
  std::function<std::optional<Outcome>(const Record&)> screen;
  std::vector<Call> calls;
  std::size_t steps = 0, reads = 0, attempts = 0;

 private:
  Nanoseconds monotonic() const override { return now_ + 100s; }
  WallTime wall() const override { return {kWallAtStart + now_, true}; }
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Nanoseconds next_arrival() const;
  void pass_until(Nanoseconds time);

  const Scenario& scenario_;
  Journal& journal_;
  Nanoseconds now_{0};
  std::vector<Nanoseconds> stored_at_;
  SpoolModel spool_;
  RecordLimit limit_;
  std::unique_ptr<Forwarder> forwarder_;
};

}  // namespace holdfast::sim
