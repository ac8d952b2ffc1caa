#include "forwarder/clients/nats/nats_connection.h"

#include <fmt/format.h>
#include <nats/nats.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <limits>
#include <map>
#include <mutex>

#include "crypto/nkey.h"
#include "crypto/text.h"
#include "forwarder/certificate_fault.h"
#include "forwarder/clients/nats/nats_greeting.h"
#include "forwarder/clients/nats/nats_life.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_trust.h"
#include "forwarder/clients/nats/nkey_file.h"
#include "forwarder/encoding/json_string.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/net/call_watch.h"
#include "forwarder/net/guarded_connect.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/net/socket_set.h"
#include "forwarder/net/tls_words.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

using std::chrono::duration_cast;
using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

constexpr auto kCloseLimit = seconds(5);       // for the library to close; then it is left to itself
constexpr auto kGreetingLimit = seconds(3);    // to explain a failed TLS connect; two satellite round trips
constexpr auto kUnacknowledged = seconds(30);  // until the kernel gives a silent peer up
constexpr int kUnansweredPings = 2;
constexpr int kSignAgain = 2;
constexpr const char* kCredentialsRefused = "credentials_refused";
constexpr const char* kHookHidden =
    "this build of holdfast does not export connect(); link it without --exclude-libs or a version script that hides "
    "the symbol";

Error unavailable(std::string text) {
  return {ErrorKind::unavailable, std::move(text)};
}

std::int64_t whole_milliseconds(Nanoseconds time) {
  return std::max<std::int64_t>(1, duration_cast<milliseconds>(time).count());
}

// Why a connect failed, in words of ours. The library's own text can hold the server's.
const char* connect_failure(natsStatus status) {
  switch (status) {
    case NATS_CONNECTION_AUTH_FAILED:
      return "the server refused the login; check the credentials";
    case NATS_NO_SERVER:
      return "connection refused or host unreachable; check the URL and that the server is running";
    case NATS_TIMEOUT:
      return "timed out waiting for the server";
    case NATS_SECURE_CONNECTION_REQUIRED:
      return "the server requires TLS; use a tls:// URL";
    case NATS_SECURE_CONNECTION_WANTED:
      return "the server does not offer TLS, or makes it optional, which libnats before 3.8 cannot use; give the "
             "server a tls block and remove allow_non_tls";
    case NATS_SSL_ERROR:
      return "TLS failed; check the certificates, the host name and tls_ca";
    case NATS_PROTOCOL_ERROR:
    case NATS_CONNECTION_CLOSED:
    case NATS_IO_ERROR:
    case NATS_CONNECTION_DISCONNECTED:
      return "the connection closed during the handshake; check the port and the server's log";
    default:
      return "the NATS handshake failed; check the URL, the credentials and the server's log";
  }
}

// The library reports these causes alike. The server's greeting tells them apart.
const char* tls_failure(natsStatus status, const Candidate& to, Moment deadline) {
  constexpr std::array kUnexplained = {NATS_PROTOCOL_ERROR,          NATS_CONNECTION_CLOSED, NATS_IO_ERROR,
                                       NATS_CONNECTION_DISCONNECTED, NATS_SSL_ERROR,         NATS_TIMEOUT};
  if (std::ranges::count(kUnexplained, status) == 0) return connect_failure(status);
  constexpr auto kWorthTrying = milliseconds(500);
  const Moment now = steady_clock::now();
  const auto greeting = deadline - now < kWorthTrying
                            ? std::nullopt
                            : read_greeting(to.address, std::min(deadline, now + kGreetingLimit));
  if (!greeting)
    return "timed out; if the server's tls block has handshake_first: true, change it to \"auto\"; on a slow link, "
           "raise its timeout";
  if (greeting->wants_client_certificate)
    return "TLS failed: the server requires a client certificate, so check tls_cert and tls_key; on a slow link, also "
           "raise timeout in the server's tls block";
  return "TLS failed: the server ended the handshake, probably at its TLS timeout (2 s by default); on a slow link, "
         "raise timeout in the server's tls block";
}

