#include "forwarder/clients/http/http_client.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "crypto/text.h"
#include "forwarder/clients/http/curl_handle.h"
#include "forwarder/clients/http/curl_sockets.h"
#include "forwarder/clients/http/http_url.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/net/connect_hook.h"
#include "forwarder/send_queue.h"
#include "spool/base/ascii.h"
#include "spool/base/byte_scan.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kLook{250};  // the library is asked before that where it has something to do
constexpr std::size_t kUsualHeaders = 8, kMostHeaders = 100;
constexpr std::size_t kMostHeaderBytes = 64u << 10;
constexpr std::size_t kOrdinaryHeaderBytes = 2048;            // of a request: the deadline itself covers these

Error interrupted() {
  return {ErrorKind::unavailable, "interrupted"};
}

bool is_sent(CURL* easy) {
  curl_off_t pretransfer = 0;
  return curl_easy_getinfo(easy, CURLINFO_PRETRANSFER_TIME_T, &pretransfer) != CURLE_OK || pretransfer > 0;
}

// By its own framing: there can be no body, or as much as was announced is there.
bool body_is_whole(long status, const HttpResponse& response) {
  if (status == 204 || status == 304) return true;
  const auto length = response.header("Content-Length");
  return length && parse_decimal<std::uint64_t>(*length) == response.body.size();
}

ConnectionCost connection_cost(std::string_view url) {
  if (on_metered_uplink()) return ConnectionCost::money;
  return is_on_this_machine(url) && !ConnectScope::current() ? ConnectionCost::none : ConnectionCost::time;
}

// The header lines of a request, as the list that libcurl reads. Its memory serves the next request too, whereas
// curl_slist_append() allocates twice for each line.
class HeaderLines {
 public:
  void clear() {
    used_ = 0;
    nodes_.clear();
  }
  // No part contains a zero byte.
  void add(std::string_view name, std::string_view separator = "", std::string_view value = "") {
    const std::size_t end = used_ + name.size() + separator.size() + value.size() + 1;
    if (end > text_.size()) text_.resize(2 * end);
    char* out = &text_[std::exchange(used_, end)];
    out += name.copy(out, name.size());
    out += separator.copy(out, separator.size());
    out[value.copy(out, value.size())] = '\0';
    nodes_.emplace_back();
  }
  std::size_t bytes() const { return used_ - nodes_.size(); }
  // Valid until the next change. There is at least one line.
  curl_slist* list() {
    char* line = text_.data();
    for (curl_slist& node : nodes_) {
      node = {line, &node == &nodes_.back() ? nullptr : &node + 1};
      line += std::strlen(line) + 1;
    }
    return nodes_.data();
  }

 private:
  std::string text_;
  std::size_t used_ = 0;  // of text_
  std::vector<curl_slist> nodes_;
};

}  // namespace

struct HttpClient::Multi {
  CurlSockets sockets;
  CURLM* handle = curl_multi_init();
  Multi() = default;
  Multi(const Multi&) = delete;
  Multi& operator=(const Multi&) = delete;
  ~Multi() { curl_multi_cleanup(handle); }
};

struct HttpClient::Exchange {
  explicit Exchange(const HttpClientOptions& of) : options(of) {}
  Exchange(const Exchange&) = delete;
  Exchange& operator=(const Exchange&) = delete;

  const HttpClientOptions& options;
  CurlHandle handle;
  CURL* const easy = handle.get();
  HeaderLines headers;
  std::size_t tag = 0;
  std::size_t body_bytes = 0;
  std::size_t request_bytes = 0;  // the body, and headers beyond kOrdinaryHeaderBytes
  curl_off_t uploaded = 0;        // at the last check
  bool connect_only = false;
  std::chrono::steady_clock::time_point began{};
  std::chrono::steady_clock::time_point uploaded_at{};  // when its upload last moved
  bool metered = false;
  std::span<const int> whole_body_statuses;
  std::size_t response_bytes = 0;
  bool error_cut = false;  // at kMeteredErrorBytes
  HttpResponse response;
  std::size_t header_bytes = 0;
  bool head_is_whole = false;
  int starts = 0;           // of the request, by the library
  bool too_large = false;

