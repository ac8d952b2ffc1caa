#include "appliance/base/http/http_server.h"

#include <fmt/format.h>
#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/status.hpp>
#include <deque>
#include <map>
#include <mutex>
#include <set>
#include <thread>
#include <utility>

#include "appliance/base/http/loop_loan.h"
#include "appliance/base/http/request_head.h"
#include "appliance/base/http/request_parser.h"
#include "appliance/base/http/server_certificate.h"
#include "appliance/base/http/server_socket.h"
#include "appliance/base/http/tls_stream.h"
#include "appliance/base/progress.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;
using Tcp = asio::ip::tcp;
using NetError = boost::system::error_code;

constexpr std::size_t kReadBytes = 4096;
constexpr std::size_t kTlsRecordSize = std::size_t{16} << 10;
constexpr std::size_t kLargeReadBytes = std::size_t{64} << 10;
// Smaller bodies do not count against max_buffered_bytes, because max_connections bounds them.
constexpr std::size_t kSmallBodyBytes = std::size_t{16} << 10;
// Connections beyond max_connections that are being refused. Any further ones wait in the kernel's queue.
constexpr std::size_t kMaxSurplus = 64;
// Closing a socket with unread data resets it, and the client may lose the response. So it is drained for this long.
constexpr Nanoseconds kDrainTime = std::chrono::seconds(2);
constexpr Nanoseconds kStopTime = std::chrono::seconds(1);
constexpr Nanoseconds kSweepInterval = std::chrono::milliseconds(250);
// Responses that are written before the sockets are read again. A commit releases many responses at once; writing
// them all first would leave the committing thread idle, and then this one while the next large batch is synced.
constexpr std::size_t kResponsesPerTurn = 16;

class Connection;

// The capacity for `needed` bytes of a body of at most `largest`. Capacities are `largest` halved repeatedly, so that
// the two copies that exist while a body is moved are together no larger than the new capacity.
std::size_t body_capacity(std::size_t needed, std::size_t largest) {
  std::size_t capacity = largest;
  while (capacity > 1 && capacity / 2 >= needed) capacity /= 2;
  return capacity;
}

// Whether a transfer coding would remain after the chunks are joined.
bool has_other_transfer_coding(const ServerRequest& request) {
  for (const Header& header : request.headers) {
    if (!equal_ignoring_case(header.name, "Transfer-Encoding")) continue;
    std::string rest = in_lower_case(header.value);
    for (const std::string_view known : {"chunked", "identity"}) {
      if (const std::size_t at = rest.find(known); at != std::string::npos) rest.erase(at, known.size());
    }
    if (rest.find_first_not_of(", \t") != std::string::npos) return true;
  }
  return false;
}

ServerResponse malformed_response(std::string_view why) {
  return error_response(400, "malformed", fmt::format("invalid HTTP/1.1 request: {}", why));
}

}  // namespace

// Everything but `context`, `loan` and send() belongs to the thread that runs the context.
class HttpServer::State : public std::enable_shared_from_this<State> {
 public:
  State(ServerOptions options_in, ServerHandlers handlers_in)
      : options(std::move(options_in)), handlers(std::move(handlers_in)) {}

  Result<void> start();
  void stop();
  std::uint16_t port() const { return port_; }
  bool stopping() const { return stopping_; }

  // Calls the connection's resume() once its wanted_bytes() of max_buffered_bytes are reserved for it.
  void reserve(const std::shared_ptr<Connection>& connection);
  void release(std::size_t bytes);
  void remove(const std::shared_ptr<Connection>& connection);
  void send(std::weak_ptr<Connection> connection, ServerResponse response);
  // `newest` has to wait for its body.
  void limit_uploads(const Connection& newest);
  // Deadlines are checked no later than at that time, but not more often than every kSweepInterval.
  void schedule_sweep(Nanoseconds due = Nanoseconds(0));

  const ServerOptions options;
  const ServerHandlers handlers;
  asio::io_context context{1};
  LoopLoan loan{context};

 private:
  void accept();
  void admit(Tcp::socket socket);
  void sweep();
  void write_responses();
  bool may_grow(const Connection& connection) const;
  void displace_most_silent();
  void displace_slow_uploads();
  bool displace_oldest_upload(Nanoseconds began_before);
  void yield_to_handler();

