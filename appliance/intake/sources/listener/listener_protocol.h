// What a protocol provides to a listener whose clients keep their connections, such as MQTT or NATS. It takes bytes,
// and gives messages and the bytes to send. It uses no socket: ListenerServer owns those.
//
// Threads: the server's, unless a member says otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/intake/listener/listener_gate.h"
#include "appliance/intake/origin_counter.h"
#include "appliance/intake/sources/listener/listener_inbox.h"

namespace holdfast {

// Messages of one connection that may wait for their commit: one batch that is being synced, and the next.
inline constexpr std::uint16_t kListenerReceiveMaximum = 512;

class ListenerPeer;

// What the connections of one listener share.
class ListenerProtocol {
 public:
  // `causes` and `retries_too_large` are as for ListenerGate.
  ListenerProtocol(ServerOptions server_in, const std::string& token_file, std::span<const RefusalCause> causes,
                   bool retries_too_large, OnConflict on_conflict, Nanoseconds now_in)
      : server(std::move(server_in)),
        gate(server, token_file, causes, retries_too_large),
        inbox(on_conflict),
        now(now_in) {}
  virtual ~ListenerProtocol() = default;

  virtual const char* thread_name() const = 0;
  // Sent to each new connection, before TLS. It must fit an empty socket's buffer.
  virtual std::string_view greeting() const { return {}; }
  // Whether a client that begins with this byte speaks the protocol without TLS.
  virtual bool begins_plain(std::uint8_t byte) const = 0;
  // `id` is not 0.
  virtual std::unique_ptr<ListenerPeer> make_peer(std::uint64_t id, std::string address) = 0;

  // For messages that no connection carries, such as wills. Their numbers are above those of the server.
  virtual void append_due(std::vector<Incoming>& /*arrivals*/) {}
  virtual bool settle_own(const ListenerOutcome& /*outcome*/) { return false; }
  // When the protocol needs a turn without any input.
  virtual Nanoseconds next_due() const { return Nanoseconds::max(); }
  // In each turn, after the input is handled and before the output is sent.
  virtual void save() {}
  // After the last connection is closed.
  virtual void save_at_stop() = 0;
  // From any thread. Adds the protocol's counters and alerts.
  virtual void report(SourceStatus& status) const = 0;

  const ServerOptions server;  // the limits on headers and idle time are not used, and the body is the payload
  ListenerGate gate;           // for any thread
  ListenerInbox inbox;         // likewise
  OriginCounter origins;
  Nanoseconds now;
  std::optional<std::uint64_t> token_version;  // reset for each turn, so that the file is checked once in each
};

// One connection.
class ListenerPeer {
 public:
  // What the peer needs to answer a message.
  struct Receipt {
    std::uint8_t qos = 0;  // 0: nobody waits for an answer
    std::uint32_t id = 0;
    std::string reply{};
  };
  struct Step {
    bool must_wait = false;             // call handle() again after the next outcomes, or when the inbox accepts again
    std::optional<Incoming> message{};  // to be stored; pass its outcome and `receipt` to settle()
    Receipt receipt{};
    ListenerWish wish = ListenerWish::none;
    std::uint64_t replaced = 0;  // a connection of the same client, which must end; 0: none
  };
  // Why the server ends a connection.
  enum class Ending : std::uint8_t { server, link, replaced };

  ListenerPeer(ListenerProtocol& protocol, std::string address) : protocol_(protocol), peer_{std::move(address)} {}
  virtual ~ListenerPeer() = default;

  // Takes bytes from `input`, up to the end of a packet. Returns true if one is complete; call handle() next. Invalid
  // input ends the connection. Not after has_ended().
  virtual bool read(std::string_view& input) = 0;
  virtual Step handle() = 0;
  virtual void settle(const Receipt& receipt, const ListenerOutcome& outcome) = 0;

  virtual bool is_within_packet() const = 0;
  // Of the current packet: its size, as far as it is known, and the memory that it holds.
  virtual std::size_t expected_bytes() const = 0;
  virtual std::size_t held_bytes() const = 0;
  // For the first byte of a packet.
  virtual bool may_begin_message(char byte) const = 0;

  // Gets all input, before read() does, and also after has_ended().
  virtual void note_input(std::string_view /*input*/) {}
  // Gets the input that read() will never get, in order.
  virtual void skip_input(std::string_view /*input*/) {}
  // No further packet is handled, but messages that are stored are still acknowledged.
  virtual void end_for(Ending cause) = 0;
  // The connection is closed. Counts the messages that it has cost, and frees the current packet.
  virtual void close() = 0;

  virtual bool is_logged_in() const = 0;
  // It has ended, and no more output will follow.
  virtual bool is_finished() const = 0;
  // The client may be silent for half as long again. Zero: for any time.
  virtual Nanoseconds keep_alive() const { return Nanoseconds(0); }
  // When to end the connection, so that the client resends a message that was passed over.
  virtual Nanoseconds resend_at() const { return Nanoseconds::max(); }

  bool has_ended() const { return ended_; }
  // The caller removes what it has sent.
  std::string& output() { return output_; }
  const std::string& output() const { return output_; }
  // `code` is one of the protocol's causes.
  void count_refusal(std::string_view code, bool carried_data = false);

 protected:
  enum class Access : std::uint8_t {
    granted,
    denied,
    renamed,  // the token has another name now, and works again at the next login
    unknown,  // the token file cannot be read
  };
  Access check_login(OfferedToken token);
  // Whether the token of the login is still valid.
  Access check_token();
  // Empty if the listener needs no token.
  const std::string& token_name() const { return peer_.name; }
  // Returns false if it had ended before.
  bool set_ended() { return !std::exchange(ended_, true); }

 private:
  std::uint64_t token_version();

  ListenerProtocol& protocol_;
  ServerClient peer_;
  std::vector<OfferedToken> tokens_;
  std::uint64_t token_version_ = 0;  // when tokens_ was last found valid
  std::string output_;
  bool ended_ = false;
};

}  // namespace holdfast
