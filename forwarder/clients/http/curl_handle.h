// A libcurl handle that connects as HttpClientOptions say: timeouts, keep-alive, proxy and TLS.
#pragma once

#include <curl/curl.h>

#include <string>

#include "forwarder/clients/http/http_client.h"

namespace holdfast {

// Call it before any other use of libcurl. It is never undone, because other parts of the process may use libcurl too.
bool initialize_curl();

// `sent`: whether any of the request was sent.
HttpFault fault_of_curl(CURLcode code, bool sent);

// Sets options of one handle, and remembers whether libcurl refused any.
class CurlOptions {
 public:
  explicit CurlOptions(CURL* easy) : easy_(easy) {}
  template <typename Value>
  void set(CURLoption option, Value value) {
    good_ &= curl_easy_setopt(easy_, option, value) == CURLE_OK;
  }
  void text(CURLoption option, const std::string& value) {
    set(option, value.empty() ? static_cast<const char*>(nullptr) : value.c_str());
  }
  bool good() const { return good_; }

 private:
  CURL* easy_;
  bool good_ = true;
};

class CurlHandle {
 public:
  CurlHandle() = default;
  CurlHandle(const CurlHandle&) = delete;
  CurlHandle& operator=(const CurlHandle&) = delete;
  ~CurlHandle();

  CURL* get() const { return easy_; }
  // Call it once. Returns false if libcurl refuses an option.
  bool set_up(const HttpClientOptions& options);
  // After a transfer has failed with HttpFault::certificate.
  CertificateFault certificate_fault() const;

 private:
  CURL* easy_ = curl_easy_init();
  curl_slist* connect_to_ = nullptr;
  long quiet_milliseconds_ = 0;
};

}  // namespace holdfast