// The code of a failed connect; mostly empty.
const char* code_of_failure(natsStatus status) {
  if (status == NATS_CONNECTION_AUTH_FAILED) return kCredentialsRefused;
  const char* words = status == NATS_SSL_ERROR ? nats_GetLastError(&status) : nullptr;
  return words == nullptr ? "" : code_of_tls_words(words);
}

Error send_error(natsStatus status) {
  if (status == NATS_MAX_PAYLOAD) return {ErrorKind::invalid, "the message exceeds the server's max_payload"};
  if (status == NATS_INVALID_SUBJECT || status == NATS_INVALID_ARG) {
    return {ErrorKind::invalid, "invalid subject or header"};
  }
  return unavailable("connection lost");
}

struct Subscriber {
  Gate gate;
  NatsConnection::Callback callback;
  natsSubscription* subscription = nullptr;
};

// Subscribers whom the library may still call. The library says when it will not any more.
struct Callable {
  std::mutex mutex;
  std::map<void*, std::shared_ptr<Subscriber>> subscribers;
};
Callable& callable() {
  static Callable* const the = new Callable;  // never destroyed: the library's threads may outlive main
  return *the;
}

void call_subscriber(natsConnection*, natsSubscription*, natsMsg* message, void* closure) {
  auto* subscriber = static_cast<Subscriber*>(closure);
  subscriber->gate.pass([&] { subscriber->callback(NatsMessage(message)); });
  natsMsg_Destroy(message);
}

void forget_subscriber(void* closure) {
  std::shared_ptr<Subscriber> last;  // goes after the lock
  const std::lock_guard lock(callable().mutex);
  const auto at = callable().subscribers.find(closure);
  if (at == callable().subscribers.end()) return;
  last = std::move(at->second);
  callable().subscribers.erase(at);
}

std::shared_ptr<NatsLife> life_of(void* closure) {
  return find_life(reinterpret_cast<std::uintptr_t>(closure));
}

void on_ended(natsConnection*, void* closure) {
  if (const auto life = life_of(closure)) life->lost();
}

// `Permissions Violation for Publish to "some.subject"`: the only way the library tells which.
void on_error(natsConnection* connection, natsSubscription*, natsStatus status, void* closure) {
  constexpr std::string_view kBefore = "for Publish to \"";
  constexpr std::size_t kLongest = 256;  // of the library's text
  if (status != NATS_NOT_PERMITTED) return;
  const auto life = life_of(closure);
  const char* said = nullptr;
  (void)natsConnection_GetLastError(connection, &said);
  if (!life || said == nullptr) return;
  const std::string text(said, ::strnlen(said, kLongest));
  if (text.find("for Subscription to \"") != std::string::npos) return life->subscription_refused();
  const std::size_t before = text.find(kBefore);
  if (before == std::string::npos) return;
  const std::size_t begin = before + kBefore.size();
  life->refused(text.substr(begin, text.find('"', begin) - begin));
}

// The first setting that was refused, in our words; every call's status is looked at, or a CA that failed to load would
// be ignored.
class Settings {
 public:
  explicit Settings(natsOptions* options) : options_(options) {}
  template <typename Call, typename... Arguments>
  void set(const char* what, Call call, Arguments... arguments) {
    if (refused_ == nullptr && call(options_, arguments...) != NATS_OK) refused_ = what;
  }
  const char* refused() const { return refused_; }

 private:
  natsOptions* options_;
  const char* refused_ = nullptr;
};

// What the login files held when a connect began.
struct FileLogin {
  NkeyLogin nkey;
  std::string password;
  std::string token;

  ~FileLogin() {
    wipe_secret(password);
    wipe_secret(token);
  }

  Result<void> read(const NatsOptions& options) {
    if (!options.creds_file.empty()) HOLDFAST_TRY(read_creds_file(options.creds_file, nkey));
    if (!options.nkey_file.empty()) HOLDFAST_TRY(read_nkey_file(options.nkey_file, nkey));
    HOLDFAST_TRY(read_line(options.password_file, SecretKind::password, password));
    return read_line(options.token_file, SecretKind::token, token);
  }

 private:
  static Result<void> read_line(const std::string& path, SecretKind kind, std::string& into) {
    auto line = SecretFile(path, kind).read_if_named();
    if (!line.ok()) return line.error();
    into = *line;
    wipe_secret(*line);
    return {};
  }
};