  bool set_up();
  bool ask(const HttpRequest& request);
  void end(CURLcode code);
  bool take_header(std::string_view line);
  bool may_cut_body() const;

  // libcurl repeats a request if a reused connection ends without a response. For a large body, the scheduler decides.
  bool is_unwanted_repeat() const { return starts > 1 && (options.frugal || body_bytes >= kLargeRecordBytes); }
  static int on_start(void* exchange, char*, char*, int, int) {
    auto& self = *static_cast<Exchange*>(exchange);
    ++self.starts;
    return self.is_unwanted_repeat() ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
  }
  static std::size_t on_header(char* bytes, std::size_t, std::size_t size, void* exchange) {
    return static_cast<Exchange*>(exchange)->take_header({bytes, size}) ? size : 0;
  }
  static std::size_t on_body(char* bytes, std::size_t, std::size_t size, void* exchange) {
    auto& self = *static_cast<Exchange*>(exchange);
    if (self.response.body.size() + size > kMeteredErrorBytes && self.may_cut_body()) {
      self.response.body.append(bytes, kMeteredErrorBytes - self.response.body.size());
      self.error_cut = true;
      return 0;
    }
    const std::size_t room = self.response_bytes - self.response.body.size();
    self.too_large = size > room;
    self.response.body.append(bytes, std::min(size, room));
    return self.too_large ? 0 : size;
  }
};

// What is the same for every exchange.
bool HttpClient::Exchange::set_up() {
  if (!handle.set_up(options)) return false;
  CurlOptions to(easy);
  to.set(CURLOPT_FOLLOWLOCATION, 0L);
  to.set(CURLOPT_PATH_AS_IS, 1L);
  const bool http2 = http2_is_enabled();
  to.set(CURLOPT_HTTP_VERSION, static_cast<long>(http2 ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_1_1));
  to.set(CURLOPT_PIPEWAIT, http2 && options.https_only ? 1L : 0L);  // one connection of HTTP/2 rather than many
  to.set(CURLOPT_PREREQFUNCTION, &on_start);
  to.set(CURLOPT_PREREQDATA, this);
  to.set(CURLOPT_HEADERFUNCTION, &on_header);
  to.set(CURLOPT_HEADERDATA, this);
  to.set(CURLOPT_WRITEFUNCTION, &on_body);
  to.set(CURLOPT_WRITEDATA, this);
  return to.good();
}

bool HttpClient::Exchange::ask(const HttpRequest& request) {
  tag = request.tag;
  body_bytes = request.body.size();
  uploaded = 0;
  starts = 0;
  connect_only = request.connect_only;
  began = uploaded_at = std::chrono::steady_clock::now();
  metered = on_metered_uplink();
  whole_body_statuses = request.whole_body_statuses;
  response_bytes = std::max(options.response_bytes, request.response_bytes);
  response = {};
  response.headers.reserve(kUsualHeaders);
  header_bytes = 0;
  head_is_whole = too_large = error_cut = false;
  headers.clear();
  bool typed = false;
  for (const Header& header : request.headers) {
    if (!http_header_fits(header)) return false;
    typed |= equal_ignoring_case(header.name, "Content-Type");
    // The library takes "name:" for one that is to be left out.
    headers.add(header.name, header.value.empty() ? ";" : ": ", header.value);
  }
  if (!typed) headers.add("Content-Type:");
  if (options.frugal) headers.add("Accept:");
  headers.add("Expect:");  // the body goes at once: one way of a slow link less
  request_bytes = body_bytes + headers.bytes() - std::min(headers.bytes(), kOrdinaryHeaderBytes);

  CurlOptions to(easy);
  const bool has_body = request.method == "POST" || request.method == "PUT" || request.method == "PATCH" ||
                        (request.method == "DELETE" && !request.body.empty());
  to.set(CURLOPT_URL, request.url.c_str());
  to.set(CURLOPT_HTTPGET, 1L);
  to.set(CURLOPT_NOBODY, request.method == "HEAD" ? 1L : 0L);
  if (has_body) {
    to.set(CURLOPT_POST, 1L);
    to.set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : reinterpret_cast<const char*>(request.body.data()));
    to.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
  }
  to.text(CURLOPT_PROXYUSERPWD, request.proxy_login);
  to.set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
  to.set(CURLOPT_HTTPHEADER, headers.list());
  to.set(CURLOPT_CONNECT_ONLY, connect_only ? 1L : 0L);
  return to.good();
}

