// The wills of a listener's lost connections, until they are stored. No client resends a will, so one that the spool
// declines is offered again. They are only in memory.
//
// Times are monotonic. Threads: the server's, except for dropped().
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <string>
#include <vector>

#include "appliance/intake/sources/listener/listener_inbox.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

class ListenerWills {
 public:
  // Every connection may hold one will. This fits the largest payload that MQTT allows, with a topic and properties.
  static constexpr std::size_t kMaxBytes = std::size_t{80} << 10U;
  // Enough for the usual will of each of the most connections that a listener can have.
  static constexpr std::size_t kMaxWaitingBytes = std::size_t{8} << 20U;

  // Whether a connection may keep this will.
  static bool fits(const MqttWill& will, std::size_t max_payload_bytes);

  // `session` is a key of ListenerSessions.
  void add(const std::string& session, Incoming message, Nanoseconds due_at);
  // The client is back, so its will must not be stored after what it sends now.
  void cancel(const std::string& session);

  Nanoseconds next_due() const { return next_due_; }
  void append_due(Nanoseconds now, std::vector<Incoming>& arrivals);
  // False if the outcome is not that of a will.
  bool settle(const ListenerOutcome& outcome, Nanoseconds now);

  // Wills that exceeded a limit.
  void note_dropped() { ++dropped_; }
  std::uint64_t dropped() const { return dropped_; }

 private:
  static constexpr std::uint64_t kFirstNumber = std::uint64_t{1} << 63U;  // above the numbers of other messages

  struct Waiting {
    std::string session;
    std::uint64_t number = 0;
    Incoming message;
    std::size_t bytes = 0;
    Nanoseconds due_at{0};  // the maximum while it is in the inbox
  };

  void remove(std::list<Waiting>::iterator will);

  std::list<Waiting> waiting_;  // in the order in which the connections were lost
  std::size_t bytes_ = 0;
  std::uint64_t next_number_ = kFirstNumber;
  Nanoseconds next_due_ = Nanoseconds::max();
  std::atomic<std::uint64_t> dropped_ = 0;
};

}  // namespace holdfast
