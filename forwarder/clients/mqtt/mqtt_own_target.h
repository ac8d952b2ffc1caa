// Lets an MQTT listener recognise a target of the same process, whatever alias or relay lies between them. MQTT 3.1.1
// cannot mark a message, so the listener looks at the CONNECT: it has the client id of a target that is waiting for its
// CONNACK at that moment. Another client that shares the id is refused only during that wait.
//
// Threads: any.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

// The reason string of a listener's PUBACK for a record of its own device that came by another way, such as a gateway.
inline constexpr std::string_view kMqttOwnOutputReason = "holdfast: own output";

// Exists from the moment a target's link is open until its CONNACK. No earlier: on a dead uplink, DNS, TCP and TLS take
// seconds at each attempt, and a sensor with the same id would be refused during the outage.
class ConnectingMqttTarget {
 public:
  explicit ConnectingMqttTarget(std::string client_id);
  ~ConnectingMqttTarget();
  ConnectingMqttTarget(const ConnectingMqttTarget&) = delete;
  ConnectingMqttTarget& operator=(const ConnectingMqttTarget&) = delete;

  // For a listener, which must refuse the client id if the result is true.
  static bool recognise(std::string_view client_id);
  bool was_recognised() const;

 private:
  const std::string client_id_;
  bool recognised_ = false;  // guarded by the mutex of the process's list
};

}  // namespace holdfast