// The library calls these two only while it connects, and frees what they return.
natsStatus give_jwt(char** jwt, char** /*error*/, void* login) {
  *jwt = ::strdup(static_cast<const NkeyLogin*>(login)->jwt.c_str());
  return *jwt == nullptr ? NATS_NO_MEMORY : NATS_OK;
}

natsStatus sign_nonce(char** /*error*/, unsigned char** signature, int* length, const char* nonce, void* login) {
  const auto made =
      nkey_sign(static_cast<const NkeyLogin*>(login)->seed, as_bytes(std::string_view(nonce == nullptr ? "" : nonce)));
  if (!made) return NATS_ERR;
  *signature = static_cast<unsigned char*>(std::malloc(made->size()));
  if (*signature == nullptr) return NATS_NO_MEMORY;
  std::ranges::copy(*made, *signature);
  if (length != nullptr) *length = static_cast<int>(made->size());
  return NATS_OK;
}

// The library puts a login into JSON unchanged.
std::string escaped_login(std::string_view text) {
  std::string escaped;
  append_json_escaped(escaped, text, JsonEscapes::numeric);
  return escaped;
}

// The library's own reader of these files fails on CRLF, a byte order mark or a trailing space.
void set_identity(Settings& settings, const NatsOptions& options, FileLogin& login) {
  void* nkey = &login.nkey;
  if (!options.creds_file.empty())
    settings.set("cannot use creds_file", natsOptions_SetUserCredentialsCallbacks, give_jwt, nkey, sign_nonce, nkey);
  if (!options.nkey_file.empty())
    settings.set("cannot use nkey_file", natsOptions_SetNKey, login.nkey.public_key.c_str(), sign_nonce, nkey);
  if (!login.token.empty())
    settings.set("cannot use token_file", natsOptions_SetToken, escaped_login(login.token).c_str());
  if (!login.password.empty())
    settings.set("cannot use user and password_file", natsOptions_SetUserInfo, escaped_login(options.user).c_str(),
                 escaped_login(login.password).c_str());
}

// The login is kept out of the library's URL, because only some versions of the library decode it there.
void set_login(Settings& settings, std::string_view login, bool decode) {
  if (login.empty()) return;
  const auto prepare = [&](std::string_view part) {
    return decode ? escaped_login(decode_login(part)) : std::string(part);
  };
  const std::size_t colon = login.find(':');
  const std::string user = prepare(login.substr(0, colon));
  const std::string password = colon == std::string_view::npos ? "" : prepare(login.substr(colon + 1));
  if (password.empty()) return settings.set("invalid token in the URL", natsOptions_SetToken, user.c_str());
  settings.set("invalid user or password in the URL", natsOptions_SetUserInfo, user.c_str(), password.c_str());
}

natsStatus expect_host(natsOptions* options, const char* host, NatsTrust trust) {
  natsStatus status = NATS_OK;
  const bool created = create_tls_context(trust, [&] { status = natsOptions_SetExpectedHostname(options, host); });
  return created ? status : NATS_SSL_ERROR;
}

// tls_ca also applies to a nats:// URL, because the library starts TLS by itself if the server requires it.
void set_tls(Settings& settings, const NatsOptions& options, const NatsEndpoint& endpoint) {
  if (!endpoint.tls && options.tls_ca.empty()) return;
  // The first TLS option creates the context.
  settings.set("cannot enable TLS in libnats", expect_host, endpoint.host.c_str(),
               NatsTrust{.system_cas = options.tls_ca.empty(), .checks_dates = options.checks_certificate_dates});
  if (endpoint.tls) settings.set("cannot enable TLS in libnats", natsOptions_SetSecure, true);
  if (!options.tls_ca.empty()) {
    settings.set("cannot load tls_ca; it must contain PEM certificates", natsOptions_LoadCATrustedCertificates,
                 options.tls_ca.c_str());
  }
  if (!options.tls_cert.empty()) {
    settings.set("cannot load tls_cert and tls_key; they must be a PEM certificate and its key",
                 natsOptions_LoadCertificatesChain, options.tls_cert.c_str(), options.tls_key.c_str());
  }
}