  using Outgoing = std::pair<std::weak_ptr<Connection>, ServerResponse>;
  std::mutex outbox_mutex_;
  std::deque<Outgoing> outbox_;  // at most one per connection; write_responses() is posted while it is not empty
  std::vector<Outgoing> turn_;

  Tcp::acceptor acceptor_{context};
  asio::steady_timer sweep_timer_{context};
  ServerCertificate certificate_{options.tls_cert, options.tls_key};
  std::set<std::shared_ptr<Connection>> connections_;
  std::deque<std::weak_ptr<Connection>> waiting_;
  std::size_t surplus_ = 0;
  std::uint16_t port_ = 0;
  Nanoseconds sweep_at_ = Nanoseconds::max();
  bool accepting_ = false, stopping_ = false;
  std::thread thread_;
};

namespace {

// Reads a request, hands it over, writes the response, and repeats.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  Connection(HttpServer::State& server, Tcp::socket socket, bool surplus)
      : server_(server),
        options_(server.options),
        socket_(std::move(socket)),
        surplus_(surplus),
        client_{peer_address(socket_.native_handle())},
        head_(options_.max_header_bytes) {}

  bool is_surplus() const { return surplus_; }
  bool awaits_memory() const { return phase_ == Phase::awaiting_memory; }
  bool is_uploading() const { return phase_ == Phase::body || phase_ == Phase::awaiting_memory; }
  bool is_handled() const { return phase_ == Phase::handling; }
  Nanoseconds next_check() const { return phase_ == Phase::idle ? deadline_ : Nanoseconds(0); }
  const ServerClient& client() const { return client_; }
  Nanoseconds heard_at() const { return heard_at_; }
  Nanoseconds request_began() const { return request_began_; }
  // For the body: what it holds, what it needs to hold next, and the most that it can need.
  std::size_t reserved_bytes() const { return reserved_; }
  std::size_t wanted_bytes() const { return wanted_; }
  std::size_t largest_bytes() const { return largest_; }

  void start(SSL_CTX* tls) {
    NetError ignored;
    socket_.set_option(Tcp::no_delay(true), ignored);
    const Nanoseconds limit = surplus_ ? std::min(kDrainTime, options_.timeout) : options_.timeout;
    if (tls == nullptr) return await_request(limit);
    enter(Phase::idle, limit);
    tls_.emplace(socket_, tls).handshake([self = shared_from_this(), limit](const NetError& failed, std::size_t) {
      if (failed) return self->on_failed_handshake(failed);
      self->note_input();
      self->await_request(limit);
    });
  }

  void resume() {
    reserved_ = wanted_;
    // The wait is not the client's fault, so it does not count against the minimum rate.
    body_began_ += Progress::now() - wait_began_;
    enter(Phase::body, options_.timeout);
    asio::post(server_.context, [self = shared_from_this()] { self->parse(); });
  }

  void check_deadline(Nanoseconds now) {
    if (now - time_for_partial_record() < deadline_) return;
    if (phase_ == Phase::awaiting_memory)
      return refuse(error_response(503, "busy", "too many large requests are in progress; try again"));
    if (phase_ != Phase::headers && phase_ != Phase::body) return close();
    // The pending read completes with an error, and then sends the response.
    enter(Phase::timed_out, kDrainTime);
    NetError ignored;
    // OpenSSL writes nothing more once it has seen the end of the stream.
    tls_ ? socket_.cancel(ignored) : socket_.shutdown(Tcp::socket::shutdown_receive, ignored);
  }

  void displace() {
    if (is_uploading()) report_refusal("displaced", 0);
    close();
  }

  void send(const ServerResponse& response) {
    if (phase_ == Phase::handling) respond(response);
  }

  void stop() {
    if (phase_ != Phase::handling && phase_ != Phase::writing) return close();
    deadline_ = Progress::now() + kStopTime;
  }

 private:
  enum class Phase : std::uint8_t {
    idle,
    headers,
    awaiting_memory,
    body,
    timed_out,
    handling,
    writing,
    closing,
    closed
  };

  void enter(Phase phase, Nanoseconds limit) {
    phase_ = phase;
    deadline_ = Progress::now() + limit;
    server_.schedule_sweep(next_check());
  }

  void note_input() {
    heard_at_ = Progress::now();
    if (tls_) tls_bytes_used_ = tls_->bytes_received();
  }

