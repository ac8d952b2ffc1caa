#include "forwarder/targets/sql/model/sql_session.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <algorithm>
#include <mutex>

#include "crypto/secret.h"
#include "crypto/text.h"
#include "forwarder/certificate_fault.h"
#include "forwarder/code.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/net/resolve.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/net/tls_words.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr auto kLook = milliseconds(20);  // how often a connect in progress is looked at

struct Connecting {
  std::mutex mutex;
  Result<std::unique_ptr<SqlConnection>> made = Error{ErrorKind::unavailable, "the connection attempt did not finish"};
};

Result<std::unique_ptr<SqlConnection>> connect_within(const SqlServer& server, const std::stop_token& stop,
                                                      const SocketSet& sockets,
                                                      std::function<Result<std::unique_ptr<SqlConnection>>()> connect) {
  Moment deadline = steady_clock::now() + server.connect_limit;
  const Moment latest = steady_clock::now() + kSlowHandshakeFactor * server.connect_limit;
  std::uint64_t received = 0;
  const auto state = std::make_shared<Connecting>();
  auto call = BoundedCall::start([state, connect = std::move(connect)] {
    auto connected = connect();
    const std::lock_guard lock(state->mutex);
    state->made = std::move(connected);
  });
  if (!call) return Error{ErrorKind::unavailable, "too many connection attempts are stuck; check DNS and the network"};
  while (!call->wait_until(std::min(deadline, steady_clock::now() + kLook))) {
    if (stop.stop_requested()) return Error{ErrorKind::unavailable, "interrupted"};
    if (const std::uint64_t bytes = sockets.counters().received; std::exchange(received, bytes) < bytes)
      deadline = std::min(latest, steady_clock::now() + server.connect_limit);
    if (steady_clock::now() >= deadline)
      return Error{ErrorKind::unavailable, "connection timed out; check `host`, `port` and the network"};
  }
  const std::lock_guard lock(state->mutex);
  return std::move(state->made);
}

Result<std::vector<std::string>> addresses_of(const SqlServer& server) {
  constexpr std::size_t kMost = 8;
  const SqlPlace place = place_of(server);
  if (is_socket_path(place.host)) return std::vector<std::string>(1);
  std::vector<Candidate> found;
  NatsEndpoint endpoint;
  endpoint.host = place.host;
  endpoint.port = place.port;
  resolve(endpoint, kMost, found);
  if (found.empty()) return Error{ErrorKind::unavailable, "cannot resolve the host name; check `host` and DNS"};
  std::vector<std::string> literals;
  for (const Candidate& candidate : found) {
    const std::string& literal = candidate.literal;
    literals.push_back(literal.starts_with('[') ? literal.substr(1, literal.size() - 2) : literal);
  }
  return literals;
}

}  // namespace

OpenSql session_opener(SqlServer server, SqlConnect connect, bool resolve_host) {
  return [=, server = std::move(server), connect = std::move(connect)](const std::stop_token& stop) {
    const auto sockets = std::make_shared<SocketSet>(ConnectScope::current());
    const ConnectScope scope(sockets);
    auto opened = connect_within(server, stop, *sockets, [=]() -> Result<std::unique_ptr<SqlConnection>> {
      const Moment deadline = steady_clock::now() + server.connect_limit;
      const auto password = SqlPassword::read(server.password_file);
      if (!password.ok()) return password.error();
      if (!resolve_host) return connect(server, place_of(server).host, *password, deadline);
      const auto all = addresses_of(server);
      if (!all.ok()) return all.error();
      return connect_to_writable(*all, deadline, [&](const std::string& address, Moment until) {
        return connect(server, address, *password, until);
      });
    });
    if (!opened.ok()) sockets->abandon();
    return opened;
  };
}

Result<std::unique_ptr<SqlConnection>> connect_to_writable(const std::vector<std::string>& addresses, Moment deadline,
                                                           const SqlConnectTo& connect) {
  Error error{ErrorKind::unavailable, "cannot connect to the server"};
  std::unique_ptr<SqlConnection> standby;
  // A slow handshake with one address can use up the time, and then extends it.
  const Nanoseconds least = (deadline - steady_clock::now()) / static_cast<std::int64_t>(addresses.size() + 1);
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    const Moment now = steady_clock::now();
    const std::size_t shares = addresses.size() - i + (standby ? 1 : 0);  // leaves time to return the standby
    auto connected =
        connect(addresses[i], now + std::max(least, (deadline - now) / static_cast<std::int64_t>(shares)));
    if (!connected.ok()) {
      error = connected.error();
    } else if (!(*connected)->read_only()) {
      return connected;
    } else if (!standby) {
      standby = *std::move(connected);
    }
  }
  if (!standby) return error;
  return standby;
}

