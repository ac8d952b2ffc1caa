#include "appliance/service/notify/notify_sender.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <ifaddrs.h>
#include <net/if.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <condition_variable>
#include <cstring>
#include <memory>
#include <mutex>
#include <thread>

#include "appliance/base/progress.h"
#include "appliance/service/notify/notify_settings.h"
#include "crypto/secret.h"
#include "crypto/text.h"
#include "forwarder/clients/http/curl_handle.h"
#include "forwarder/clients/http/web_page.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/net/socket_set.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostResponseBytes = 2048;  // the rest is not received, because the link may be metered
// libcurl tries only the strongest mechanism that a server offers. Kerberos needs a ticket, and many servers offer
// challenges that their hashed passwords cannot answer. The plain ones are safe, because a login needs TLS.
constexpr const char* kPlainMailLogins = "AUTH=PLAIN;AUTH=LOGIN";
constexpr const char* kChallengeMailLogins = "AUTH=CRAM-MD5;AUTH=DIGEST-MD5;AUTH=NTLM";

Result<NotifyUrl> load_notify_url(const SecretUrl& secret, MailUrl mail) {
  const auto text = secret.file.empty() ? Result<std::string>(secret.text) : SecretFile(secret.file).read_if_named();
  if (!text) return Error{ErrorKind::invalid, secret_problem(text.error())};
  auto url = parse_notify_url(*text, mail);
  if (!url) return Error{ErrorKind::invalid, "the URL in " + secret.file + ' ' + url.error().text};
  return url;
}

// The greeting needs a full host name or an address (RFC 5321, 4.1.4), and few devices have a name in the DNS.
std::string mail_greeting_address() {
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) first = nullptr;
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> all(first, ::freeifaddrs);
  for (const ifaddrs* one = first; one != nullptr; one = one->ifa_next) {
    const bool is_outward = (one->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) == IFF_RUNNING;
    if (!is_outward || one->ifa_addr == nullptr || one->ifa_addr->sa_family != AF_INET) continue;
    sockaddr_in address{};
    std::memcpy(&address, one->ifa_addr, sizeof address);
    std::array<char, INET_ADDRSTRLEN> text{};
    if (::inet_ntop(AF_INET, &address.sin_addr, text.data(), text.size()) != nullptr) return text.data();
  }
  return "127.0.0.1";
}

class NotifyRequest {
 public:
  NotifyRequest(const NotifyConfig& config, NotifyUrl url) : config_(config), url_(std::move(url)) {}

  // Without a message, it is a GET.
  SendResult send(const NotifyMessage* message, const GoOn& go_on) {
    if (url_.is_mail && (config_.from.empty() || config_.to.empty()))
      return {{"the URL names a mail server, but `from` and `to` are not set"}};
    const auto proxy_login = SecretFile(config_.proxy_login_file, SecretKind::password).read_if_named();
    if (!proxy_login) return {{secret_problem(proxy_login.error())}};
    HttpClientOptions client;
    client.connect_limit = client.deadline = config_.timeout;
    client.tls_ca = config_.tls_ca;
    client.proxy = config_.proxy;
    client.frugal = true;
    const bool is_set_up = handle_.set_up(client);
    CurlOptions to(handle_.get());
    to.text(CURLOPT_PROXYUSERPWD, *proxy_login);
    set_address(to);
    if (message != nullptr) url_.is_mail ? set_mail(to, *message) : set_post(to, *message);
    if (!is_set_up || !to.good()) return {{"this build of libcurl does not support the request"}};
    const Nanoseconds deadline = Progress::now() + config_.timeout;
    CURLcode code = perform(go_on, deadline);
    if (url_.is_mail && code == CURLE_LOGIN_DENIED && status_ / 100 == 2) {  // its greeting had neither mechanism
      to.set(CURLOPT_LOGIN_OPTIONS, kChallengeMailLogins);
      code = perform(go_on, deadline);
    }
    return judge(code);
  }

 private:
  using List = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

  void add_to_list(const std::string& line) { list_.reset(curl_slist_append(list_.release(), line.c_str())); }