// Nothing of the library's own reconnecting: a fresh connection is bounded by us, a mended one is not. No write
// deadline: after one the library forgets the rest of what it was sending and goes on in the middle of it (CallWatch
// ends the connection instead).
const char* configure(natsOptions* raw, const NatsOptions& options, FileLogin& login, const Candidate& to,
                      Nanoseconds limit, void* life, bool decode) {
  constexpr const char* kRefused = "libnats rejected an option";
  const std::string url = fmt::format("nats://{}:{}", to.literal, to.port);
  Settings settings(raw);
  settings.set(kRefused, natsOptions_SetURL, url.c_str());
  settings.set(kRefused, natsOptions_SetName, options.client_name.c_str());
  settings.set(kRefused, natsOptions_SetTimeout, whole_milliseconds(limit));
  settings.set(kRefused, natsOptions_SetPingInterval, whole_milliseconds(options.ping_interval));
  settings.set(kRefused, natsOptions_SetMaxPingsOut,
               options.pings_time_out ? kUnansweredPings : std::numeric_limits<int>::max());
  settings.set(kRefused, natsOptions_SetAllowReconnect, false);
  settings.set(kRefused, natsOptions_SetMaxReconnect, 0);
  settings.set(kRefused, natsOptions_SetReconnectBufSize, 0);
  settings.set(kRefused, natsOptions_SetRetryOnFailedConnect, false, nullptr, nullptr);
  settings.set(kRefused, natsOptions_SetIgnoreDiscoveredServers, true);
  settings.set(kRefused, natsOptions_SetDisconnectedCB, on_ended, life);
  settings.set(kRefused, natsOptions_SetClosedCB, on_ended, life);
  settings.set(kRefused, natsOptions_SetErrorHandler, on_error, life);
  set_tls(settings, options, to.endpoint);
  set_login(settings, to.endpoint.login, decode);
  set_identity(settings, options, login);
  return settings.refused();
}

struct Library {
  explicit Library(natsConnection* the) : connection(the) {}
  Library(const Library&) = delete;
  Library& operator=(const Library&) = delete;
  ~Library() { natsConnection_Destroy(connection); }
  natsConnection* const connection;
};

// What one connect leaves: a connection, or why there is none.
struct Attempt {
  NatsOptions options;
  FileLogin login;
  std::uintptr_t life = 0;
  std::shared_ptr<Library> client;
  const std::shared_ptr<SocketSet> sockets = std::make_shared<SocketSet>(ConnectScope::current());
  PeerAddress peer;
  std::string failure = "timed out before connecting";
  const char* code = "";  // of the error
  std::string certificate_text;  // why the certificate was refused; connect() returns a pointer into it

  bool run(const Candidate& to, Nanoseconds share) {
    const Moment deadline = steady_clock::now() + share;
    const char* why = connect(to, share);
    const auto login_refused = [&] { return why != nullptr && std::string_view(code) == kCredentialsRefused; };
    // A password may contain what looks like an escape.
    if (login_refused() && to.endpoint.login.find_first_of("%\\") != std::string::npos)
      why = connect(to, deadline - steady_clock::now(), false);
    // Of some hundred greetings the library leaves one unsigned (seen with 3.4.1); the next has another nonce.
    const bool signs = !options.nkey_file.empty() || !options.creds_file.empty();
    for (int again = 0; login_refused() && signs && again < kSignAgain; ++again) {
      const Nanoseconds left = deadline - steady_clock::now();
      if (left <= Nanoseconds(0)) break;
      why = connect(to, left);
    }
    nats_ReleaseThreadMemory();
    // After a success, it is used only if the socket turns out to be shut down.
    failure = fmt::format("cannot connect to {}: {}", place_of(to.endpoint),
                          why != nullptr ? why : connect_failure(NATS_CONNECTION_CLOSED));
    return why == nullptr;
  }