Error connect_error(const SqlServer& server, std::string_view words, std::string text) {
  if (server.tls == SqlTls::off) return {ErrorKind::unavailable, std::move(text)};
  for (const std::string& file : {server.tls_ca, server.tls_cert, server.tls_key}) {
    if (!file.empty() && ::access(file.c_str(), R_OK) != 0)
      return coded_error(ErrorKind::unavailable, "file_unusable", "cannot read `tls_ca`, `tls_cert` or `tls_key`");
  }
  // Neither libpq nor libmariadb has an error number for this.
  if (words.find("server does not support") != std::string_view::npos && words.find("SSL") != std::string_view::npos)
    return coded_error(ErrorKind::unavailable, "tls_unsupported", code_text("tls_unsupported"));
  const char* code = code_of_tls_words(words);
  if (*code == '\0') return {ErrorKind::unavailable, std::move(text)};
  if (std::string_view(code) == kCertificateRefused)
    return coded_error(ErrorKind::unavailable, code, certificate_fault_text(certificate_fault_of(words)));
  return coded_error(ErrorKind::unavailable, code, "TLS handshake failed");
}

void seal_session(SocketSet& sockets, Nanoseconds send_limit) {
  sockets.seal();
  sockets.for_each([&](int fd) {
    const auto set = [fd](int level, int option, int value) {
      (void)::setsockopt(fd, level, option, &value, sizeof value);
    };
    set(SOL_SOCKET, SO_KEEPALIVE, 1);
    set(IPPROTO_TCP, TCP_KEEPIDLE, 30);
    set(IPPROTO_TCP, TCP_KEEPINTVL, 10);
    set(IPPROTO_TCP, TCP_KEEPCNT, 3);
    bound_sending(fd, std::chrono::duration_cast<milliseconds>(send_limit));
  });
}

SqlWatch::SqlWatch(int fd, const SqlServer& server)
    : limit_(server.statement_limit * 3 / 2),
      watch_(
          limit_, [this] { return socket_.counters().acknowledged; },
          [this] {
            if (steady_clock::now() >= earliest_end_.load()) socket_.shut_down();
          }) {
  socket_.add(fd);
  seal_session(socket_, limit_);
}

CallWatch::Call SqlWatch::call(std::size_t bytes) {
  earliest_end_ = steady_clock::now() + limit_ + time_on_slowest_link(bytes);
  return CallWatch::Call(watch_);
}

std::size_t wire_bytes(const std::string& statement, std::span<const SqlValue> values) {
  constexpr std::size_t kFraming = 8;  // a value's length and type
  std::size_t bytes = statement.size();
  for (const SqlValue& value : values) bytes += value.view().size() + kFraming;
  return bytes;
}

bool is_socket_path(const std::string& host) {
  return host.starts_with('/');
}

SqlPlace place_of(const SqlServer& server) {
  const std::size_t colon = server.connect_to.rfind(':');
  if (colon == std::string::npos) return {server.host, server.port};
  const auto port = parse_decimal<std::uint16_t>(std::string_view(server.connect_to).substr(colon + 1));
  return {server.connect_to.substr(0, colon), port.value_or(server.port)};
}

Result<SqlPassword> SqlPassword::read(const std::string& path) {
  constexpr std::size_t kMostBytes = 64u << 10;
  if (path.empty()) return SqlPassword(std::vector<char>(1, '\0'));
  auto text = read_secret_text(path, kMostBytes);
  if (!text.ok()) return text.error();
  if (text->empty()) return unusable_secret(path, "is empty; it must contain the password");
  const std::string_view line = first_filled_line(*text);
  std::vector<char> password(line.size() + 1, '\0');
  std::ranges::copy(line, password.begin());
  wipe_secret(*text);
  return SqlPassword(std::move(password));
}

SqlPassword::~SqlPassword() {
  wipe({reinterpret_cast<std::uint8_t*>(text_.data()), text_.size()});
}

}  // namespace holdfast
