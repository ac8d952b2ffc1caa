// What the doors to both databases need around a library that may wait for ever: a connect that can be left behind, and
// a watch over every later call.
#pragma once

#include "forwarder/net/bounded_call.h"
#include "forwarder/net/call_watch.h"
#include "forwarder/net/socket_set.h"
#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

class SqlPassword;

// Opens sessions within server.connect_limit, sooner when a stop is requested. The limit starts again whenever the
// server sends something, up to kSlowHandshakeFactor times in all. `connect` runs on a thread of its own.
// One that is late, in a resolver or a handshake, is left behind, and its sockets are shut down. With `resolve_host`
// it is given each address of the host (an empty one for a socket's path), and otherwise the host's name.
using SqlConnect = std::function<Result<std::unique_ptr<SqlConnection>>(const SqlServer&, const std::string& address,
                                                                        const SqlPassword&, Moment deadline)>;
OpenSql session_opener(SqlServer server, SqlConnect connect, bool resolve_host);

// Tries each address with an even share of the remaining time, so that a silent one hides no other. Returns the first
// server that accepts writes, or else the first that is read-only.
using SqlConnectTo = std::function<Result<std::unique_ptr<SqlConnection>>(const std::string& address, Moment deadline)>;
Result<std::unique_ptr<SqlConnection>> connect_to_writable(const std::vector<std::string>& addresses, Moment deadline,
                                                           const SqlConnectTo& connect);

// Of a connect that failed before the server said why: the code of what is wrong with TLS, as far as its files and the
// library's words tell, else `text`.
Error connect_error(const SqlServer& server, std::string_view words, std::string text);

// Seals the set of an open session, and applies bound_sending(). TCP keepalive then finds a dead link within a minute,
// however long a large statement may wait. Harmless on a Unix socket.
void seal_session(SocketSet& sockets, Nanoseconds send_limit);

// The session's socket. A call without an answer, and without a byte that reached the server's machine, is ended by
// shutting it down: half as long again as the server itself waits. A proxy or modem may acknowledge bytes long before
// they arrive, so each call also gets the time that its bytes need on the slowest link.
class SqlWatch {
 public:
  SqlWatch(int fd, const SqlServer& server);

  CallWatch::Call call(std::size_t bytes);
  void abort() const { socket_.shut_down(); }
  bool ended() const { return socket_.ended(); }

 private:
  SocketSet socket_;
  const Nanoseconds limit_;
  std::atomic<Moment> earliest_end_{Moment()};  // of the call in progress
  CallWatch watch_;
};

// An upper estimate of what a statement sends.
std::size_t wire_bytes(const std::string& statement, std::span<const SqlValue> values);

// Where to connect to.
struct SqlPlace {
  std::string host;
  std::uint16_t port = 0;
};
SqlPlace place_of(const SqlServer& server);
bool is_socket_path(const std::string& host);

// The first line of the file that is not blank, or why it cannot be used ("file_unusable: ..."); wiped when it goes.
// An empty path gives an empty one.
class SqlPassword {
 public:
  static Result<SqlPassword> read(const std::string& path);
  SqlPassword(SqlPassword&& other) noexcept : text_(std::move(other.text_)) {}
  SqlPassword& operator=(SqlPassword&&) = delete;
  ~SqlPassword();
  const char* c_str() const { return text_.data(); }
  bool empty() const { return *text_.data() == '\0'; }

 private:
  explicit SqlPassword(std::vector<char> text) : text_(std::move(text)) {}
  std::vector<char> text_;  // ends with a NUL; a vector that is moved leaves no copy behind
};

inline constexpr std::size_t kMostWords = 1024;  // of SqlRefusal::words
inline constexpr const char* kSystemCertificates = "/etc/ssl/certs/ca-certificates.crt";

}  // namespace holdfast