  void set_address(CurlOptions& to) {
    to.set(CURLOPT_PROTOCOLS_STR, url_.is_mail ? "smtp,smtps" : "http,https");
    to.set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
    to.text(CURLOPT_URL, url_.address);
    to.set(CURLOPT_WRITEFUNCTION, &NotifyRequest::receive);
    to.set(CURLOPT_WRITEDATA, this);
    if (!url_.has_login) return;
    to.set(CURLOPT_USERNAME, url_.user.c_str());
    to.set(CURLOPT_PASSWORD, url_.password.c_str());
  }

  void set_post(CurlOptions& to, const NotifyMessage& message) {
    body_ = http_body_of(message, config_.format);
    add_to_list(config_.format == NotifyFormat::text ? "Content-Type: text/plain; charset=utf-8"
                                                     : "Content-Type: application/json");
    to.set(CURLOPT_HTTPHEADER, list_.get());
    to.set(CURLOPT_POSTFIELDSIZE, static_cast<long>(body_.size()));
    to.set(CURLOPT_POSTFIELDS, body_.c_str());
  }

  void set_mail(CurlOptions& to, const NotifyMessage& message) {
    constexpr std::size_t kIdDigits = 32;
    body_ = mail_of(message, config_, to_hex(SecretKey::random().bytes()).substr(0, kIdDigits),
                    system_clock().wall().since_1970);
    for (const std::string& recipient : config_.to) add_to_list(recipient);
    // libcurl greets with the URL's path.
    to.text(CURLOPT_URL, fmt::format("{}/%5B{}%5D", trim_ends(url_.address, "/?#"), mail_greeting_address()));
    to.set(CURLOPT_LOGIN_OPTIONS, kPlainMailLogins);
    to.text(CURLOPT_MAIL_FROM, config_.from);
    to.set(CURLOPT_MAIL_RCPT, list_.get());
    to.set(CURLOPT_MAIL_RCPT_ALLLOWFAILS, 1L);  // one closed mailbox must not silence the others
    to.set(CURLOPT_HTTPPROXYTUNNEL, 1L);
    // This machine's own server rarely has a valid certificate. A login never leaves the machine in the clear.
    const bool is_local = url_.is_loopback && config_.tls_ca.empty();
    const long tls = is_local ? CURLUSESSL_NONE : url_.has_login ? CURLUSESSL_ALL : CURLUSESSL_TRY;
    to.set(CURLOPT_USE_SSL, tls);
    // This mail would also go out in the clear, so checking the certificate protects nothing.
    if (tls == CURLUSESSL_TRY && config_.tls_ca.empty() && url_.address.starts_with("smtp:")) {
      to.set(CURLOPT_SSL_VERIFYPEER, 0L);
      to.set(CURLOPT_SSL_VERIFYHOST, 0L);
    }
    to.set(CURLOPT_UPLOAD, 1L);
    to.set(CURLOPT_READFUNCTION, &NotifyRequest::upload);
    to.set(CURLOPT_READDATA, this);
    to.set(CURLOPT_HEADERFUNCTION, &NotifyRequest::receive_reply);
    to.set(CURLOPT_HEADERDATA, this);
  }

  static std::size_t upload(char* into, std::size_t size, std::size_t count, void* request) {
    std::string& body = static_cast<NotifyRequest*>(request)->body_;
    const std::size_t copied = body.copy(into, size * count);
    body.erase(0, copied);
    return copied;
  }

  static std::size_t receive(char* bytes, std::size_t size, std::size_t count, void* request) {
    std::string& response = static_cast<NotifyRequest*>(request)->response_;
    const std::size_t taken = std::min(size * count, kMostResponseBytes - response.size());
    response.append(bytes, taken);
    return taken;
  }

  // A mail server's last line says what became of the message.
  static std::size_t receive_reply(char* bytes, std::size_t size, std::size_t count, void* request) {
    static_cast<NotifyRequest*>(request)->response_.assign(bytes, std::min(size * count, kMostResponseBytes));
    return size * count;
  }

