// The NATS protocol for one connection of a listener (docs/reference/sources/nats-listener.md).
//
// A publish is *awaited* if the connection subscribes to its reply subject. It gets its reply after the sync, or an
// error. Any other publish is *plain*: nobody can be told of a failure, so it waits while the spool is full, and is
// quarantined if it is unusable. A PONG follows the commit of all earlier messages. If a plain one is lost, the
// connection ends, so no PONG follows it.
//
// Clients give up for good after most -ERR lines. So a temporary cause ends the connection without one.
//
// Threads: the server's.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/sources/listener/listener_protocol.h"
#include "appliance/intake/sources/nats/listener/command_reader.h"
#include "appliance/intake/sources/nats/listener/nats_listener_options.h"
#include "appliance/intake/sources/nats/listener/reply_inboxes.h"
#include "appliance/intake/sources/nats/listener/stream_replies.h"
#include "appliance/intake/state/source_state.h"

namespace holdfast {

std::span<const RefusalCause> nats_listener_refusal_causes();

std::unique_ptr<Source> make_nats_listener(const NatsListenerOptions& options);

// The record of a publish. `client` is the token's name, if any.
Incoming nats_listener_message(Envelope envelope, std::string_view client, OriginCounter& origins);

class NatsListenerProtocol final : public ListenerProtocol {
 public:
  // A source that stops can report nothing, so `state` passes the number of messages that it lost to the next start.
  NatsListenerProtocol(NatsListenerOptions options_in, SourceStateFile state, Nanoseconds now_in);

  const char* thread_name() const override { return "nats"; }
  std::string_view greeting() const override { return greeting_; }
  bool begins_plain(std::uint8_t byte) const override;
  std::unique_ptr<ListenerPeer> make_peer(std::uint64_t id, std::string address) override;
  void save_at_stop() override;
  void report(SourceStatus& status) const override;

  // For plain messages that were received and not stored.
  void note_dropped(std::uint64_t messages);

  const NatsListenerOptions options;
  std::atomic<std::uint64_t> plain_publishes = 0, subscriptions_refused = 0, api_calls_refused = 0;
  std::size_t clients = 0;  // logged in, and not ended
  Sequence last_sequence = 0;

 private:
  const std::string greeting_;
  const SourceStateFile state_;
  std::atomic<std::uint64_t> dropped_ = 0;
  std::uint64_t dropped_by_stop_ = 0;
};

class NatsPeer final : public ListenerPeer {
 public:
  NatsPeer(NatsListenerProtocol& protocol, std::string address);

  bool read(std::string_view& input) override;
  Step handle() override;
  void settle(const Receipt& receipt, const ListenerOutcome& outcome) override;
  bool is_within_packet() const override { return reader_.is_within_command(); }
  std::size_t expected_bytes() const override { return reader_.expected_bytes(); }
  std::size_t held_bytes() const override { return reader_.held_bytes(); }
  bool may_begin_message(char /*byte*/) const override { return true; }
  void skip_input(std::string_view input) override;
  void end_for(Ending /*cause*/) override { end(); }
  void close() override;
  bool is_logged_in() const override { return is_logged_in_; }
  bool is_finished() const override { return has_ended() && unsettled_ == 0; }

 private:
  void refuse_input();
  void log_in(std::string_view json);
  void add_inbox(NatsCommand& command);
  // Moves from the command, unless it must wait.
  Step take_publish(NatsCommand& command);
  Step store(NatsCommand& command, Receipt receipt);
  void answer_service(const NatsCommand& command);
  void defer(const Receipt& receipt);
  void refuse(const Receipt& receipt, std::string_view code, const JetStreamError& error);
  void drop_if_plain(const NatsCommand* command);
  void confirm();
  // An -ERR line with this text, if any, follows the last reply.
  void end(std::string_view error = {});
  void write_farewell();

  NatsListenerProtocol& listener_;
  NatsCommandReader reader_;
  std::optional<NatsCommand> command_;  // complete, and not handled yet
  ReplyInboxes inboxes_;
  std::size_t unsettled_ = 0;  // messages that wait for their outcome
  std::string_view farewell_;
  bool is_logged_in_ = false, is_verbose_ = false, takes_status_ = false;
};

}  // namespace holdfast