  // Nothing of a TLS record can be read until all of it has arrived, which can take minutes on a slow link.
  Nanoseconds time_for_partial_record() const {
    if (!tls_ || tls_bytes_used_ == 0 || server_.stopping()) return Nanoseconds(0);
    const std::uint64_t bytes = std::min<std::uint64_t>(tls_->bytes_received() - tls_bytes_used_, kTlsRecordSize);
    return std::chrono::seconds(bytes / options_.min_bytes_per_second);
  }

  void on_failed_handshake(const NetError& failed) {
    const bool plain = failed.category() == asio::error::get_ssl_category() &&
                       ERR_GET_REASON(static_cast<unsigned>(failed.value())) == SSL_R_HTTP_REQUEST;
    if (tls_ && tls_->bytes_received() > 0) report_refusal(plain ? "tls_required" : "tls_handshake", 0);
    close();
  }

  void report_refusal(std::string_view code, int status) {
    const bool carried_data = std::exchange(lacked_length_, false) || head_.carries_data();
    if (server_.handlers.refused && !server_.stopping())
      server_.handlers.refused({client_, code, status, carried_data, had_authorization_});
  }

  void await_request(Nanoseconds limit) {
    if (phase_ == Phase::closed) return;
    parser_ = std::make_unique<RequestParser>();
    parser_->header_limit(static_cast<std::uint32_t>(options_.max_header_bytes));
    // Set in on_headers() instead, so that `screen` comes first.
    parser_->body_limit(UINT64_MAX);
    head_.clear();
    head_only_ = had_authorization_ = upload_counted_ = false;
    enter(Phase::idle, limit);
    parse();
  }

  std::string_view unparsed() const { return {static_cast<const char*>(input_.data().data()), input_.size()}; }

  void read() {
    const auto space = input_.prepare(std::clamp(reserved_, kReadBytes, kLargeReadBytes));
    auto done = [self = shared_from_this()](const NetError& failed, std::size_t size) { self->on_read(failed, size); };
    tls_ ? tls_->read_some(space, std::move(done)) : socket_.async_read_some(space, std::move(done));
  }

  void on_read(const NetError& failed, std::size_t size) {
    note_input();
    if (phase_ == Phase::timed_out)
      return refuse(error_response(408, "timeout", "the request arrived too slowly; send it again"));
    if (failed && (phase_ == Phase::headers || phase_ == Phase::body)) report_refusal("incomplete", 0);
    if (failed || phase_ == Phase::closed) return close();
    input_.commit(size);
    if (phase_ == Phase::closing) return drain();
    if (phase_ == Phase::body) {
      // The minimum rate counts payload only, so that endless chunk framing earns no time.
      const auto earned = std::chrono::seconds(parser_->request().body.size() / options_.min_bytes_per_second);
      deadline_ = std::min(Progress::now(), body_began_ + earned) + options_.timeout;
    }
    parse();
  }

  void drain() {
    if (lacked_length_ && leading_line_ends(unparsed()) < input_.size()) {
      const ServerResponse unsent = length_required_response();
      report_refusal(unsent.error_code, unsent.status);
    }
    input_.clear();
    read();
  }

  void parse() {
    if (phase_ == Phase::idle) {
      input_.consume(leading_line_ends(unparsed()));
      if (input_.size() == 0) return read();
      enter(Phase::headers, surplus_ ? kDrainTime : options_.timeout);
    }
    if (phase_ == Phase::headers && !parse_head()) return;
    while (phase_ == Phase::body) {
      if (parser_->is_done()) return dispatch();
      if (std::exchange(expects_continue_, false)) {
        output_ = "HTTP/1.1 100 Continue\r\n\r\n";
        return write();
      }
      if (input_.size() == 0) {
        if (!std::exchange(upload_counted_, true)) server_.limit_uploads(*this);
        return read();
      }
      if (!make_space() || !parse_body()) return;
    }
  }

  ServerResponse headers_too_large() const {
    return error_response(431, "headers_too_large",
                          "the request's headers exceed " + bytes_text(options_.max_header_bytes));
  }

  ServerResponse body_too_large() const {
    return error_response(413, "too_large", "the request's body exceeds " + bytes_text(client_.max_body_bytes));
  }

  ServerResponse response_to(const NetError& failed) const {
    if (failed == http::error::header_limit) return headers_too_large();
    return failed == http::error::body_limit ? body_too_large() : malformed_response(failed.message());
  }