 private:
  const char* connect(const Candidate& to, Nanoseconds share, bool decode = true) {
    const Moment deadline = steady_clock::now() + share;
    natsOptions* raw = nullptr;
    if (natsOptions_Create(&raw) != NATS_OK) return "out of memory";
    const std::unique_ptr<natsOptions, decltype(&natsOptions_Destroy)> owner(raw, &natsOptions_Destroy);
    if (const char* why = configure(raw, options, login, to, share, reinterpret_cast<void*>(life), decode)) return why;
    natsConnection* connection = nullptr;
    const natsStatus status = natsConnection_Connect(&connection, raw);
    code = code_of_failure(status);
    if (std::string_view(code) == kCertificateRefused) {
      certificate_text = "TLS failed: " + certificate_fault_text(certificate_fault_of(nats_GetLastError(nullptr)));
      return certificate_text.c_str();
    }
    if (status != NATS_OK && to.endpoint.tls && *code == '\0') return tls_failure(status, to, deadline);
    if (status != NATS_OK) return connect_failure(status);
    auto made = std::make_shared<Library>(connection);
    if (!sockets->connected()) return connect_hook_is_active() ? connect_failure(NATS_CONNECTION_CLOSED) : kHookHidden;
    client = std::move(made);
    peer = to.address;
    return nullptr;
  }
};

// The library says of a file that it cannot use no more than that there is no connection.
std::optional<std::string> unusable_file(const NatsOptions& options) {
  const std::pair<const char*, const std::string&> files[] = {
      {"creds_file", options.creds_file}, {"nkey_file", options.nkey_file}, {"password_file", options.password_file},
      {"token_file", options.token_file}, {"tls_ca", options.tls_ca},       {"tls_cert", options.tls_cert},
      {"tls_key", options.tls_key}};
  for (const auto& [key, file] : files) {
    if (file.empty()) continue;
    if (::access(file.c_str(), R_OK) != 0)
      return fmt::format("{} ({}) cannot be read: {}", file, key, std::strerror(errno));
    std::error_code error;
    if (!std::filesystem::is_regular_file(file, error)) return fmt::format("{} ({}) is not a file", file, key);
  }
  return std::nullopt;
}

Error connect_error(ConnectEnd end, const Attempt& attempt, const NatsEndpoint& first) {
  const auto cannot = [&](const char* why) {
    return unavailable(fmt::format("cannot connect to {}: {}", place_of(first), why));
  };
  if (end == ConnectEnd::unresolved) return cannot("host not found; check the host name and DNS");
  if (end == ConnectEnd::left_behind) return cannot("the attempt timed out and was abandoned");
  return coded_error(ErrorKind::unavailable, attempt.code, attempt.failure);
}

}  // namespace

std::string_view NatsMessage::subject() const {
  const char* text = natsMsg_GetSubject(static_cast<natsMsg*>(raw_));
  return text == nullptr ? "" : text;
}

std::string_view NatsMessage::reply() const {
  const char* text = natsMsg_GetReply(static_cast<natsMsg*>(raw_));
  return text == nullptr ? "" : text;
}

ByteView NatsMessage::payload() const {
  auto* message = static_cast<natsMsg*>(raw_);
  return as_bytes({natsMsg_GetData(message), static_cast<std::size_t>(natsMsg_GetDataLength(message))});
}

// The library has no call for it, and its own reading of it (nats_headers.h) writes into it. It makes a message in one
// piece: subject, reply, block and payload stand behind each other, each with a NUL after it (natsMsg_create). What
// does not look like that is no block; the tests against a real server see that it does.
std::string_view NatsMessage::head_bytes() const {
  auto* message = static_cast<natsMsg*>(raw_);
  const char* before = natsMsg_GetReply(message);
  if (before == nullptr || *before == '\0') before = natsMsg_GetSubject(message);
  const char* payload = natsMsg_GetData(message);
  if (before == nullptr || payload == nullptr) return {};
  const char* begin = before + std::strlen(before) + 1;
  return begin < payload ? std::string_view(begin, static_cast<std::size_t>(payload - begin) - 1) : std::string_view();
}

std::optional<std::vector<Header>> NatsMessage::headers() const {
  auto parsed = head();
  if (!parsed) return std::nullopt;
  return std::move(parsed->headers);
}

int NatsMessage::status() const {
  if (!payload().empty()) return 0;
  const auto parsed = head();
  return parsed ? parsed->status : 0;
}

