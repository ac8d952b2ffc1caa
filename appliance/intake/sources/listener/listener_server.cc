#include "appliance/intake/sources/listener/listener_server.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <map>
#include <unordered_map>
#include <utility>

#include "appliance/base/http/server_certificate.h"
#include "appliance/base/http/server_socket.h"
#include "appliance/base/progress.h"

namespace holdfast {

class ListenerServer::Loop {
 public:
  explicit Loop(ListenerProtocol& context) : context_(context), options_(context.server), now_(context.now) {}

  const char* thread_name() const { return context_.thread_name(); }
  Result<void> listen();
  void run();
  // From any thread.
  void stop();
  // After run(), when the intake has ended. Closes what is left, and saves the number of messages that it cost.
  void finish();

 private:
  // One read, and the most unsent output with which a connection is still read. A packet up to this size does not count
  // against max_buffered_bytes, because max_connections bounds those.
  static constexpr std::size_t kSmallBytes = std::size_t{16} << 10;
  // For small messages that wait for their commit: several batches.
  static constexpr std::size_t kQueueBytes = std::size_t{4} << 20;
  // Beyond max_connections, for clients that log in or leave. Any further ones wait in the kernel's queue.
  static constexpr std::size_t kSpareConnections = 64;
  // When those are in use too, a new connection replaces one that has not logged in after this time.
  static constexpr Nanoseconds kLoginGrace = std::chrono::seconds(2);
  // Closing a socket with unread input resets it, and the client may lose acknowledgements. So it is drained first.
  static constexpr Nanoseconds kDrainTime = std::chrono::seconds(2);
  static constexpr Nanoseconds kStopTime = std::chrono::seconds(1);
  // For the input that the kernel holds at a close: more than the 6 MiB that Linux allows a socket by default.
  static constexpr std::size_t kReadsAtClose = 512;
  // The least time between two checks of all deadlines.
  static constexpr Nanoseconds kSweepInterval = std::chrono::milliseconds(250);
  // A client with a longer keep-alive, or none, is probed by TCP.
  static constexpr Nanoseconds kLongKeepAlive = std::chrono::minutes(10);
  static constexpr std::uint64_t kInboxEvent = 0, kListenerEvent = 1;  // other events are connections
  static constexpr std::uint8_t kTlsByte = 0x16;

  // Why a connection's input is not being read.
  enum class Wait : std::uint8_t { none, commit, memory, output };

  struct Connection {
    Connection(ListenerProtocol& context, std::uint64_t id_in, Descriptor descriptor, ssl_ctx_st* tls)
        : id(id_in),
          client(context.make_peer(id, peer_address(descriptor.get()))),
          socket(std::make_unique<ServerSocket>(std::move(descriptor), tls)),
          opened_at(context.now),
          heard_at(context.now) {}

    const std::uint64_t id;
    const std::unique_ptr<ListenerPeer> client;
    std::unique_ptr<ServerSocket> socket;  // null once it is closed
    std::string unread;                    // received while it had to wait
    bool stalled = false;                  // the packet before `unread` is not handled yet
    std::size_t queued = 0;                // messages without an outcome
    std::size_t large_bytes = 0;           // of the current packet, counted in Loop::large_bytes_
    std::uint64_t received = 0, received_before_packet = 0;
    Nanoseconds opened_at, heard_at, packet_began{0}, wait_began{0}, wrote_at{0};
    Nanoseconds output_stuck_at = Nanoseconds::max(), drain_until = Nanoseconds::max();
    Wait wait = Wait::none;
    bool readable = true, hung_up = false, input_ended = false, replaced = false;
    bool is_active = false, is_waiting = false;  // it is in that list
    bool is_watched = false;                     // for silence, by its keep-alive or by TCP

    bool is_draining() const { return drain_until != Nanoseconds::max(); }
  };
  using Shared = std::shared_ptr<Connection>;

  struct Queued {
    Shared connection;
    ListenerPeer::Receipt receipt;
    std::size_t small_bytes, large_bytes;
  };
  struct Deadline {
    Nanoseconds at = Nanoseconds::max();
    std::string_view refusal{};  // empty: missing it is no fault
  };