  // The next four return false if the request was refused or has to wait.
  bool parse_head() {
    input_.consume(head_.add(unparsed()));
    switch (head_.state()) {
      case RequestHead::State::incomplete:
        read();
        break;
      case RequestHead::State::too_large:
        refuse(headers_too_large());
        break;
      case RequestHead::State::malformed:
        // After a request without a length, this is probably its body.
        refuse(lacked_length_ ? length_required_response()
                              : malformed_response("the first line must be like POST /path HTTP/1.1"));
        break;
      case RequestHead::State::tls:
        refuse(error_response(400, "tls_not_configured", "this port serves plain HTTP; use http://"));
        break;
      case RequestHead::State::complete:
        lacked_length_ = false;
        NetError failed;
        parser_->put(asio::const_buffer(head_.text().data(), head_.text().size()), failed);
        if (!failed) return on_headers();
        refuse(response_to(failed));
    }
    return false;
  }

  bool parse_body() {
    // Beast does not limit chunk headers and trailers.
    const std::string_view piece = unparsed().substr(0, parser_->chunked() ? options_.max_header_bytes : input_.size());
    NetError failed;
    const std::size_t used = parser_->put(asio::const_buffer(piece.data(), piece.size()), failed);
    if (!failed) {
      input_.consume(used);
      return true;
    }
    if (failed != http::error::need_more) {
      refuse(response_to(failed));
    } else if (has_bare_line_feed(piece)) {
      refuse(malformed_response("the lines of a chunked body must end in CRLF"));
    } else if (piece.size() == options_.max_header_bytes) {
      refuse(headers_too_large());
    } else {
      input_.consume(used);
      read();
    }
    return false;
  }

  bool make_space() {
    Bytes& body = parser_->request().body;
    const std::size_t needed = std::min(largest_, body.size() + input_.size());
    if (needed > std::max(kSmallBodyBytes, reserved_)) {
      wanted_ = body_capacity(needed, largest_);
      wait_began_ = Progress::now();
      enter(Phase::awaiting_memory, options_.timeout);
      server_.reserve(shared_from_this());
      return false;
    }
    if (needed > body.capacity())
      body.reserve(reserved_ > 0 ? reserved_ : std::min(kSmallBodyBytes, body_capacity(needed, largest_)));
    return true;
  }

  bool on_headers() {
    const ServerRequest& request = parser_->request();
    head_only_ = request.method == "HEAD";
    old_protocol_ = parser_->is_http_1_0();
    had_authorization_ = request.header("Authorization").has_value();
    if (auto refusal = screen(request)) {
      refuse(*refusal);
      return false;
    }
    expects_continue_ = !old_protocol_ && equal_ignoring_case(request.header("Expect").value_or(""), "100-continue");
    // From here on, Beast compares the declared size of each chunk with the limit.
    parser_->body_limit(client_.max_body_bytes);
    largest_ = static_cast<std::size_t>(parser_->content_length().value_or(client_.max_body_bytes));
    body_began_ = request_began_ = Progress::now();
    enter(Phase::body, options_.timeout);
    return true;
  }

  std::optional<ServerResponse> screen(const ServerRequest& request) {
    // The handler comes first, so that each refusal has the client's name.
    client_.name.clear();
    client_.max_body_bytes = options_.max_body_bytes;
    auto refusal = server_.handlers.screen ? server_.handlers.screen(request, client_) : std::nullopt;
    if (surplus_)
      return error_response(429, "too_many_connections",
                            fmt::format("all {} connections are in use; try again", options_.max_connections));
    // Beast would take the body for the next request.
    if (request.header("Transfer-Encoding") && !parser_->chunked())
      return malformed_response("unsupported Transfer-Encoding; use chunked or Content-Length");
    if (parser_->chunked() && has_other_transfer_coding(request))
      return error_response(501, "transfer_encoding",
                            "Transfer-Encoding can only be chunked; name any compression in Content-Encoding");
    if (refusal) return refusal;
    if (parser_->content_length().value_or(0) > client_.max_body_bytes) return body_too_large();
    if (request.lacks_length()) {
      // A body that follows would be acknowledged and lost.
      const std::string_view following = unparsed().substr(leading_line_ends(unparsed()));
      if (!following.empty() && !starts_like_request(following)) return length_required_response();
    }
    return std::nullopt;
  }

