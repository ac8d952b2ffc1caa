// The configuration keys of the HTTP client, and its part in certification, for every type that uses it.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/clients/http/http_url.h"
#include "forwarder/target_type.h"

namespace holdfast {

// https to anywhere, http to this machine alone; no login, no fragment.
const char* http_url_rule(std::string_view value);

// Reads an optional URL that must pass `rule`. Without a scheme it is https, or http if the host is loopback.
void read_http_url(ConfigTable& in, std::string_view key, std::string& into, TextRule rule = http_url_rule);
void read_required_http_url(ConfigTable& in, std::string_view key, std::string& into, TextRule rule = http_url_rule);

// Why a URL that may have variables (url_template.h) cannot be used; empty if it can. http:// is allowed for any host.
std::string url_template_fault(std::string_view text);
// Whether the URL, which may have variables, is http:// to another machine.
bool needs_allow_plain_http(std::string_view url);
// For a type that has the key `allow_plain_http`, whose value is `allow_plain`. The URL may have variables.
void read_url_template(ConfigTable& in, std::string_view key, std::string& into, bool allow_plain);

void read_proxy(ConfigTable& in, std::string& proxy, std::string& proxy_login_file);
void read_http_client(ConfigTable& in, HttpClientOptions& client, std::string& proxy_login_file);
// The rules between the keys, where `url` is the value of `key`.
void check_http_client(const KeyLines& lines, const HttpClientOptions& client, const std::string& proxy_login_file,
                       const std::string& url, const char* key, Findings& findings);

// host:port of a URL, its scheme's own port where it names none.
std::string address_of(const HttpUrl& url);
// scheme://host:port, without the path and the query. Empty if the URL is invalid.
std::string http_origin_text(std::string_view url);

// Fills in `make`, `upstream_address` and `deadline` for a target that reaches `url` with `options.client`.
template <typename ConcreteTarget, typename Options>
CertifiedTarget certified_over_http(const Options& options, const std::optional<HttpUrl>& url) {
  CertifiedTarget target;
  // A proxy is what is connected to, and would be asked for the address of ours.
  if (url && options.client.proxy.empty()) target.upstream_address = address_of(*url);
  target.make = [options, address = target.upstream_address](const std::string& connect_to) {
    Options led = options;
    if (!connect_to.empty()) led.client.connect_to = {address + ':' + connect_to};
    return std::make_unique<ConcreteTarget>(std::move(led));
  };
  target.deadline = options.client.connect_limit + options.client.deadline + kConnectSlack;
  return target;
}

// The key `timeout`. Released versions accept more than the watchdog allows, so that is reduced with a warning.
void read_response_timeout(ConfigTable& in, Nanoseconds& into);

}  // namespace holdfast
