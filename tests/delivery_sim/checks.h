// Checks the rules of forwarder/delivery/RULES.md for one target. send_checks.cc judges what is sent,
// wait_checks.cc how long records wait, and transfer_checks.cc the records that go in parts.
#pragma once

#include "forwarder/delivery/state/forwarder_status.h"
#include "tests/delivery_sim/history.h"

namespace holdfast::sim {

// Adds up the time for which a record has waited without an excuse.
class Stopwatch {
 public:
  Nanoseconds read(Nanoseconds now) const { return total_ + (now - since_) * percent_ / 100; }
  void reset(Nanoseconds now) {
    total_ = 0s;
    since_ = now;
  }
  // It starts again from zero once it no longer `applies`. A `percent` of 0 pauses it.
  void set(Nanoseconds now, bool applies, int percent) {
    total_ = applies ? read(now) : 0s;
    since_ = now;
    percent_ = applies ? percent : 0;
  }

 private:
  Nanoseconds total_{0}, since_{0};
  int percent_ = 0;
};

class Checks {
 public:
  // `alerts` returns the codes of the target's and the uplink's alerts.
  Checks(World& world, std::size_t index, std::function<std::string()> alerts);

  // From the device.
  void started(std::shared_ptr<TargetLink> uplink);
  void stopped();
  void set_held(bool held) { seen_.held = held; }
  void kicked();
  void hurried();
  void arrived(const Record& record);
  void expired(const Record& record);
  void settled(const Settlement& settlement);
  void step_begins();
  void step_ended(Nanoseconds sleep, const ForwarderStatus& status);

  // From the target. `batch` is the size of its window.
  void offered(const Transfer& transfer, std::size_t batch);
  void sent(const Transfer& transfer);
  // The upstream accepts the record. Returns whether it is new there.
  bool store(const Record& record);
  // Or it will not, which the device learns later.
  void refuse(const Record& record) { seen_.of(record).is_being_refused = true; }
  void ended(const Transfer& transfer, const std::optional<Outcome>& outcome);
  // For records that go in parts.
  std::size_t missing_bytes(const Record& record);
  void part_sent(const Transfer& part);
  void part_arrived(const Transfer& part);
  void paused(const Transfer& transfer);
  // The link or the whole target has failed.
  void total_failure();
  void call_ended();

  // Call after anything has changed.
  void observe();
  // Call only when the forwarder has just had its turn, because the simulation skips idle steps.
  void judge_waits();
  Nanoseconds active_at() const { return active_at_; }

 private:
  // Counts the attempts while the upstream refuses every record.
  struct Outage {
    int failed_calls = 0;
    std::set<Sequence> refused{};
    std::optional<Nanoseconds> evident_since{};
    int tests = 0;
    const Record* last_test = nullptr;
  };

  template <typename... Values>
  void fail(Rule rule, std::string_view format, const Values&... values) {
    world_.journal.fail(rule, world_.now(), seen_.setup.name, format, values...);
  }

  void check_urgent_first(const Record& record);
  void check_reserve(const Record& record);
  void check_test(const Record& record);
  void check_failed_connection();
  void check_retry(const Record& record);
  void check_retry_share(const Transfer& transfer);
  void check_last_state(const Record& record);
  void check_memory();
  void leave_flight(const Record& record);

  bool is_metered() const;
  bool waits_for_rate() const;
  void restart_watches();
  void watch_urgent(bool healthy);
  void watch_deadlines(const Survey& before, bool quiet);
  void allow_for(const Transfer& transfer);
  void judge_urgent();
  void judge_progress();
  void judge_status();

  World& world_;
  History seen_;
  const std::function<std::string()> alerts_;
  std::array<std::deque<const Record*>, kPriorities> unsent_;  // and not passed yet
  Outage outage_;
  int failed_connections_ = 0;
  Nanoseconds failed_connections_since_{0};
  bool kick_pending_ = false;
  Nanoseconds step_began_{0}, active_at_{0};
  std::size_t largest_record_ = 0;

  Survey survey_;
  Stopwatch urgent_, allowance_, one_bad_, blameless_, suspect_, silent_, stuck_, quiet_;
  bool urgent_is_due_ = false;   // the 15 s apply, and not the backoff
  Nanoseconds record_ahead_{0};  // what the urgent record may wait for one other
  bool was_within_hours_ = false, link_was_down_ = false;
  Nanoseconds alerts_read_at_{-1h};
  Nanoseconds call_began_{0};
  const Record* behind_transfer_ = nullptr;  // a small record that has waited while parts were sent
  Nanoseconds behind_transfer_since_{0};
};

}  // namespace holdfast::sim