  void dispatch() {
    phase_ = Phase::handling;
    deadline_ = Nanoseconds::max();
    // HTTP/1.0 has no chunks, so a proxy may have framed this request differently (RFC 9112, section 6.1).
    keep_alive_ = parser_->keep_alive() && !(old_protocol_ && parser_->chunked());
    lacked_length_ = parser_->request().lacks_length();
    if (reserved_ > 0) input_.shrink_to_fit();
    server_.handlers.handle(std::move(parser_->request()),
                            [server = server_.weak_from_this(), weak = weak_from_this()](ServerResponse response) {
                              if (const auto running = server.lock()) running->send(weak, std::move(response));
                            });
    if (options_.handler_drops_body) server_.release(std::exchange(reserved_, 0));
  }

  // The rest of the request is unread, so the connection cannot be used again.
  void refuse(const ServerResponse& response) {
    keep_alive_ = false;
    respond(response);
  }

  void respond(const ServerResponse& response) {
    parser_.reset();
    heard_at_ = Progress::now();  // the client's silence counts from here
    keep_alive_ = keep_alive_ && !server_.stopping();
    enter(Phase::writing, server_.stopping() ? kStopTime
                                             : options_.timeout + std::chrono::seconds(response.body.size() /
                                                                                       options_.min_bytes_per_second));
    server_.release(std::exchange(reserved_, 0));
    if (server_.handlers.responded) server_.handlers.responded(response.status);
    if (!response.error_code.empty()) report_refusal(response.error_code, response.status);
    const auto reason = http::obsolete_reason(http::int_to_status(static_cast<unsigned>(response.status)));
    output_.assign("HTTP/1.1 ")
        .append(std::to_string(response.status))
        .append(" ")
        .append(reason.data(), reason.size());
    const bool has_content = response.status != 204;
    if (has_content) {
      output_.append("\r\nContent-Type: ").append(response.content_type);
      output_.append("\r\nContent-Length: ").append(std::to_string(response.body.size()));
    }
    output_ += "\r\n";
    if (!keep_alive_ || old_protocol_) output_ += keep_alive_ ? "Connection: keep-alive\r\n" : "Connection: close\r\n";
    for (const Header& header : response.headers) output_ += fmt::format("{}: {}\r\n", header.name, header.value);
    output_ += "\r\n";
    if (has_content && !head_only_) output_ += response.body;
    write();
  }

  void write() {
    auto done = [self = shared_from_this()](const NetError& failed, std::size_t) { self->on_written(failed); };
    tls_ ? tls_->write_all(asio::buffer(output_), std::move(done))
         : asio::async_write(socket_, asio::buffer(output_), std::move(done));
  }

  void on_written(const NetError& failed) {
    heard_at_ = Progress::now();
    if (output_.capacity() > kReadBytes) std::string().swap(output_);
    if (phase_ == Phase::body && !failed) return parse();  // after 100 Continue
    if (failed || phase_ != Phase::writing || server_.stopping()) return close();
    if (keep_alive_) return await_request(options_.idle_timeout);
    enter(Phase::closing, kDrainTime);
    NetError ignored;
    socket_.shutdown(Tcp::socket::shutdown_send, ignored);
    drain();
  }

  void close() {
    if (std::exchange(phase_, Phase::closed) == Phase::closed) return;
    NetError ignored;
    socket_.close(ignored);
    parser_.reset();
    server_.release(std::exchange(reserved_, 0));
    server_.remove(shared_from_this());
  }

  HttpServer::State& server_;
  const ServerOptions& options_;
  Tcp::socket socket_;
  std::optional<TlsStream> tls_;
  std::uint64_t tls_bytes_used_ = 0;  // bytes_received() when the last read ended; 0 during the handshake
  const bool surplus_;
  ServerClient client_;
  RequestHead head_;
  Phase phase_ = Phase::idle;
  Nanoseconds deadline_{0}, body_began_{0}, wait_began_{0}, request_began_{0}, heard_at_ = Progress::now();
  boost::beast::flat_buffer input_;
  std::unique_ptr<RequestParser> parser_;
  std::string output_;
  std::size_t reserved_ = 0, wanted_ = 0, largest_ = 0;
  bool head_only_ = false, old_protocol_ = false, expects_continue_ = false, keep_alive_ = false;
  bool had_authorization_ = false, upload_counted_ = false;
  bool lacked_length_ = false;  // the request that was handled last; a body may yet follow it
};

}  // namespace

