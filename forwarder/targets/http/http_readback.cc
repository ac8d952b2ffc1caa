#include "forwarder/targets/http/http_readback.h"

#include "forwarder/clients/http/http_url.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/targets/http/oauth2_token.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

class HttpReadback : public Readback {
 public:
  HttpReadback(std::string url, const HttpTargetOptions& target)
      : url_(std::move(url)),
        credentials_(target),
        token_(target, system_clock(), never_interrupted_),
        client_(target.client) {
    for (const Header& header : target.headers) {
      if (equal_ignoring_case(header.name, "Authorization")) authorization_ = header;
    }
  }

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    std::vector<Held> held(records.size());
    bool all = true;
    HOLDFAST_TRY(ask("GET", records, [&](std::size_t place, const HttpResponse& response) {
      const auto said = response.status == 200 ? parse_held(response.body) : std::nullopt;
      if (said) held[place] = *said;
      all &= said.has_value();
    }));
    if (!all)
      return Error{ErrorKind::unavailable, "invalid response from verify_url; it must return 200 and {\"copies\": n}"};
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    bool all = true;
    HOLDFAST_TRY(ask("DELETE", records, [&](std::size_t, const HttpResponse& response) {
      all &= response.status / 100 == 2 || response.status == 404;
    }));
    if (!all) return Error{ErrorKind::unavailable, "verify_url refused the DELETE request"};
    return {};
  }

 private:
  Result<void> ask(const char* method, std::span<const Delivery> records, const HttpClient::Ended& answered,
                   bool may_repeat = true) {
    const auto secrets = credentials_.read();
    if (!secrets.ok()) return secrets.error();
    const auto hold = token_.refresh(secrets->proxy_login);
    if (!hold.ok()) return hold.error();
    if (*hold) return Error{ErrorKind::unavailable, (*hold)->detail};
    bool failed = false, repeats = false;
    std::uint64_t serial = 0;
    std::size_t next = 0;
    HOLDFAST_TRY(client_.carry(
        [&]() -> std::optional<HttpRequest> {
          if (failed || next == records.size()) return std::nullopt;
          HttpRequest request;
          request.tag = next;
          request.method = method;
          const char* joint = url_.find('?') == std::string::npos ? "?key=" : "&key=";
          request.url = url_ + joint + escaped_component(records[next++].wire_key);
          request.headers = secrets->headers;
          if (authorization_) request.headers.push_back(*authorization_);
          serial = token_.authorize(request);
          request.proxy_login = secrets->proxy_login;
          return request;
        },
        [&](std::size_t place, HttpResponse response) {
          failed |= response.fault != HttpFault::none;
          repeats |= token_.note_response(serial, response.status) && may_repeat;
          if (response.fault == HttpFault::none && !repeats) answered(place, std::move(response));
        }));
    if (failed) return Error{ErrorKind::unavailable, "no response from verify_url"};
    return repeats ? ask(method, records, answered, false) : Result<void>();
  }

  const std::string url_;
  std::optional<Header> authorization_;  // if it is among the configured headers
  HttpCredentials credentials_;
  const std::atomic<bool> never_interrupted_ = false;
  OAuth2Token token_;
  HttpClient client_;
};

}  // namespace

std::unique_ptr<Readback> make_http_readback(std::string verify_url, const HttpTargetOptions& target) {
  HttpTargetOptions options = target;
  options.client.https_only = !is_http_in_the_clear(verify_url);
  return std::make_unique<HttpReadback>(std::move(verify_url), options);
}

}  // namespace holdfast
