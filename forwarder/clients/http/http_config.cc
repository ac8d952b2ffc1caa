#include "forwarder/clients/http/http_config.h"

#include <fmt/format.h>

#include "forwarder/clients/http/url_template.h"
#include "forwarder/net/url_text.h"
#include "forwarder/settings/file_keys.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kMostInFlight = 256;  // a connection each with HTTP/1.1

const char* proxy_rule(std::string_view value) {
  const auto url = parse_http_url(value);
  const bool known = url && (url->scheme == "http" || url->scheme == "https" || url->scheme == "socks5h");
  return known && (url->rest.empty() || url->rest == "/")
             ? nullptr
             : "must be like \"http://proxy:3128\", \"https://proxy:3128\" or \"socks5h://proxy:1080\", without a "
               "login";
}

const char* http_or_https_rule(std::string_view value) {
  const auto url = parse_http_url(value);
  const bool known = url && (url->scheme == "http" || url->scheme == "https");
  return known ? nullptr : "must be like \"https://host/path\", without a login or a fragment";
}

// Empty if the URL passes the rule.
std::string url_fault(std::string_view text, TextRule rule) {
  const char* wanted = rule(text);
  if (wanted == nullptr) return {};
  const auto url = split_http_url(text);
  return url ? wanted : url.error().text + "; " + wanted;
}

std::string with_default_scheme(std::string_view typed) {
  const std::string plain = complete_url(typed, "http");
  return complete_url(typed, is_on_this_machine(url_before_variables(plain)) ? "http" : "https");
}

}  // namespace

const char* http_url_rule(std::string_view value) {
  if (const char* fault = http_or_https_rule(value)) return fault;
  return needs_allow_plain_http(value) ? "must use https:// unless the host is loopback" : nullptr;
}

void read_http_url(ConfigTable& in, std::string_view key, std::string& into, TextRule rule) {
  std::string typed;
  if (!in.text(key, typed, any_text_rule)) return;
  into = rule == proxy_rule ? complete_url(typed, "http") : with_default_scheme(typed);
  if (const std::string fault = url_fault(into, rule); !fault.empty()) in.complain(key, fault);
}

void read_required_http_url(ConfigTable& in, std::string_view key, std::string& into, TextRule rule) {
  if (!in.has(key)) return in.complain(key, "is missing; it has no default");
  read_http_url(in, key, into, rule);
}

std::string url_template_fault(std::string_view text) {
  const auto parsed = UrlTemplate::parse(text);
  return parsed ? url_fault(parsed->example(), http_or_https_rule) : parsed.error().text;
}

bool needs_allow_plain_http(std::string_view url) {
  const std::string_view server = url_before_variables(url);
  return is_http_in_the_clear(server) && !is_on_this_machine(server);
}

void read_url_template(ConfigTable& in, std::string_view key, std::string& into, bool allow_plain) {
  std::string typed;
  if (!in.text(key, typed, any_text_rule)) return;
  into = with_default_scheme(typed);
  if (const std::string fault = url_template_fault(into); !fault.empty()) return in.complain(key, fault);
  if (!allow_plain && needs_allow_plain_http(into))
    in.complain(key,
                "must use https:// unless the host is loopback; on a trusted network, set allow_plain_http = true");
}

void read_proxy(ConfigTable& in, std::string& proxy, std::string& proxy_login_file) {
  read_http_url(in, "proxy", proxy, proxy_rule);
  in.text("proxy_login_file", proxy_login_file, path_rule);
}

void read_response_timeout(ConfigTable& in, Nanoseconds& into) {
  constexpr Nanoseconds kLongest = 9min;
  in.duration("timeout", into, 1s, 1h);
  if (into <= kLongest) return;
  into = kLongest;
  in.warn("timeout", "is reduced to 9m, because a client that waits for 10 minutes counts as hung; set at most 9m");
}

void read_http_client(ConfigTable& in, HttpClientOptions& client, std::string& proxy_login_file) {
  in.count("in_flight", client.window, 1, kMostInFlight);
  read_response_timeout(in, client.deadline);
  in.duration("connect_timeout", client.connect_limit, 100ms, 5min);
  read_tls_files(in, client);
  read_proxy(in, client.proxy, proxy_login_file);
}

void check_http_client(const KeyLines& lines, const HttpClientOptions& client, const std::string& proxy_login_file,
                       const std::string& url, const char* key, Findings& findings) {
  check_tls_pair(lines, client.tls_cert, client.tls_key, findings);
  if (!proxy_login_file.empty() && client.proxy.empty()) findings.error(lines, "proxy_login_file", "requires proxy");
  // What is in the clear because it stays here would leave.
  if (!client.proxy.empty() && !is_on_this_machine(client.proxy) && is_on_this_machine(url))
    findings.error(lines, "proxy", fmt::format("must be a loopback address because {} is one", key), key);
}

std::string address_of(const HttpUrl& url) {
  const std::string host = url.host.find(':') == std::string::npos ? url.host : '[' + url.host + ']';
  const std::string port = !url.port.empty() ? url.port : url.scheme == "https" ? "443" : "80";
  return host + ':' + port;
}

std::string http_origin_text(std::string_view url) {
  const auto parts = parse_http_url(url);
  return parts ? parts->scheme + "://" + address_of(*parts) : "";
}

}  // namespace holdfast