Result<void> HttpServer::State::start() {
  HOLDFAST_TRY(certificate_.load());
  const auto socket = open_listener(options.listen);
  if (!socket) return socket.error();
  NetError failed;
  acceptor_.assign(options.listen.host.find(':') == std::string::npos ? Tcp::v4() : Tcp::v6(), *socket, failed);
  if (failed) {
    ::close(*socket);
    return Error{ErrorKind::unavailable, "cannot listen on " + options.listen.text() + ": " + failed.message()};
  }
  port_ = acceptor_.local_endpoint(failed).port();
  accept();
  thread_ = std::thread([this] {
    ::pthread_setname_np(::pthread_self(), "http");
    block_broken_pipe_signal();
    context.run();
  });
  return {};
}

void HttpServer::State::stop() {
  asio::post(context, [this] {
    stopping_ = true;
    NetError ignored;
    acceptor_.close(ignored);
    for (const auto& connection : std::set(connections_)) connection->stop();
    if (connections_.empty()) context.stop();
  });
  thread_.join();
}

void HttpServer::State::accept() {
  if (accepting_ || stopping_ || surplus_ >= kMaxSurplus) return;
  accepting_ = true;
  acceptor_.async_accept([this](const NetError& failed, Tcp::socket socket) {
    accepting_ = false;
    // Probably out of descriptors: the sweep tries again.
    if (failed || stopping_) return schedule_sweep();
    admit(std::move(socket));
    accept();
  });
}

void HttpServer::State::admit(Tcp::socket socket) {
  if (options.displacement && connections_.size() - surplus_ >= options.max_connections) displace_most_silent();
  const bool surplus = connections_.size() - surplus_ >= options.max_connections;
  surplus_ += surplus ? 1U : 0U;
  const auto connection = std::make_shared<Connection>(*this, std::move(socket), surplus);
  connections_.insert(connection);
  connection->start(certificate_.current());
}

void HttpServer::State::remove(const std::shared_ptr<Connection>& connection) {
  surplus_ -= connection->is_surplus() ? 1U : 0U;
  connections_.erase(connection);
  if (stopping_ && connections_.empty()) context.stop();
  accept();
}

void HttpServer::State::send(std::weak_ptr<Connection> connection, ServerResponse response) {
  std::unique_lock lock(outbox_mutex_);
  outbox_.emplace_back(std::move(connection), std::move(response));
  if (outbox_.size() > 1) return;
  lock.unlock();
  asio::post(context, [this] { write_responses(); });
}

void HttpServer::State::write_responses() {
  std::unique_lock lock(outbox_mutex_);
  for (; !outbox_.empty() && turn_.size() < kResponsesPerTurn; outbox_.pop_front())
    turn_.push_back(std::move(outbox_.front()));
  const bool more = !outbox_.empty();
  lock.unlock();
  for (const auto& [weak, response] : turn_) {
    if (const auto connection = weak.lock()) connection->send(response);
  }
  turn_.clear();
  if (more) asio::post(context, [this] { write_responses(); });
}

// One timer for all deadlines is cheaper than setting one for each read. It repeats only while requests are in
// progress.
void HttpServer::State::schedule_sweep(Nanoseconds due) {
  const Nanoseconds now = Progress::now(), at = std::max(due, now + kSweepInterval);
  if (at >= sweep_at_) return;
  sweep_at_ = at;
  sweep_timer_.expires_after(at - now);
  sweep_timer_.async_wait([this](const NetError& cancelled) {
    if (!cancelled) sweep();
  });
}

void HttpServer::State::sweep() {
  sweep_at_ = Nanoseconds::max();
  const Nanoseconds now = Progress::now();
  for (const auto& connection : std::vector(connections_.begin(), connections_.end())) connection->check_deadline(now);
  yield_to_handler();
  release(0);  // the handler may have freed memory
  displace_slow_uploads();
  Nanoseconds next = Nanoseconds::max();
  for (const auto& connection : connections_) next = std::min(next, connection->next_check());
  schedule_sweep(next);
  accept();
}

// Bodies that already hold memory go first, because finishing them frees it.
void HttpServer::State::reserve(const std::shared_ptr<Connection>& connection) {
  waiting_.insert(connection->reserved_bytes() > 0 ? waiting_.begin() : waiting_.end(), connection);
  release(0);
  displace_slow_uploads();
}