struct NatsConnection::Parts {
  Parts(std::shared_ptr<NatsLife> its_life, Attempt& made)
      : life(std::move(its_life)),
        number(made.life),
        client(std::move(made.client)),
        sockets(made.sockets),
        peer(made.peer),
        stall_limit(made.options.stall_limit) {
    sockets->seal();
    sockets->for_each([](int fd) { bound_sending(fd, kUnacknowledged); });
    natsInbox* name = nullptr;
    CHECK(natsInbox_Create(&name) == NATS_OK);
    const std::string_view unique = name;
    inbox = made.options.inbox_prefix + std::string(unique.substr(unique.find('.')));
    natsInbox_Destroy(name);
  }

  const std::shared_ptr<NatsLife> life;
  const std::uintptr_t number;
  std::shared_ptr<Library> client;
  const std::shared_ptr<SocketSet> sockets;
  const PeerAddress peer;
  const Nanoseconds stall_limit;
  std::string inbox;

  std::mutex mutex;
  std::vector<std::shared_ptr<Subscriber>> subscribers;
  std::uint64_t last_number = 0;  // of inboxes and requests
  std::string replies;            // the inbox for replies, once there is one

  std::recursive_mutex ping_mutex;
  std::optional<BoundedCall> ping;  // the latest; at most one is outstanding, because each occupies a thread

  void abort() {
    life->end();
    sockets->shut_down();
  }
  std::uint64_t bytes_moved() const {
    const SocketCounters counters = sockets->counters();
    return counters.acknowledged + counters.received;
  }
  CallWatch watch{stall_limit, [this] { return bytes_moved(); }, [this] { abort(); }};
  Result<void> sent(natsStatus status) {
    if (status == NATS_OK) return {};
    Error error = send_error(status);
    if (error.kind == ErrorKind::unavailable) abort();  // it may have sent a part
    return error;
  }
};

