// Connects one target to its uplinks: chooses the one that the route uses, and meters the target's sockets.
//
// Threads: monitor() and estimate() from any; admit_connection() from those that connect; the rest from the target's.
// The uplinks outlive it, or shut_down() is called first.
#pragma once

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <list>
#include <mutex>
#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/net/connect_hook.h"
#include "forwarder/target.h"
#include "forwarder/uplink/metered_socket.h"
#include "forwarder/uplink/uplink.h"
#include "spool/due.h"

namespace holdfast {

// Predicts what a target's records cost on the wire, in both directions, from what earlier ones cost. Pure.
//
// The cost is an overhead per record, a factor on each record's first 16 KiB, and a factor on the rest. Small records
// say nothing about the last, so it starts high enough for base64: a large record must not overdraw a budget.
class WireEstimate {
 public:
  // `compressed`: the target compresses records together, so a small one may cost a fraction of its size.
  explicit WireEstimate(bool compressed = false) {
    if (!compressed) return;
    overhead_unit_ = 16;
    least_ = {0, 0.01, 1};
    factors_ = {1, 0.5, 1.1};
  }

  // `bytes` is the stored size of the records together.
  std::int64_t of(std::uint64_t bytes, std::uint64_t records = 1) const {
    const Terms sizes = terms(bytes, records);
    return std::llround(std::inner_product(sizes.begin(), sizes.end(), factors_.begin(), 0.0));
  }

  // A normalized least-mean-squares step: the largest term takes most of the correction.
  void learn(std::uint64_t bytes, std::uint64_t records, std::uint64_t measured) {
    if (records == 0) return;
    const Terms sizes = terms(bytes, records);
    const double error = static_cast<double>(measured) - static_cast<double>(of(bytes, records));
    const double step = error / std::inner_product(sizes.begin(), sizes.end(), sizes.begin(), 0.0) / 2;
    for (std::size_t i = 0; i < factors_.size(); ++i)
      factors_.at(i) = std::clamp(factors_.at(i) + step * sizes.at(i), least_.at(i), kLargestFactor);
  }

 private:
  using Terms = std::array<double, 3>;
  static constexpr std::uint64_t kHeadBytes = 16U << 10;
  static constexpr double kLargestFactor = 4;

  Terms terms(std::uint64_t bytes, std::uint64_t records) const {
    const std::uint64_t heads = std::min(bytes, records * kHeadBytes);
    return {overhead_unit_ * static_cast<double>(records), static_cast<double>(heads),
            static_cast<double>(bytes - heads)};
  }

  double overhead_unit_ = 1000;  // bytes
  Terms least_{0, 1, 1};
  Terms factors_{0.3, 1.1, 1.5};
};

struct LinkChoice {
  Uplink* uplink = nullptr;  // null if the target may not send
  UplinkAccess access;
  LinkWait wait = LinkWait::none;  // without an uplink: `closed` or `no_route`
  std::optional<Nanoseconds> waits_for;
  std::string route_interface;
};

class TargetLink : public ConnectObserver {
 public:
  // `uplinks` are in order of preference. `named_interfaces` are those of all configured uplinks.
  TargetLink(std::string target, std::vector<Uplink*> uplinks, std::vector<std::string> named_interfaces,
             const UplinkEnvironment& environment, bool compressed);

  std::vector<std::string> uplink_names() const;
  std::optional<std::int64_t> smallest_budget() const;  // in bytes; empty if no uplink has one
  // The first uplink that is open and carries the route to the target.
  LinkChoice choose();
  // New connections may use this uplink; null allows none. Call disconnected() first.
  void use(Uplink* uplink);
  bool is_connected() const;
  // The target has closed its connections. Any that remain are ended.
  void disconnected();
  // Whether, since use(), the target was refused every connection that it tried, or monitor() ended all that it had.
  bool denied_connection() const;

