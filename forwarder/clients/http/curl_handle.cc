#include "forwarder/clients/http/curl_handle.h"

#include <openssl/ssl.h>

#include <algorithm>

#include "forwarder/clients/http/http_url.h"
#include "forwarder/net/ca_file.h"
#include "forwarder/net/socket_set.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;

constexpr const char* kThisMachine = "localhost,127.0.0.0/8,::1";
constexpr long kKeepAliveIdle = 30, kKeepAliveInterval = 15;  // seconds

long milliseconds_of(Nanoseconds time) {
  return static_cast<long>(std::max<std::int64_t>(1, std::chrono::duration_cast<milliseconds>(time).count()));
}

// A peer that vanished is noticed by the kernel too, whatever the library thinks of the connection.
int bound_socket(void* limit, curl_socket_t socket, curlsocktype) {
  bound_sending(socket, milliseconds(*static_cast<const long*>(limit)));
  return CURL_SOCKOPT_OK;
}

CURLcode ignore_certificate_dates(CURL*, void* context, void*) {
  X509_VERIFY_PARAM* const checks = SSL_CTX_get0_param(static_cast<SSL_CTX*>(context));
  return X509_VERIFY_PARAM_set_flags(checks, X509_V_FLAG_NO_CHECK_TIME) == 1 ? CURLE_OK : CURLE_SSL_CONNECT_ERROR;
}

}  // namespace

bool initialize_curl() {
  static const bool initialized = curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
  return initialized;
}

HttpFault fault_of_curl(CURLcode code, bool sent) {
  switch (code) {
    case CURLE_OK:
      return HttpFault::none;
    case CURLE_URL_MALFORMAT:
      return HttpFault::refused;
    case CURLE_UNSUPPORTED_PROTOCOL:  // of the URL; or an HTTP/0.9 response
      return sent ? HttpFault::malformed : HttpFault::refused;
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_RESOLVE_PROXY:
      return HttpFault::resolve;
    case CURLE_COULDNT_CONNECT:
      return HttpFault::connect;
    case CURLE_OPERATION_TIMEDOUT:
      return sent ? HttpFault::timeout : HttpFault::connect;
    case CURLE_PROXY:
      return HttpFault::proxy;
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_SSL_CIPHER:
      return HttpFault::tls;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_ISSUER_ERROR:
    case CURLE_SSL_INVALIDCERTSTATUS:
      return HttpFault::certificate;
    case CURLE_SSL_CLIENTCERT:
      return HttpFault::own_identity;
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CACERT_BADFILE:
      return HttpFault::file_unusable;
    case CURLE_GOT_NOTHING:
    case CURLE_SEND_ERROR:
    case CURLE_RECV_ERROR:
    case CURLE_PARTIAL_FILE:
    case CURLE_HTTP2:
    case CURLE_HTTP2_STREAM:
      return HttpFault::cut_off;
    case CURLE_WEIRD_SERVER_REPLY:
    case CURLE_BAD_CONTENT_ENCODING:
      return HttpFault::malformed;
    default:
      return HttpFault::other;
  }
}

CurlHandle::~CurlHandle() {
  curl_easy_cleanup(easy_);
  curl_slist_free_all(connect_to_);
}

bool CurlHandle::set_up(const HttpClientOptions& options) {
  if (easy_ == nullptr) return false;
  CurlOptions to(easy_);
  to.set(CURLOPT_PROTOCOLS_STR, options.https_only ? "https" : "http,https");
  to.set(CURLOPT_NOSIGNAL, 1L);
  to.set(CURLOPT_QUICK_EXIT, 1L);  // a resolver that hangs is left behind
  to.set(CURLOPT_CONNECTTIMEOUT_MS, milliseconds_of(options.connect_limit));
  to.set(CURLOPT_TCP_KEEPALIVE, options.frugal ? 0L : 1L);
  to.set(CURLOPT_TCP_KEEPIDLE, kKeepAliveIdle);
  to.set(CURLOPT_TCP_KEEPINTVL, kKeepAliveInterval);
  quiet_milliseconds_ = milliseconds_of(options.deadline);
  to.set(CURLOPT_SOCKOPTFUNCTION, &bound_socket);
  to.set(CURLOPT_SOCKOPTDATA, &quiet_milliseconds_);
  to.text(CURLOPT_USERAGENT, options.user_agent);
  to.set(CURLOPT_PROXY, options.proxy.c_str());  // an empty one also overrides the environment
  to.set(CURLOPT_NOPROXY, is_on_this_machine(options.proxy) ? "" : kThisMachine);
  to.set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
  for (const std::string& place : options.connect_to) connect_to_ = curl_slist_append(connect_to_, place.c_str());
  to.set(CURLOPT_CONNECT_TO, connect_to_);
  to.set(CURLOPT_SSLVERSION, static_cast<long>(CURL_SSLVERSION_TLSv1_2));
  to.set(CURLOPT_SSL_VERIFYPEER, 1L);
  to.set(CURLOPT_SSL_VERIFYHOST, 2L);
  if (!options.checks_certificate_dates) to.set(CURLOPT_SSL_CTX_FUNCTION, &ignore_certificate_dates);
  if (const std::string file = ca_file(options.tls_ca, ""); !file.empty()) to.set(CURLOPT_CAINFO, file.c_str());
  // libcurl would also trust its built-in directory. Without one, it would keep a replaced file's CAs for a day.
  if (!options.tls_ca.empty()) to.set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  to.set(CURLOPT_CA_CACHE_TIMEOUT, 0L);
  if (const std::string file = ca_file("", ""); !file.empty()) to.set(CURLOPT_PROXY_CAINFO, file.c_str());
  to.text(CURLOPT_SSLCERT, options.tls_cert);
  to.text(CURLOPT_SSLKEY, options.tls_key);
  return to.good();
}

CertificateFault CurlHandle::certificate_fault() const {
  constexpr long kNotYetValid = 9, kExpired = 10;  // OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and _HAS_EXPIRED
  for (const CURLINFO peer : {CURLINFO_PROXY_SSL_VERIFYRESULT, CURLINFO_SSL_VERIFYRESULT}) {
    long result = 0;
    (void)curl_easy_getinfo(easy_, peer, &result);
    if (result == kNotYetValid) return CertificateFault::not_yet_valid;
    if (result == kExpired) return CertificateFault::expired;
  }
  return CertificateFault::untrusted;
}

}  // namespace holdfast