  bool watch(int descriptor, std::uint64_t id, std::uint32_t events) const;
  bool wait_for_events();
  void take_outcomes();
  void begin_stop();
  void activate(const Shared& connection);
  void wake_waiting();
  void serve(const Shared& connection);
  void receive(const Shared& connection);
  void end_input(Connection& connection) const;
  bool speaks_protocol(Connection& connection) const;
  void consume(const Shared& connection, std::string_view& input);
  Wait reason_to_wait(const Connection& connection, char next) const;
  bool handle(const Shared& connection, bool is_large);
  void set_large_bytes(Connection& connection, std::size_t bytes);
  void flush(const Shared& connection);
  void write(Connection& connection);
  static void skip(Connection& connection, std::string_view input);
  void close(Connection& connection);
  void accept();
  Shared slowest_login() const;
  Deadline deadline_of(const Connection& connection) const;
  void sweep();

  ListenerProtocol& context_;
  const ServerOptions& options_;
  Nanoseconds& now_;
  std::atomic<Nanoseconds> give_up_at_ = Nanoseconds::max();
  ServerCertificate certificate_{options_.tls_cert, options_.tls_key};
  Descriptor poller_, listener_;  // the second is closed when the server stops
  bool may_accept_ = false, accept_postponed_ = false;

  std::unordered_map<std::uint64_t, Shared> connections_;
  std::uint64_t last_id_ = kListenerEvent;
  std::vector<Shared> active_, turn_;  // those with work for the next turn, and for this one
  std::vector<Shared> waiting_;        // for a commit or for memory, in order
  Nanoseconds next_deadline_ = Nanoseconds::max(), swept_at_{0};