  SendResult judge(CURLcode code) const {
    const std::string response =
        url_.is_mail || status_ == 0 ? last_response_ : fmt::format("HTTP {} {}", status_, last_response_);
    // Any other webhook may confirm with a page.
    const bool is_chat =
        !body_.empty() && (config_.format == NotifyFormat::slack || config_.format == NotifyFormat::discord);
    if (!url_.is_mail && is_chat && status_ / 100 == 2 && is_web_page("", last_response_))
      return {{"the response is a web page, as from a sign-in page or a captive portal", true}, response};
    if (url_.is_mail ? code == CURLE_OK : status_ / 100 == 2) return {{}, response};
    if (url_.is_mail && status_ >= 400)
      return {{fmt::format("the mail server responded with {}", status_), status_ < 500}, response};
    if (!url_.is_mail && status_ >= 300)
      return {{fmt::format("the server responded with HTTP {}", status_), status_ == 429 || status_ >= 500}, response};
    if (code == CURLE_USE_SSL_FAILED) return {{"the mail server does not offer TLS, which a login needs"}, response};
    if (code == CURLE_LOGIN_DENIED) return {{"the mail server refused the login"}, response};
    const HttpFault fault = fault_of_curl(code, true);
    if (fault == HttpFault::certificate)
      return {{"the server's certificate is not trusted, or this machine's clock is wrong"}, response};
    const bool is_outage = fault == HttpFault::resolve || fault == HttpFault::connect || fault == HttpFault::timeout ||
                           fault == HttpFault::cut_off;
    return {{fmt::format("the request failed ({})", curl_easy_strerror(code)), is_outage}, response};
  }

  CURLcode perform(const GoOn& go_on, Nanoseconds deadline);

  const NotifyConfig& config_;
  const NotifyUrl url_;
  std::string body_, response_, last_response_;
  long status_ = 0;
  List list_{nullptr, curl_slist_free_all};
  CurlHandle handle_;
};

// libcurl blocks in places, as for a mail server's last reply, so another thread ends the request through its socket.
CURLcode NotifyRequest::perform(const GoOn& go_on, Nanoseconds deadline) {
  const auto sockets = std::make_shared<SocketSet>(ConnectScope::current());
  std::atomic<bool> is_abandoned = false;
  const std::jthread watch([&](const std::stop_token& stop) {
    std::mutex mutex;
    std::unique_lock lock(mutex);
    while (!stop.stop_requested() && Progress::now() < deadline && go_on())
      std::condition_variable_any().wait_for(lock, stop, std::chrono::milliseconds(100), [] { return false; });
    if (stop.stop_requested()) return;
    is_abandoned = true;
    sockets->abandon();
  });
  const ConnectScope scope(sockets);
  const std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)> multi(curl_multi_init(), curl_multi_cleanup);
  if (!multi || curl_multi_add_handle(multi.get(), handle_.get()) != CURLM_OK) return CURLE_OUT_OF_MEMORY;
  int running = 1;
  while (curl_multi_perform(multi.get(), &running) == CURLM_OK && running > 0 && !is_abandoned)
    (void)curl_multi_poll(multi.get(), nullptr, 0, 100, nullptr);
  const CURLMsg* ended = curl_multi_info_read(multi.get(), &running);
  CURLcode code = ended == nullptr ? CURLE_OPERATION_TIMEDOUT : ended->data.result;
  if (code != CURLE_OK && is_abandoned) code = CURLE_OPERATION_TIMEDOUT;
  (void)curl_easy_getinfo(handle_.get(), CURLINFO_RESPONSE_CODE, &status_);
  last_response_ = trim_ends(response_, kWhiteSpace);
  if (code != CURLE_OK) sockets->abandon();
  (void)curl_multi_remove_handle(multi.get(), handle_.get());
  return code;
}

SendResult send_to(const NotifyConfig& config, const NotifyMessage* message, const GoOn& go_on) {
  auto url = message != nullptr ? load_notify_url(config.url, MailUrl::allowed)
                                : load_notify_url(config.heartbeat_url, MailUrl::refused);
  if (!url) return {{url.error().text}};
  if (!initialize_curl()) return {{"libcurl cannot be initialized"}};
  return NotifyRequest(config, *std::move(url)).send(message, go_on);
}

}  // namespace

SendResult send_notification(const NotifyConfig& config, const NotifyMessage& message, const GoOn& go_on) {
  return send_to(config, &message, go_on);
}

SendResult send_heartbeat(const NotifyConfig& config, const GoOn& go_on) {
  return send_to(config, nullptr, go_on);
}

}  // namespace holdfast
