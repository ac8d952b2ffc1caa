// A target and its upstream on the simulated link. It tells the checks everything that it sees.
#pragma once

#include <map>
#include <random>

#include "forwarder/clients/http/last_record_gate.h"
#include "forwarder/resumable_target.h"
#include "tests/delivery_sim/checks.h"

namespace holdfast::sim {

class SimulatedTarget : public ResumableTarget {
 public:
  // `uplink` may be null.
  SimulatedTarget(World& world, std::size_t index, Checks& checks, std::shared_ptr<ConnectObserver> uplink);
  ~SimulatedTarget() override { close(); }

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> probe() override { return setup_.has_probe ? contact() : Result<void>(); }
  Result<void> contact() override;
  void interrupt() override;
  void disconnect() override { close(); }
  std::size_t wire_bytes(const DueRecord& record) const override;
  bool keep_subjects_in_order() override { return setup_.joins_subjects; }
  bool goes_in_parts(std::size_t bytes) const override { return setup_.goes_in_parts(bytes); }
  std::size_t transfer_window() const override { return 4 * part_bytes(); }

 private:
  struct Response {
    Transfer transfer;
    std::optional<Outcome> outcome;  // empty: the request times out, or the connection is closed
  };

  bool is_connected();
  void close();
  Result<void> connect();
  Result<void> exchange(std::span<const Delivery> window, const Report& report);
  Result<void> exchange(double bytes, int round_trips);
  void take(std::span<const Delivery> window);
  void keep_last_records_back(const Report& report);
  std::size_t transfers_at_once() const;
  double least_left() const;
  void transmit(double bytes);
  void arrive(Transfer transfer);
  std::size_t part_bytes() const;
  void send_part(const Report& report);
  bool needs_more_parts(Transfer& message);
  void wait(Nanoseconds tick);
  bool receive(const Report& report);
  bool follows_a_failure(const Record& record) const;
  void report_successors(const Record& failed, const Outcome& cause, const Report& report);
  Result<void> abandon(const Report& report);

  World& world_;
  const std::size_t index_;
  const TargetSetup& setup_;
  Flow& flow_;
  Checks& checks_;
  const std::shared_ptr<ConnectObserver> uplink_;
  bool interrupted_ = false;
  bool closed_by_upstream_ = false;  // or timed out: a record has ended the serial connection
  std::span<const Delivery> window_;
  std::multimap<Nanoseconds, Response> responses_;  // by when they come
  std::vector<Transfer> passengers_;                // that have arrived behind a failed record of their subject
  LastRecordGate last_records_;                     // as in a RequestLoop
  std::size_t kept_back_ = 0;                       // by it, at the end of Flow::sending
  std::deque<Transfer> between_parts_;
  bool part_has_arrived_ = false;                                               // in this call
  std::array<double, 2> learned_ratio_{1, 1};                                   // of small and of large records
  std::minstd_rand wording_{static_cast<std::uint32_t>(world_.scenario.seed)};  // apart, so that it changes no scenario
};

}  // namespace holdfast::sim