// Line by line, of every head that comes: only the last counts, and what follows the body is no header.
bool HttpClient::Exchange::take_header(std::string_view line) {
  if (!response.body.empty()) return true;
  if (line.starts_with("HTTP/")) {
    response.headers.clear();
    header_bytes = 0;
    head_is_whole = false;
    return true;
  }
  const std::size_t colon = line.find(':');
  if (colon == std::string_view::npos) {
    head_is_whole |= trim_ends(line, kWhiteSpace).empty();
    return true;
  }
  header_bytes += line.size();
  too_large = header_bytes > kMostHeaderBytes || response.headers.size() >= kMostHeaders;
  if (too_large) return false;
  Header& header = response.headers.emplace_back();
  header.name += line.substr(0, colon);
  header.value += trim_ends(line.substr(colon + 1), kWhiteSpace);
  return true;
}

bool HttpClient::Exchange::may_cut_body() const {
  long status = 0;
  (void)curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
  return metered && status >= 300 && std::ranges::find(whole_body_statuses, status) == whole_body_statuses.end();
}

void HttpClient::Exchange::end(CURLcode code) {
  if (connect_only && code == CURLE_OK) return;
  if (error_cut) code = CURLE_OK;
  long status = 0, proxy_status = 0;
  (void)curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
  (void)curl_easy_getinfo(easy, CURLINFO_HTTP_CONNECTCODE, &proxy_status);
  if (is_unwanted_repeat()) code = CURLE_RECV_ERROR;
  response.may_have_arrived = is_unwanted_repeat() || is_sent(easy);
  response.was_repeated = starts > 1;
  response.fault = too_large ? HttpFault::too_large : fault_of_curl(code, response.may_have_arrived);
  if (response.fault == HttpFault::certificate) response.certificate = handle.certificate_fault();
  // What said 100 to 199 was about to answer. A head that ends in its middle is taken for a whole one by the library.
  // The status also counts if a header after it is invalid or too long, because a repeat would get the same response.
  const bool unusable = too_large || response.fault == HttpFault::malformed || response.fault == HttpFault::other;
  const bool answered = response.may_have_arrived && status >= 200 && (head_is_whole || unusable);
  if (answered) response.status = static_cast<int>(status);
  const char* scheme = nullptr;
  (void)curl_easy_getinfo(easy, CURLINFO_SCHEME, &scheme);
  response.over_tls = scheme != nullptr && equal_ignoring_case(scheme, "https");
  if (!answered && response.fault == HttpFault::none) response.fault = HttpFault::cut_off;
  // A server that has answered may end the stream without reading the rest of the request (RFC 9113, section 8.1). The
  // library calls that a failure.
  const bool ended_late = response.fault == HttpFault::cut_off || response.fault == HttpFault::timeout;
  if (answered && ended_late && body_is_whole(status, response)) response.fault = HttpFault::none;
  // A tunnel's own status is not the peer's.
  const bool tunnel_refused = code != CURLE_OK && proxy_status != 0 && proxy_status / 100 != 2;
  if (!tunnel_refused) return;
  response.fault = HttpFault::proxy;
  response.proxy_status = static_cast<int>(proxy_status);
  response.status = 0;
  response.may_have_arrived = false;
}

std::optional<std::string_view> HttpResponse::header(std::string_view name) const {
  const auto found =
      std::ranges::find_if(headers, [&](const Header& header) { return equal_ignoring_case(header.name, name); });
  if (found == headers.end()) return std::nullopt;
  return found->value;
}

