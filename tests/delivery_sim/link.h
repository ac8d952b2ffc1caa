// The simulated link: its speed, sockets and byte counts, and the faults that are in effect. link.cc also defines
// MeteredSocket over it, so that the real accounting sees the simulated bytes. One exists at a time.
#pragma once

#include <deque>

#include "tests/delivery_sim/timeline.h"

namespace holdfast::sim {

inline constexpr std::size_t kParallelRequests = 8;
inline constexpr Nanoseconds kResponseTimeout = 20s;

// One attempt of one record. If it goes in parts, the sizes are those of its latest message.
struct Transfer {
  const Record* record = nullptr;
  std::size_t place = 0;
  Nanoseconds offered_at{0};
  double wire = 0, sent = 0, response = 0;  // bytes
  bool connected = false;                   // it was given to a connection
  bool cut = false;                         // the connection was lost, and not through a record
  const Fault* fault = nullptr;             // that it met upstream
  std::size_t granted = 0;                  // for a part
};

// What one target is doing.
struct Flow {
  bool connecting = false;  // or probing
  std::deque<Transfer> sending;
  std::size_t awaiting = 0;  // responses that will come
  bool uses_link = false;
  int socket = -1;

  bool is_moving() const { return connecting || uses_link || awaiting > 0; }
};

class Link : public Network {
 public:
  struct Socket {
    std::size_t target = 0;
    double bytes = 0;
    bool closed = false;  // by its target
    bool broken = false;
  };

  Link(const Scenario& scenario, Timeline& timeline);
  ~Link() override;

  bool is_up(const std::string& interface) const override;
  std::optional<InterfaceCounter> counter(const std::string& interface) const override;
  std::optional<NetworkRoute> route_to(const PeerAddress& peer) const override;
  std::string boot_id() const override { return std::to_string(boots_); }

  void reboot() { ++boots_; }
  void set_speed(double speed);
  void begin_fault(const Fault& fault);
  void end_fault(const Fault& fault) { std::erase(faults_, &fault); }
  void cut();

  // The first fault in effect that hits the whole target, or else this record; null if there is none.
  const Fault* total_fault(std::size_t target) const;
  const Fault* fault_for(std::size_t target, const Record& record) const;
  bool is_unreachable(std::size_t target) const;
  const std::vector<const Fault*>& faults() const { return faults_; }

  Flow& flow(std::size_t target) { return flows_.at(target); }
  const Flow& other_flow(std::size_t target) const { return flows_.at(1 - target); }
  void set_uses_link(std::size_t target, bool uses);
  // In bytes a second: what one target gets alone, and what it gets now.
  double full_speed() const { return std::min(speed_, scenario_.rate().value_or(speed_)); }
  double speed_for(std::size_t target) const;
  // The traffic so far has used up the uplink's rate until then.
  Nanoseconds rate_used_until() const { return rate_used_until_; }

  int open_socket(std::size_t target);
  Socket& socket(int number) { return sockets_.at(static_cast<std::size_t>(number)); }
  void break_socket(int number);
  void carry(int socket, double bytes);

 private:
  void wake_senders();

  const Scenario& scenario_;
  Timeline& timeline_;
  double speed_;
  double bytes_ = 0;
  Nanoseconds rate_used_until_{0};
  int boots_ = 0;
  std::vector<const Fault*> faults_;
  std::array<Flow, 2> flows_;
  std::vector<Socket> sockets_;
};

// The bytes that one attempt sends.
double wire_size(const TargetSetup& target, const Record& record);

}  // namespace holdfast::sim