  // The first uplink that carries the route to the target and would lend a request for the time; null if none.
  Uplink* choose_for_time();
  // Uses that uplink whatever its budget has left, unless it returns false. Call disconnected() before both.
  bool begin_time_request(Uplink& uplink);
  // `was_reached`: the target has responded.
  void end_time_request(bool was_reached);

  // For a record of this stored size. `spare` bytes of the budget must remain after it.
  BudgetFit fit(std::size_t bytes, bool urgent, std::int64_t spare = 0);
  std::int64_t cost(std::size_t bytes) const;
  // Large responses to failed records make further ones cost more, until one is accepted or this is called.
  void forget_responses();
  // As Uplink::admit. A wait without a known end, for records in flight, is Nanoseconds::max().
  std::optional<Nanoseconds> admit(const DueRecord& record, bool at_once);
  // An admitted record of this size has its outcome.
  void reported(std::size_t bytes, bool accepted, bool unsent);
  // Nothing is in flight any more. Returns what the link has carried in vain since the first record was admitted.
  std::int64_t landed();

  // Between batches. As admit(), for a request whose reply may cost so many bytes on the wire.
  std::optional<Nanoseconds> begin_download(std::int64_t cost);
  // After that has returned zero. Returns what the link has carried, or `estimate` if that is not measured.
  std::int64_t end_download(std::int64_t estimate);

  // Call once a second. Ends connections whose uplink has closed or whose route has changed.
  void monitor();
  // What these records would cost on the wire.
  std::int64_t estimate(std::uint64_t bytes, std::uint64_t records) const;
  // Ends all connections for good. A connect that was left behind may outlive the uplinks.
  void shut_down();

  bool admit_connection(int fd, const PeerAddress& peer) override;
  bool is_metered() const override;

 private:
  struct Peer {
    PeerAddress address;
    std::optional<NetworkRoute> route;
  };
  struct Attempts {  // since use()
    bool admitted = false, refused = false;
    bool all_ended = false;  // by monitor(), and none was admitted since
  };
  struct Sample {  // what the estimate learns from
    std::uint64_t bytes = 0, records = 0, measured = 0;
    bool has_failures = false;
  };

  bool carries(const Uplink& uplink, const NetworkRoute& route) const;
  bool may_reach(const Uplink& uplink) const;
  bool may_connect() const;
  LinkChoice choose_locked();
  std::int64_t cost_locked(std::size_t bytes, bool urgent) const;
  void measure();
  void close_sockets();

  const std::string target_;
  const std::vector<Uplink*> uplinks_;
  const std::vector<std::string> named_interfaces_;
  const UplinkEnvironment environment_;

  mutable std::mutex mutex_;  // guards the rest; taken before an uplink's
  Uplink* current_ = nullptr;
  bool superseded_ = false;  // another uplink should be used, so no further record is admitted
  bool connected_ = false;   // since the last disconnected()
  bool requests_time_ = false;
  bool has_new_connection_ = false;
  std::int64_t estimated_ = 0;  // since measure(), which uses it if the kernel has no counters
  Attempts attempts_;
  std::list<MeteredSocket> sockets_;
  std::vector<Peer> peers_;  // the addresses that the target has tried, most recent last
  Nanoseconds routes_read_at_{0};
  std::optional<Nanoseconds> unrouted_since_;
  std::vector<const Uplink*> open_before_;

  WireEstimate estimate_;
  Sample sample_;
  std::uint64_t flight_bytes_ = 0, flight_records_ = 0;  // admitted, and not reported
  std::optional<std::size_t> beyond_limit_;              // the size of the one among them that the flight limit ignores
  Sample accepted_, failed_;                             // in this flight
  std::int64_t response_bytes_ = 0;                      // what a failed record has cost beyond its estimate
  std::int64_t response_period_ = 0;                     // RetryShare::period at that time
  std::optional<Nanoseconds> flight_began_;
  std::int64_t flight_carried_ = 0;
  std::int64_t prepaid_ = 0, admitted_since_measure_ = 0;
  std::int64_t download_prepaid_ = 0, download_carried_ = 0;
  Nanoseconds measured_at_{0};
};

}  // namespace holdfast