HttpClient::HttpClient(HttpClientOptions options) : options_(std::move(options)) {}

HttpClient::~HttpClient() {
  abandon();
}

// The library keeps what it has read of the files, sessions of TLS and connections in the handle: a new one knows
// nothing of the old files.
Result<void> HttpClient::prepare() {
  if (!initialize_curl()) return Error{ErrorKind::unavailable, "cannot initialize libcurl"};
  const std::array stamps{file_stamp(options_.tls_ca), file_stamp(options_.tls_cert), file_stamp(options_.tls_key)};
  if (multi_ && stamps == stamps_ && !suspect_) return {};
  idle_.clear();
  auto multi = std::make_unique<Multi>();
  if (multi->handle == nullptr) return Error{ErrorKind::unavailable, "out of memory for HTTP"};
  const auto window = static_cast<long>(options_.window);
  (void)curl_multi_setopt(multi->handle, CURLMOPT_MAX_HOST_CONNECTIONS, window);
  (void)curl_multi_setopt(multi->handle, CURLMOPT_MAXCONNECTS, window);
  (void)curl_multi_setopt(multi->handle, CURLMOPT_MAX_CONCURRENT_STREAMS, window);
  {
    const std::lock_guard lock(mutex_);
    multi_.swap(multi);
  }
  stamps_ = stamps;
  ramp_.reset();
  suspect_ = false;
  return {};
}

// False: the request cannot be made up.
Result<bool> HttpClient::start(const HttpRequest& request) {
  if (idle_.empty()) {
    idle_.push_back(std::make_unique<Exchange>(options_));
    if (!idle_.back()->set_up() || !multi_->sockets.follow(idle_.back()->easy)) {
      idle_.pop_back();
      return Error{ErrorKind::unavailable, "libcurl rejected an option; check that it supports TLS and HTTP/2"};
    }
  }
  Exchange& exchange = *idle_.back();
  // On a link that is working, the handshake of a further connection queues behind the other requests.
  const bool busy = !going_.empty() && std::chrono::steady_clock::now() - timer_.progress_at() < options_.connect_limit;
  const Nanoseconds limit = busy ? std::max(options_.connect_limit, options_.deadline) : options_.connect_limit;
  (void)curl_easy_setopt(exchange.easy, CURLOPT_CONNECTTIMEOUT_MS,
                         static_cast<long>(std::chrono::ceil<milliseconds>(limit).count()));
  if (!exchange.ask(request) || curl_multi_add_handle(multi_->handle, exchange.easy) != CURLM_OK) return false;
  going_.push_back(std::move(idle_.back()));
  idle_.pop_back();
  room_.begin(request.body.size());
  return true;
}

Result<void> HttpClient::fill(const Choose& next, const Ended& ended) {
  for (;;) {
    ask_again_within_.reset();
    const std::optional<HttpRequest> request = next(capacity());
    if (!request) return {};
    if (!ramp_) ramp_.emplace(options_.window, connection_cost(request->url));
    const Result<bool> started = start(*request);
    if (!started.ok()) return started.error();
    if (*started) continue;
    HttpResponse refused;
    refused.fault = HttpFault::refused;
    ended(request->tag, std::move(refused));
  }
}

void HttpClient::hand_over(const Ended& ended) {
  int left = 0;
  while (CURLMsg* message = curl_multi_info_read(multi_->handle, &left)) {
    if (message->msg != CURLMSG_DONE) continue;
    const CURLcode code = message->data.result;
    const auto at = std::ranges::find_if(going_, [&](const auto& one) { return one->easy == message->easy_handle; });
    finish(static_cast<std::size_t>(at - going_.begin()), code, ended);
  }
}

