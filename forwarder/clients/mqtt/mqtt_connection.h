// A client's connection to an MQTT broker: connecting, buffered writes, reads and keep-alive. It has no thread, so it
// works only during a call. It connects from the calling thread, so that uplinks see the socket.
//
// Errors are `unavailable`, close the connection, and hold none of the broker's text. code_of() gives their status
// code: unreachable, no_answer, credentials_refused, certificate_refused, file_unusable, proxy_refused, throttled, or
// one of the two below.
//
// Threads: one at a time, except for interrupt() and wake().
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/clients/http/raw_connection.h"
#include "forwarder/clients/mqtt/mqtt_config.h"
#include "forwarder/clients/mqtt/mqtt_reader.h"
#include "forwarder/code.h"

namespace holdfast {

inline constexpr Code kMqttProtocolRefused{"protocol_refused", "the server does not speak this MQTT version",
                                           "check protocol and url"};
inline constexpr Code kMqttClientIdRefused{"client_id_refused", "the broker refused the client id", "set client_id"};

struct MqttSessionOptions {
  bool lasting = false;  // false: a clean session that ends with the connection; true: one that never expires
  std::uint16_t receive_maximum = kMqttDefaultReceiveMaximum;  // announced under MQTT 5
  MqttLimits limits = {};                                      // never announced
};

class MqttConnection {
 public:
  // Does not connect.
  explicit MqttConnection(MqttClientOptions options);

  // Closes any earlier connection, connects, and returns the CONNACK of a broker that accepted. It never tries another
  // protocol version. Packets behind the CONNACK are left for poll(). `on_link_open` is called after DNS, TCP and TLS,
  // before CONNECT is sent.
  Result<MqttConnack> connect(const MqttSessionOptions& session = {}, const std::function<void()>& on_link_open = {});
  bool is_open() const { return open_; }
  // Whether nothing was sent for so long that the broker may have dropped the connection for lack of keep-alives. A
  // caller that does not poll while it is idle should then connect again.
  bool is_stale() const;
  // Sends what is queued and DISCONNECT, and waits for the broker to close, so that it reads all of it. Gives up after
  // `limit`, then closes. It ignores interrupt(). If the queue ends within a packet, call close() instead.
  void disconnect(Nanoseconds limit = std::chrono::seconds(1));
  void close();

  MqttVersion version() const { return options_.protocol; }
  // The send queue. Append packets with append_mqtt(); poll() and flush() send them. The caller bounds it.
  std::string& output() { return queued_; }
  // Bytes that the kernel has not taken yet. It takes little more than the link can send soon.
  std::size_t unsent_bytes() const { return queued_.size() + sending_.size() - sent_; }

  // Sends, receives and pings. Appends the packets that arrived to `into`, also before an error, so handle them first.
  // Returns as soon as a packet has arrived, the send queue has become empty, `wait` has passed, or wake() was called.
  // One call reads about 1 MiB at most. PINGRESP is handled here, and DISCONNECT is an error; see disconnect_reason().
  // Fails with no_answer if a ping gets no response for `timeout`, plus the time that `unanswered_bytes`, or the bytes
  // sent since the last input, need on a slow link.
  Result<void> poll(std::vector<MqttPacket>& into, Nanoseconds wait, std::size_t unanswered_bytes = 0);
  // Sends the whole queue, and a ping if one is due, without reading. Use it to stay connected under back-pressure.
  Result<void> flush();

  // Queues a ping whose PINGRESP poll() passes on, in its place among the other packets. One at a time.
  void queue_ping();

  // For a caller that waits for a response: whether nothing was sent or received for `timeout`, plus the time that
  // `unanswered_bytes` need on a slow link. Pings and their responses do not count as progress.
  bool is_stalled(std::size_t unanswered_bytes) const;
  // If the broker ended the last connection with DISCONNECT, its reason.
  std::optional<MqttReason> disconnect_reason() const { return disconnect_reason_; }

  // Makes the connect(), poll() or flush() in progress fail, or else the next one.
  void interrupt() { link_.interrupt(); }
  // Makes the poll() in progress return early without an error, or else the next one.
  void wake();

 private:
  using Time = std::chrono::steady_clock::time_point;

  Result<void> open_link();
  Result<void> queue_connect(const MqttSessionOptions& session);
  Result<MqttConnack> await_connack();
  Result<void> check_open();
  void queue_ping_if_due();
  HttpFault send_some();
  // Returns true if more input may be ready.
  Result<bool> receive_some(std::vector<MqttPacket>& into);
  Result<void> decode(std::string_view bytes, std::vector<MqttPacket>& into);
  bool is_overdue(const std::optional<Time>& since, std::size_t unanswered_bytes) const;
  Error connection_lost(HttpFault fault) const;
  Error invalid_input(const std::string& cause) const;
  Error fail(Error error);
  Error fail_silent();

  const MqttClientOptions options_;
  RawConnection link_;
  std::atomic<bool> woken_ = false;
  bool open_ = false;
  bool accepted_ = false;  // CONNACK has arrived
  std::chrono::seconds keep_alive_{0};
  MqttReader reader_{MqttLimits{}, options_.protocol};
  std::vector<MqttPacket> early_;    // arrived together with CONNACK
  std::optional<Error> late_error_;  // likewise
  std::optional<MqttReason> disconnect_reason_;

  std::string queued_, sending_;
  std::size_t sent_ = 0;  // of sending_
  std::size_t sent_since_input_ = 0;
  bool sending_ping_ = false;
  std::uint64_t pings_ = 0, ping_responses_ = 0, callers_ping_ = 0;
  Time sent_at_, progress_at_;
  std::optional<Time> blocked_at_;  // since when the kernel has taken nothing
  std::optional<Time> pinged_at_;   // of the first ping since the last input
};

}  // namespace holdfast