NatsConnection::NatsConnection(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

Result<std::unique_ptr<NatsConnection>> NatsConnection::connect(const NatsOptions& options, NatsEvents events,
                                                                std::stop_token stop, int* limit_factor) {
  auto endpoints = parse_nats_url(options.url);
  if (!endpoints) return Error{ErrorKind::invalid, "invalid URL; use nats://host:port or tls://host:port"};
  if (const auto why = unusable_file(options)) return coded_error(ErrorKind::unavailable, "file_unusable", *why);
  const auto attempt = std::make_shared<Attempt>();
  HOLDFAST_TRY(attempt->login.read(options));
  const auto life = std::make_shared<NatsLife>(std::move(events));
  attempt->options = options;
  attempt->life = add_life(life);
  for (NatsEndpoint& endpoint : *endpoints) endpoint.through = options.connect_to;
  const Nanoseconds limit = options.connect_limit * (limit_factor == nullptr ? 1 : *limit_factor);
  const Moment began = steady_clock::now();
  const auto run = [attempt](const Candidate& to, Nanoseconds share) { return attempt->run(to, share); };
  const ConnectEnd end = connect_guarded(*endpoints, limit, stop, attempt->sockets, run);
  if (end == ConnectEnd::returned && attempt->client) {
    std::unique_ptr<NatsConnection> made(new NatsConnection(std::make_unique<Parts>(life, *attempt)));
    // The deadline or a stop may have shut the socket down just as the handshake finished.
    if (attempt->sockets->connected() && !attempt->sockets->ended()) return made;
  }
  if (limit_factor != nullptr && attempt->sockets->counters().received > 0 && steady_clock::now() - began > limit / 2)
    *limit_factor = std::min(2 * *limit_factor, kSlowHandshakeFactor);
  attempt->sockets->abandon();
  remove_life(attempt->life);
  return connect_error(end, *attempt, endpoints->front());
}

NatsConnection::~NatsConnection() {
  Parts& parts = *parts_;
  parts.life->shut();
  for (const auto& subscriber : parts.subscribers) subscriber->gate.shut();
  parts.abort();
  remove_life(parts.number);
  auto close = [client = std::move(parts.client), subscribers = std::move(parts.subscribers)]() mutable {
    natsConnection_Close(client->connection);
    for (const auto& subscriber : subscribers) natsSubscription_Destroy(subscriber->subscription);
    client.reset();
    nats_ReleaseThreadMemory();
  };
  if (auto call = BoundedCall::start(std::move(close))) call->wait_until(steady_clock::now() + kCloseLimit);
}

bool NatsConnection::alive() const {
  return parts_->life->alive();
}

void NatsConnection::abort() {
  parts_->abort();
}

Result<void> NatsConnection::subscribe(const std::string& subject, Callback callback, const std::string& queue_group) {
  const auto subscriber = std::make_shared<Subscriber>();
  subscriber->callback = std::move(callback);
  {
    const std::lock_guard lock(callable().mutex);
    callable().subscribers[subscriber.get()] = subscriber;
  }
  const CallWatch::Call call(parts_->watch);
  natsConnection* connection = parts_->client->connection;
  const natsStatus status =
      queue_group.empty() ? natsConnection_Subscribe(&subscriber->subscription, connection, subject.c_str(),
                                                     call_subscriber, subscriber.get())
                          : natsConnection_QueueSubscribe(&subscriber->subscription, connection, subject.c_str(),
                                                          queue_group.c_str(), call_subscriber, subscriber.get());
  if (status != NATS_OK) {
    forget_subscriber(subscriber.get());
    return parts_->sent(status);
  }
  const std::lock_guard lock(parts_->mutex);
  parts_->subscribers.push_back(subscriber);
  constexpr int kNoLimit = -1;
  const bool set =
      natsSubscription_SetPendingLimits(subscriber->subscription, kNoLimit, kNoLimit) == NATS_OK &&
      natsSubscription_SetOnCompleteCB(subscriber->subscription, forget_subscriber, subscriber.get()) == NATS_OK;
  if (!set) return unavailable("connection lost");
  return {};
}

std::string NatsConnection::new_inbox() {
  const std::lock_guard lock(parts_->mutex);
  return fmt::format("{}.{}", parts_->inbox, ++parts_->last_number);
}

Result<void> NatsConnection::publish(const std::string& subject, const std::string& reply,
                                     std::span<const Header> headers, ByteView payload) {
  HeaderBlock block;
  for (const Header& header : headers) block.add(header.name, header.value);
  return publish_block(subject, reply, block, payload);
}

Result<void> NatsConnection::publish_block(const std::string& subject, const std::string& reply,
                                           const HeaderBlock& headers, ByteView payload) {
  if (!alive()) return unavailable("connection lost");
  constexpr std::size_t kMostBytes = 1u << 30;  // the library counts in int
  if (payload.size() > kMostBytes) return send_error(NATS_MAX_PAYLOAD);
  natsConnection* connection = parts_->client->connection;
  const auto size = static_cast<int>(payload.size());
  const char* reply_to = reply.empty() ? nullptr : reply.c_str();
  const CallWatch::Call call(parts_->watch);
  if (headers.empty()) {
    const natsStatus sent =
        reply_to == nullptr
            ? natsConnection_Publish(connection, subject.c_str(), payload.data(), size)
            : natsConnection_PublishRequest(connection, subject.c_str(), reply_to, payload.data(), size);
    return parts_->sent(sent);
  }
  natsMsg* raw = nullptr;
  natsStatus status = natsMsg_Create(&raw, subject.c_str(), reply_to, as_text(payload).data(), size);
  const std::unique_ptr<natsMsg, decltype(&natsMsg_Destroy)> message(raw, &natsMsg_Destroy);
  if (status == NATS_OK) status = natsMsgHeader_Add(raw, headers.leading().c_str(), headers.last_value().c_str());
  if (status == NATS_OK) status = natsConnection_PublishMsg(connection, raw);
  return parts_->sent(status);
}

Result<NatsReply> NatsConnection::request(const std::string& subject, std::string_view payload, Nanoseconds limit,
                                          std::span<const Header> headers) {
  const Moment deadline = steady_clock::now() + limit;
  HOLDFAST_TRY(listen_for_replies());
  std::uint64_t number = 0;
  std::string reply_to;
  {
    const std::lock_guard lock(parts_->mutex);
    number = ++parts_->last_number;
    reply_to = fmt::format("{}.{}", parts_->replies, number);
  }
  parts_->life->expect(number);
  const auto sent = publish(subject, reply_to, headers, as_bytes(payload));
  auto reply = parts_->life->await(number, sent.ok() ? deadline : Moment{});
  if (!sent.ok()) return sent.error();
  if (reply) return *std::move(reply);
  return unavailable(alive() ? "timed out waiting for the server" : "connection lost");
}

Result<void> NatsConnection::listen_for_replies() {
  std::string inbox;
  {
    const std::lock_guard lock(parts_->mutex);
    if (!parts_->replies.empty()) return {};
    parts_->replies = inbox = parts_->inbox + ".replies";
  }
  return subscribe(inbox + ".*", [life = parts_->life.get(), prefix = inbox.size() + 1](const NatsMessage& message) {
    const std::string_view digits = message.subject().substr(std::min(prefix, message.subject().size()));
    const auto number = parse_decimal<std::uint64_t>(digits);
    if (number) life->answer(*number, {message.status(), std::string(as_text(message.payload()))});
  });
}

Result<void> NatsConnection::flush(Nanoseconds limit) {
  const Moment deadline = steady_clock::now() + limit;
  auto status = std::make_shared<std::atomic<natsStatus>>(NATS_TIMEOUT);
  auto call = BoundedCall::start([client = parts_->client, status, limit] {
    *status = natsConnection_FlushTimeout(client->connection, whole_milliseconds(limit));
    nats_ReleaseThreadMemory();
  });
  // The library says ok as well when it could not even ask: then we have shut the socket down, or it is not connected
  // any more.
  const bool said_ok = call && call->wait_until(deadline) && *status == NATS_OK;
  if (said_ok && alive() && parts_->sockets->connected()) return {};
  abort();
  return unavailable("the server did not confirm that it received the data");
}

Result<bool> NatsConnection::ping(Nanoseconds limit, const std::function<bool()>& unneeded) {
  constexpr auto kPoll = milliseconds(20);
  constexpr auto kLibraryLimit = std::chrono::hours(24);  // the pong or the end of the connection comes first
  constexpr std::uint64_t kProgress = 1024;               // bytes; far more than keep-alive pings move
  auto status = std::make_shared<std::atomic<natsStatus>>(NATS_TIMEOUT);
  const std::lock_guard lock(parts_->ping_mutex);
  Moment deadline = steady_clock::now() + limit;
  std::uint64_t moved = parts_->bytes_moved();
  for (bool sent = false; alive() && steady_clock::now() < deadline;) {
    if (!parts_->ping || parts_->ping->wait_until(steady_clock::now() + kPoll)) {
      if (std::exchange(sent, true)) break;
      parts_->ping = BoundedCall::start([client = parts_->client, status, wait = whole_milliseconds(kLibraryLimit)] {
        *status = natsConnection_FlushTimeout(client->connection, wait);
        nats_ReleaseThreadMemory();
      });
    }
    if (unneeded()) return false;
    if (parts_->bytes_moved() < moved + kProgress) continue;
    moved = parts_->bytes_moved();
    deadline = steady_clock::now() + limit;
  }
  if (*status == NATS_OK && alive() && parts_->sockets->connected()) return true;
  const bool lost = !alive();
  abort();
  if (lost) return unavailable("connection lost");
  return unavailable(fmt::format("the server stopped responding and did not answer a ping within {} s",
                                 duration_cast<seconds>(limit).count()));
}

std::string NatsConnection::server_id() const {
  std::array<char, 256> id{};
  const CallWatch::Call call(parts_->watch);
  const natsStatus status = natsConnection_GetConnectedServerId(parts_->client->connection, id.data(), id.size());
  return status == NATS_OK ? id.data() : "";
}

std::optional<ServerGreeting> NatsConnection::greeting(Nanoseconds limit) const {
  return read_greeting(parts_->peer, steady_clock::now() + limit, [this] { return !alive(); });
}

std::uint64_t NatsConnection::bytes_arrived() const {
  return parts_->sockets->counters().acknowledged;
}

std::size_t NatsConnection::max_payload() const {
  const CallWatch::Call call(parts_->watch);
  const std::int64_t most = natsConnection_GetMaxPayload(parts_->client->connection);
  return most < 0 ? 0 : static_cast<std::size_t>(most);
}

}  // namespace holdfast