void HttpClient::finish(std::size_t place, int code, const Ended& ended) {
  std::unique_ptr<Exchange> exchange = std::move(going_[place]);
  going_.erase(going_.begin() + static_cast<std::ptrdiff_t>(place));
  const auto now = std::chrono::steady_clock::now();
  room_.end(exchange->body_bytes, now - exchange->began);
  exchange->end(static_cast<CURLcode>(code));
  suspect_ |= code == CURLE_OPERATION_TIMEDOUT;
  if (exchange->response.fault == HttpFault::none) {
    timer_.answered(exchange->began, exchange->request_bytes, now);
    long connections = 0;
    (void)curl_easy_getinfo(exchange->easy, CURLINFO_NUM_CONNECTS, &connections);
    ramp_->answered(now - exchange->began, going_.size() + 1, connections > 0);
  }
  (void)curl_multi_remove_handle(multi_->handle, exchange->easy);
  ended(exchange->tag, std::move(exchange->response));
  idle_.push_back(std::move(exchange));
}

void HttpClient::end_stalled(const Ended& ended) {
  const auto now = std::chrono::steady_clock::now();
  std::vector<StallTimer::Transfer> open;
  open.reserve(going_.size());
  for (const auto& one : going_) {
    curl_off_t uploaded = 0;
    (void)curl_easy_getinfo(one->easy, CURLINFO_SIZE_UPLOAD_T, &uploaded);
    if (uploaded > std::exchange(one->uploaded, uploaded)) timer_.progress(one->uploaded_at = now);
    open.push_back({one->began, one->uploaded_at, one->request_bytes + one->response.body.size()});
  }
  const std::vector<StallTimer::State> states = timer_.check(open, now);
  for (std::size_t index = states.size(); index-- > 0;) {
    if (states[index] != StallTimer::State::running) finish(index, CURLE_OPERATION_TIMEDOUT, ended);
  }
}

// Their connections go with them, but for those of HTTP/2: whether these are well is not known.
void HttpClient::abandon() {
  suspect_ |= !going_.empty();
  for (const auto& exchange : going_) (void)curl_multi_remove_handle(multi_->handle, exchange->easy);
  going_.clear();
  room_.end_all();
}

Result<void> HttpClient::step(const Ended& ended) {
  int running = 0;
  const bool moved = curl_multi_perform(multi_->handle, &running) == CURLM_OK;
  hand_over(ended);
  if (const auto now = std::chrono::steady_clock::now(); now - looked_at_ >= kLook) {
    looked_at_ = now;
    multi_->sockets.end_half_closed();
    end_stalled(ended);
  }
  if (!moved) return Error{ErrorKind::unavailable, "internal error in libcurl"};
  if (interrupted_.exchange(false)) return interrupted();
  return {};
}

Result<void> HttpClient::begin(const HttpRequest& request) {
  if (going_.empty()) HOLDFAST_TRY(prepare());
  if (!ramp_) ramp_.emplace(options_.window, connection_cost(request.url));
  const Result<bool> started = start(request);
  if (started.ok() && *started) return {};
  abandon();
  return started.ok() ? Error{ErrorKind::unavailable, http_fault_text(HttpFault::refused)} : started.error();
}

Result<void> HttpClient::advance(const Ended& ended, Nanoseconds wait) {
  const std::size_t open = going_.size();
  if (open == 0) return {};
  Result<void> result = step(ended);
  if (result.ok() && going_.size() == open && wait > Nanoseconds(0)) {
    (void)curl_multi_poll(multi_->handle, nullptr, 0, static_cast<int>(std::chrono::ceil<milliseconds>(wait).count()),
                          nullptr);
    result = step(ended);
  }
  if (!result.ok()) abandon();
  return result;
}

HttpCapacity HttpClient::capacity() const {
  return {going_.size(), options_.window, ramp_ ? ramp_->limit() : 1, going_.size() >= 2 && room_.is_full()};
}

std::size_t HttpClient::unsent_bytes() const {
  std::size_t unsent = 0;
  for (const auto& one : going_) {
    curl_off_t uploaded = 0;
    (void)curl_easy_getinfo(one->easy, CURLINFO_SIZE_UPLOAD_T, &uploaded);
    unsent += one->body_bytes - std::min(one->body_bytes, static_cast<std::size_t>(uploaded));
  }
  return unsent;
}