  std::vector<Incoming> arrivals_;          // of this turn
  std::map<std::uint64_t, Queued> queued_;  // by number
  std::uint64_t next_number_ = 0;
  bool inbox_signalled_ = false;  // it has outcomes, or has begun or ceased to accept messages
  std::size_t small_bytes_ = 0, large_bytes_ = 0;
  std::array<char, kSmallBytes> buffer_{};
  std::array<epoll_event, 256> events_{};
};

Result<void> ListenerServer::Loop::listen() {
  HOLDFAST_TRY(certificate_.load());
  const auto socket = open_listener(options_.listen);
  if (!socket) return socket.error();
  listener_ = Descriptor(*socket);
  poller_ = Descriptor(::epoll_create1(EPOLL_CLOEXEC));
  if (poller_ && ::fcntl(listener_.get(), F_SETFL, O_NONBLOCK) == 0 &&
      watch(listener_.get(), kListenerEvent, EPOLLIN) && watch(context_.inbox.descriptor(), kInboxEvent, EPOLLIN))
    return {};
  return Error{ErrorKind::unavailable,
               fmt::format("cannot listen on {}: {}", options_.listen.text(), std::strerror(errno))};
}

// Edge-triggered, so that a connection can wait without a system call.
bool ListenerServer::Loop::watch(int descriptor, std::uint64_t id, std::uint32_t events) const {
  epoll_event event{events | EPOLLET, {.u64 = id}};
  return ::epoll_ctl(poller_.get(), EPOLL_CTL_ADD, descriptor, &event) == 0;
}

void ListenerServer::Loop::stop() {
  give_up_at_ = Progress::now() + kStopTime;
  context_.inbox.stop();
}

void ListenerServer::Loop::run() {
  while (listener_ || (!connections_.empty() && now_ < give_up_at_.load())) {
    const bool saw_all_events = wait_for_events();
    context_.token_version.reset();
    take_outcomes();
    if (listener_ && context_.inbox.is_stopping()) begin_stop();
    turn_.swap(active_);
    for (const Shared& connection : turn_) connection->is_active = false;
    context_.append_due(arrivals_);
    for (const Shared& connection : turn_) {
      serve(connection);
      context_.append_due(arrivals_);  // before anything that its successor sends
    }
    context_.inbox.add(arrivals_);
    context_.save();
    for (const Shared& connection : turn_) flush(connection);
    turn_.clear();
    if (saw_all_events && now_ >= std::max(next_deadline_, swept_at_ + kSweepInterval)) sweep();
    accept();
  }
}

void ListenerServer::Loop::finish() {
  take_outcomes();
  for (const auto& [number, message] : queued_) {
    if (message.receipt.qos == 0) message.connection->client->settle(message.receipt, {});
  }
  while (!connections_.empty()) {
    const Shared connection = connections_.begin()->second;
    close(*connection);
  }
  context_.save_at_stop();
}

// Returns whether every connection with input is known, so that none can be taken for silent.
bool ListenerServer::Loop::wait_for_events() {
  const Nanoseconds until =
      std::min({std::max(next_deadline_, swept_at_ + kSweepInterval), context_.next_due(), give_up_at_.load()});
  int timeout_ms = -1;
  if (!active_.empty() || (may_accept_ && !accept_postponed_)) {
    timeout_ms = 0;
  } else if (until != Nanoseconds::max()) {
    const auto left = std::clamp<Nanoseconds>(until - Progress::now(), Nanoseconds(0), std::chrono::hours(24));
    timeout_ms = static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(left).count());
  }
  const int ready = ::epoll_wait(poller_.get(), events_.data(), static_cast<int>(events_.size()), timeout_ms);
  now_ = Progress::now();
  if (ready < 0) return false;
  for (const epoll_event& event : std::span(events_).first(static_cast<std::size_t>(ready))) {
    const std::uint64_t id = event.data.u64;
    if (id == kListenerEvent) may_accept_ = true;
    if (id == kInboxEvent) inbox_signalled_ = true;
    const auto found = connections_.find(id);
    if (found == connections_.end()) continue;
    // Also after EPOLLOUT, because a TLS read can need a write.
    found->second->readable = true;
    if ((event.events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) found->second->hung_up = true;
    activate(found->second);
  }
  return static_cast<std::size_t>(ready) < events_.size();
}

void ListenerServer::Loop::take_outcomes() {
  const std::vector<ListenerOutcome> outcomes = context_.inbox.take_outcomes();
  if (std::exchange(inbox_signalled_, false) || !outcomes.empty()) wake_waiting();
  for (const ListenerOutcome& outcome : outcomes) {
    if (context_.settle_own(outcome)) continue;
    const auto node = queued_.extract(outcome.number);
    CHECK(!node.empty());
    const Queued& message = node.mapped();
    const Shared& connection = message.connection;
    small_bytes_ -= message.small_bytes;
    large_bytes_ -= message.large_bytes;
    --connection->queued;
    connection->client->settle(message.receipt, outcome);
    activate(connection);
  }
}

void ListenerServer::Loop::begin_stop() {
  listener_ = Descriptor();
  for (const auto& [id, connection] : connections_) {
    connection->client->end_for(ListenerPeer::Ending::server);
    activate(connection);
  }
}

void ListenerServer::Loop::activate(const Shared& connection) {
  if (!std::exchange(connection->is_active, true)) active_.push_back(connection);
}

void ListenerServer::Loop::wake_waiting() {
  for (const Shared& connection : waiting_) {
    connection->is_waiting = false;
    activate(connection);
  }
  waiting_.clear();
}

void ListenerServer::Loop::serve(const Shared& connection) {
  Connection& one = *connection;
  if (!one.socket) return;
  if (one.is_draining()) return receive(connection);
  if (one.client->has_ended()) return;
  const Wait before = std::exchange(one.wait, Wait::none);
  // The wait was not the client's fault, so its deadlines start again.
  if (before != Wait::none) one.heard_at = one.packet_began = now_;
  if (one.stalled) {
    one.stalled = !handle(connection, one.large_bytes > 0);
    if (!one.stalled) set_large_bytes(one, 0);
  } else if (!one.unread.empty()) {
    std::string_view rest = one.unread;
    consume(connection, rest);
    if (rest.size() < one.unread.size()) std::string(rest).swap(one.unread);
  } else {
    receive(connection);
  }
  if (one.wait != before) one.wait_began = now_;
  if (one.wait == Wait::commit || one.wait == Wait::memory) {
    if (!std::exchange(one.is_waiting, true)) waiting_.push_back(connection);
  } else if (one.wait == Wait::none && !one.client->has_ended()) {
    // A replaced connection is read to its end first: a client may send at QoS 0, leave, and connect again at once.
    if (one.readable || !one.unread.empty()) {
      activate(connection);
    } else if (one.replaced) {
      one.client->end_for(ListenerPeer::Ending::replaced);
    }
  }
}

void ListenerServer::Loop::receive(const Shared& connection) {
  Connection& one = *connection;
  if (!one.readable) return;
  const std::optional<std::size_t> size = one.socket->read(buffer_);
  one.client->note_input({buffer_.data(), size.value_or(0)});
  if (one.is_draining()) {
    skip(one, {buffer_.data(), size.value_or(0)});
    if (!size) return close(one);
    one.readable = *size > 0;
    if (one.readable) activate(connection);
    return;
  }
  if (const std::uint64_t total = one.socket->bytes_received(); std::exchange(one.received, total) != total)
    one.heard_at = now_;
  if (!one.client->is_logged_in() && !speaks_protocol(one)) return;
  if (!size) return end_input(one);
  // A short read has emptied a plain socket, which saves the call that would fail.
  one.readable = *size == buffer_.size() || (*size > 0 && (one.hung_up || one.socket->is_encrypted()));
  std::string_view input(buffer_.data(), *size);
  consume(connection, input);
  one.unread.assign(input);
}

void ListenerServer::Loop::end_input(Connection& connection) const {
  connection.input_ended = true;
  if (connection.client->is_within_packet()) {
    connection.client->count_refusal("incomplete");
  } else if (!connection.client->is_logged_in() && connection.socket->is_in_handshake() && connection.received > 0) {
    connection.client->count_refusal("tls_handshake");
  }
  connection.client->end_for(ListenerPeer::Ending::link);
}

bool ListenerServer::Loop::speaks_protocol(Connection& connection) const {
  const bool encrypted = connection.socket->is_encrypted();
  const std::optional<std::uint8_t> first = connection.socket->first_byte();
  if (!first || !(encrypted ? context_.begins_plain(*first) : *first == kTlsByte)) return true;
  connection.client->count_refusal(encrypted ? "tls_required" : "tls_not_configured");
  connection.client->end_for(ListenerPeer::Ending::server);
  return false;
}

void ListenerServer::Loop::consume(const Shared& connection, std::string_view& input) {
  Connection& one = *connection;
  while (!input.empty() && !one.client->has_ended()) {
    one.wait = reason_to_wait(one, input.front());
    if (one.wait != Wait::none) return;
    const std::size_t expected = one.client->is_within_packet() ? one.client->expected_bytes() : 0;
    const bool is_large = expected > kSmallBytes;
    if (!one.client->is_within_packet()) {
      one.packet_began = now_;
      one.received_before_packet = one.received - std::min<std::uint64_t>(one.received, input.size());
    }
    const bool is_complete = one.client->read(input);
    if (one.client->has_ended()) return;
    one.wait_began = now_;
    one.stalled = is_complete && !handle(connection, is_large);
    if (is_large) set_large_bytes(one, one.stalled ? expected : one.client->held_bytes());
    if (one.stalled) return;
  }
}

ListenerServer::Loop::Wait ListenerServer::Loop::reason_to_wait(const Connection& connection, char next) const {
  if (connection.client->output().size() > kSmallBytes) return Wait::output;
  const ListenerPeer& reader = *connection.client;
  const bool may_be_message = reader.is_within_packet() || reader.may_begin_message(next);
  if (connection.client->is_logged_in() && may_be_message &&
      (connection.queued >= kListenerReceiveMaximum || small_bytes_ >= kQueueBytes))
    return Wait::commit;
  if (!reader.is_within_packet() || reader.expected_bytes() <= kSmallBytes) return Wait::none;
  // A large packet may grow only if all of it would fit beside what the others hold now. The one that grew last can
  // therefore always finish, so partly received packets cannot deadlock.
  const std::size_t limit = options_.max_buffered_bytes;
  const bool fits = large_bytes_ - connection.large_bytes <= limit - std::min(reader.expected_bytes(), limit / 2);
  return fits ? Wait::none : Wait::memory;
}

// Returns false if the packet must wait.
bool ListenerServer::Loop::handle(const Shared& connection, bool is_large) {
  ListenerPeer& client = *connection->client;
  ListenerPeer::Step step = client.handle();
  if (client.is_logged_in() && !std::exchange(connection->is_watched, true) &&
      (client.keep_alive().count() == 0 || client.keep_alive() > kLongKeepAlive))
    connection->socket->probe_when_idle();
  if (step.must_wait) {
    connection->wait = Wait::commit;
    return false;
  }
  if (const auto old = step.replaced == 0 ? connections_.end() : connections_.find(step.replaced);
      old != connections_.end()) {
    old->second->replaced = old->second->readable = true;
    activate(old->second);
  }
  if (!step.message) return true;

  Incoming& message = *step.message;
  const Envelope& envelope = message.envelope;
  const std::size_t large = is_large ? envelope.payload.size() : 0;
  const std::size_t small = sizeof(Incoming) + sizeof(Queued) + sizeof(Header) * envelope.headers.size() +
                            encoded_size("", envelope) + step.receipt.reply.size() - large;
  small_bytes_ += small;
  large_bytes_ += large;
  ++connection->queued;
  message.receipt = listener_receipt(next_number_, step.wish);
  queued_.emplace_hint(queued_.end(), next_number_++, Queued{connection, std::move(step.receipt), small, large});
  arrivals_.push_back(std::move(message));
  return true;
}

void ListenerServer::Loop::set_large_bytes(Connection& connection, std::size_t bytes) {
  if (bytes < connection.large_bytes) wake_waiting();
  large_bytes_ = large_bytes_ - connection.large_bytes + bytes;
  connection.large_bytes = bytes;
}

void ListenerServer::Loop::flush(const Shared& connection) {
  Connection& one = *connection;
  if (!one.socket || one.is_draining()) return;
  write(one);
  if (one.client->is_finished() && one.client->output().empty()) {
    // A client that has vanished must not delay a stop.
    if (one.input_ended || (!listener_ && now_ - one.wrote_at > kDrainTime)) return close(one);
    one.socket->finish();
    one.drain_until = now_ + kDrainTime;
    one.readable = true;
    activate(connection);
  } else if (one.wait == Wait::output && one.client->output().size() <= kSmallBytes) {
    activate(connection);
  }
  next_deadline_ = std::min(next_deadline_, deadline_of(one).at);
}

void ListenerServer::Loop::write(Connection& connection) {
  std::string& output = connection.client->output();
  while (!output.empty()) {
    // If the client has gone, its input may still hold messages.
    const std::size_t written = connection.socket->write(output).value_or(output.size());
    if (written == 0) {
      connection.output_stuck_at = std::min(connection.output_stuck_at, now_);
      return;
    }
    output.erase(0, written);
    connection.wrote_at = now_;
    connection.output_stuck_at = Nanoseconds::max();
  }
  if (output.capacity() > kSmallBytes / 16) output.shrink_to_fit();
}

// For input that arrives after the client has ended.
void ListenerServer::Loop::skip(Connection& connection, std::string_view input) {
  connection.client->skip_input(std::exchange(connection.unread, {}));
  connection.client->skip_input(input);
}

// The caller holds a reference. Messages in the inbox keep the rest of the connection until their outcomes.
void ListenerServer::Loop::close(Connection& connection) {
  skip(connection, {});
  for (std::size_t reads = 0; connection.client->is_logged_in() && reads < kReadsAtClose; ++reads) {
    const std::size_t size = connection.socket->read(buffer_).value_or(0);
    if (size == 0) break;
    connection.client->note_input({buffer_.data(), size});
    skip(connection, {buffer_.data(), size});
  }
  connection.client->close();
  connection.socket.reset();
  set_large_bytes(connection, 0);
  if (std::exchange(connection.is_waiting, false))
    std::erase_if(waiting_, [&](const Shared& other) { return other.get() == &connection; });
  connections_.erase(connection.id);
  accept_postponed_ = false;
}

void ListenerServer::Loop::accept() {
  if (!listener_) may_accept_ = false;
  for (std::size_t count = 0; may_accept_ && !accept_postponed_ && count < kSpareConnections; ++count) {
    const bool is_full = connections_.size() >= options_.max_connections + kSpareConnections;
    const Shared displaced = is_full ? slowest_login() : nullptr;
    const bool may_try = !is_full || displaced;
    Descriptor socket(may_try ? ::accept4(listener_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC) : -1);
    if (!socket && may_try && errno == EAGAIN) {
      may_accept_ = false;
    } else if (!socket || !watch(socket.get(), ++last_id_, EPOLLIN | EPOLLOUT | EPOLLRDHUP)) {
      // Out of connections, or probably of descriptors.
      accept_postponed_ = true;
      next_deadline_ = now_;
    } else {
      if (displaced) {
        if (displaced->received > 0) displaced->client->count_refusal("too_many_connections");
        close(*displaced);
      }
      if (const std::string_view greeting = context_.greeting(); !greeting.empty())
        ::send(socket.get(), greeting.data(), greeting.size(), MSG_NOSIGNAL);  // a failure shows at the first read
      activate(connections_[last_id_] =
                   std::make_shared<Connection>(context_, last_id_, std::move(socket), certificate_.current()));
    }
  }
}

ListenerServer::Loop::Shared ListenerServer::Loop::slowest_login() const {
  Shared slowest;
  for (const auto& [id, connection] : connections_) {
    if (connection->client->is_logged_in() || now_ - connection->opened_at < kLoginGrace) continue;
    if (!slowest || id < slowest->id) slowest = connection;
  }
  return slowest;
}

ListenerServer::Loop::Deadline ListenerServer::Loop::deadline_of(const Connection& connection) const {
  const ListenerPeer& client = *connection.client;
  if (connection.is_draining()) return {connection.drain_until};
  if (connection.output_stuck_at != Nanoseconds::max())
    return {connection.output_stuck_at + options_.timeout, "timeout"};
  if (client.has_ended()) return {};
  if (!client.is_logged_in()) {
    const bool in_handshake = connection.socket->is_in_handshake();
    const bool after_handshake = connection.socket->is_encrypted() && !in_handshake;
    const std::string_view refusal = in_handshake ? "tls_handshake" : "timeout";
    return {connection.opened_at + options_.timeout * (after_handshake ? 2 : 1),
            connection.received > 0 ? refusal : std::string_view()};
  }
  if (connection.wait == Wait::memory) return {connection.wait_began + options_.timeout, "busy"};
  if (connection.wait != Wait::none) return {};
  if (connection.client->is_within_packet()) {
    const auto earned = std::chrono::seconds(static_cast<std::int64_t>(
        (connection.received - connection.received_before_packet) / options_.min_bytes_per_second));
    return {std::min<Nanoseconds>(connection.heard_at, connection.packet_began + earned) + options_.timeout, "timeout"};
  }
  if (client.keep_alive().count() == 0) return {client.resend_at()};
  return {std::min(client.resend_at(), connection.heard_at + client.keep_alive() * 3 / 2)};
}

void ListenerServer::Loop::sweep() {
  swept_at_ = now_;
  next_deadline_ = Nanoseconds::max();
  accept_postponed_ = false;
  std::vector<std::pair<Shared, std::string_view>> late;
  for (const auto& [id, connection] : connections_) {
    const Deadline deadline = deadline_of(*connection);
    if (now_ >= deadline.at) {
      late.emplace_back(connection, deadline.refusal);
    } else {
      next_deadline_ = std::min(next_deadline_, deadline.at);
    }
  }
  for (const auto& [connection, refusal] : late) {
    if (!refusal.empty()) connection->client->count_refusal(refusal);
    const bool declines_message = connection->wait == Wait::memory || now_ >= connection->client->resend_at();
    if (!declines_message) connection->client->end_for(ListenerPeer::Ending::link);
    if (connection->is_draining() || !connection->client->output().empty() || connection->queued == 0) {
      close(*connection);
    } else {  // its messages are acknowledged first
      connection->client->end_for(ListenerPeer::Ending::server);
      activate(connection);
    }
  }
}

Result<std::unique_ptr<ListenerServer>> ListenerServer::start(ListenerProtocol& context) {
  auto loop = std::make_unique<Loop>(context);
  HOLDFAST_TRY(loop->listen());
  return std::unique_ptr<ListenerServer>(new ListenerServer(std::move(loop)));
}

ListenerServer::ListenerServer(std::unique_ptr<Loop> loop)
    : loop_(std::move(loop)), thread_([this] {
        ::pthread_setname_np(::pthread_self(), loop_->thread_name());
        block_broken_pipe_signal();
        loop_->run();
        is_destroyed_.wait(false);
        loop_->finish();
      }) {}

ListenerServer::~ListenerServer() {
  loop_->stop();
  is_destroyed_ = true;
  is_destroyed_.notify_one();
  thread_.join();
}

}  // namespace holdfast