void HttpServer::State::displace_most_silent() {
  std::shared_ptr<Connection> chosen;
  for (const auto& connection : connections_) {
    if (connection->is_handled() || connection->is_surplus()) continue;
    if (!chosen || connection->heard_at() < chosen->heard_at()) chosen = connection;
  }
  if (chosen) chosen->displace();
}

// A name may be no secret. Counting by address keeps those who misuse it from displacing its owner.
void HttpServer::State::limit_uploads(const Connection& newest) {
  if (!options.displacement || newest.client().name.empty()) return;
  std::vector<std::shared_ptr<Connection>> others;
  std::map<std::string, int> by_address{{newest.client().address, 1}};
  for (const auto& connection : connections_) {
    if (connection.get() == &newest || !connection->is_uploading() || connection->client().name != newest.client().name)
      continue;
    others.push_back(connection);
    ++by_address[connection->client().address];
  }
  if (others.empty() || others.size() < options.displacement->uploads_per_client) return;
  std::ranges::min(others, {}, [&](const auto& other) {
    return std::pair(-by_address[other->client().address], other->heard_at());
  })->displace();
}

void HttpServer::State::displace_slow_uploads() {
  while (options.displacement && !waiting_.empty()) {
    Nanoseconds limit = Nanoseconds::min();
    for (const auto& weak : waiting_) {
      if (const auto waiter = weak.lock(); waiter && waiter->awaits_memory())
        limit = std::max(limit, waiter->request_began());
    }
    if (!displace_oldest_upload(std::min(limit, Progress::now() - options.displacement->slow_upload))) return;
  }
}

// Returns false if none that holds memory began before that time.
bool HttpServer::State::displace_oldest_upload(Nanoseconds began_before) {
  std::shared_ptr<Connection> oldest;
  for (const auto& connection : connections_) {
    if (!connection->is_uploading() || connection->reserved_bytes() == 0 || connection->request_began() >= began_before)
      continue;
    oldest = connection;
    began_before = connection->request_began();
  }
  if (oldest) oldest->displace();
  return oldest != nullptr;
}

void HttpServer::State::yield_to_handler() {
  if (!options.displacement || !handlers.memory->is_short.exchange(false)) return;
  const Displacement& rules = *options.displacement;
  while (handlers.memory->received > rules.bytes_when_short) {
    if (!displace_oldest_upload(Progress::now() - rules.slow_upload)) return;
  }
}

// A body may grow only if all of it would fit beside what the others hold now. The body that grew last can therefore
// always finish, then the one before it, and so on: partly received bodies cannot deadlock.
bool HttpServer::State::may_grow(const Connection& connection) const {
  const std::size_t limit = options.max_buffered_bytes;
  const std::size_t used = handlers.memory->received + handlers.memory->expanded;
  return used - connection.reserved_bytes() <= limit - std::min(connection.largest_bytes(), limit / 2);
}

void HttpServer::State::release(std::size_t bytes) {
  handlers.memory->received -= bytes;
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    const auto connection = next->lock();
    if (connection && connection->awaits_memory()) {
      // A new body does not overtake others, or small ones could keep a large one waiting for ever.
      if (connection->reserved_bytes() == 0 && next != waiting_.begin()) return;
      if (!may_grow(*connection)) {
        ++next;
        continue;
      }
      handlers.memory->received += connection->wanted_bytes() - connection->reserved_bytes();
      connection->resume();
    }
    next = waiting_.erase(next);
  }
}

Result<std::unique_ptr<HttpServer>> HttpServer::start(const ServerOptions& options, ServerHandlers handlers) {
  auto state = std::make_shared<State>(options, std::move(handlers));
  HOLDFAST_TRY(state->start());
  return std::unique_ptr<HttpServer>(new HttpServer(std::move(state)));
}

HttpServer::HttpServer(std::shared_ptr<State> state) : state_(std::move(state)) {}

// NOLINTNEXTLINE(bugprone-exception-escape): only a failed allocation can throw here, which ends the process anyway.
HttpServer::~HttpServer() {
  state_->stop();
}

void HttpServer::serve_until(const std::function<bool()>& done, Nanoseconds limit) {
  state_->loan.run_until(done, limit);
}

void HttpServer::resume() {
  state_->loan.end();
}

std::uint16_t HttpServer::port() const {
  return state_->port();
}

}  // namespace holdfast