Nanoseconds HttpClient::time_without_progress() const {
  const auto latest = going_.empty() ? timer_.progress_at() : std::max(timer_.progress_at(), going_.back()->began);
  return std::chrono::steady_clock::now() - latest;
}

Result<void> HttpClient::carry(const Next& next, const Ended& ended) {
  return carry([&](const HttpCapacity& capacity) { return capacity.has_room() ? next() : std::nullopt; }, ended);
}

Result<void> HttpClient::carry(const Choose& next, const Ended& ended) {
  if (interrupted_.exchange(false)) return interrupted();
  HOLDFAST_TRY(prepare());
  Result<void> result = fill(next, ended);
  const auto is_over = [&] { return !result.ok() || (going_.empty() && !ask_again_within_); };
  while (!is_over()) {
    result = step(ended);
    const std::size_t running = going_.size();
    if (result.ok()) result = fill(next, ended);
    if (is_over()) break;
    if (running < going_.size()) continue;  // a new one has not begun yet
    const milliseconds wait = std::min(kLook, std::chrono::ceil<milliseconds>(ask_again_within_.value_or(kLook)));
    (void)curl_multi_poll(multi_->handle, nullptr, 0, static_cast<int>(wait.count()), nullptr);
  }
  abandon();
  return result;
}

Result<HttpResponse> HttpClient::exchange(HttpRequest request) {
  std::optional<HttpRequest> only = std::move(request);
  HttpResponse response;
  HOLDFAST_TRY(carry([&] { return std::exchange(only, std::nullopt); },
                     [&](std::size_t, HttpResponse ended) { response = std::move(ended); }));
  return response;
}

void HttpClient::disconnect() {
  abandon();
  idle_.clear();
  std::unique_ptr<Multi> closed;  // destroyed after the lock is released
  const std::lock_guard lock(mutex_);
  closed = std::move(multi_);
}

void HttpClient::interrupt() {
  const std::lock_guard lock(mutex_);
  interrupted_ = true;
  if (multi_) (void)curl_multi_wakeup(multi_->handle);
}

bool on_metered_uplink() {
  const auto uplink = ConnectScope::current();
  return uplink && uplink->is_metered();
}

bool http2_is_enabled() {
  return curl_version_info(CURLVERSION_NOW)->version_num >= CURL_VERSION_BITS(8, 5, 0);
}

bool is_http_token_character(char c) {
  static constexpr auto is_token = [] {
    std::array<bool, 256> table{};
    for (std::size_t byte = 0; byte < table.size(); ++byte)
      table[byte] = is_alphanumeric_or(static_cast<char>(byte), "!#$%&'*+-.^_`|~");
    return table;
  }();
  return is_token[static_cast<unsigned char>(c)];
}

bool http_header_fits(const Header& header) {
  if (header.name.empty() || !std::ranges::all_of(header.name, is_http_token_character)) return false;
  if (any_byte(header.value, [](unsigned char c) { return c < 0x20 || c == 0x7f; })) return false;
  return header.value.empty() || (header.value.front() != ' ' && header.value.back() != ' ');
}

const char* http_fault_text(HttpFault fault) {
  constexpr const char* kTexts[] = {
      "none",
      "cannot build the request; check the URL and the headers",
      "host not found; check the host name and DNS",
      "connection refused or timed out; check the address, the network and the server",
      "the proxy refused the connection; check proxy and proxy_login_file",
      "TLS handshake failed or its connection was cut; check the link, and that the port serves TLS 1.2 or later",
      "certificate verification failed; check the server's certificate, tls_ca and the clock",
      "the server refused the client certificate; check tls_cert and tls_key",
      "cannot load tls_ca, tls_cert or tls_key",
      "the request timed out; check the server or raise timeout",
      "the connection closed before the response was complete; check the network and the server",
      "the response is too large",
      "the response is not valid HTTP; check the URL's scheme and port",
      "the HTTP request failed",
  };
  return kTexts[static_cast<std::size_t>(fault)];
}

}  // namespace holdfast
