#include "forwarder/targets/gateway/http_gateway_options.h"

#include <fmt/format.h>

#include "forwarder/bundle/bundle_path.h"
#include "forwarder/clients/http/http_config.h"
#include "forwarder/settings/environment.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/targets/gateway/bundle_planner.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

const char* gateway_url_rule(std::string_view value) {
  const auto url = parse_http_url(value);
  return url && url->rest.find('?') == std::string::npos
             ? nullptr
             : "must be like \"https://hub.example/holdfast\", without a login, a query or a fragment";
}

}  // namespace

HttpClientOptions HttpGatewayOptions::default_client() {
  HttpClientOptions client;
  client.window = BundlePlanner::kBundlesInFlight;
  client.connect_limit = std::chrono::seconds(30);  // a TLS handshake takes several seconds at 1 KiB/s
  return client;
}

bool has_http_url(ConfigTable& in) {
  std::string url = in.written("url");
  if (mentions_variable(url) && url.find("://") == std::string::npos) in.text("url", url, any_text_rule);
  url = in_lower_case(url.substr(std::min(url.find_first_not_of(" \t"), url.size())));
  return url.starts_with("http://") || url.starts_with("https://");
}

HttpGatewayOptions read_http_gateway(ConfigTable& in) {
  HttpGatewayOptions options;
  read_http_url(in, "url", options.url, gateway_url_rule);
  while (options.url.ends_with('/')) options.url.pop_back();
  read_http_client(in, options.client, options.proxy_login_file);
  if (constexpr std::size_t kMost = kMaxHttpRequests - kSpareGatewayConnections; options.client.window > kMost)
    in.complain("in_flight", fmt::format("must be at most {} for a gateway", kMost));
  return options;
}

void check_http_gateway_files(const HttpGatewayOptions& options, const KeyLines& lines, Findings& findings) {
  check_tls_files(options.client, lines, findings);
  check_secret(options.proxy_login_file, "proxy_login_file", lines, findings, SecretKind::password);
  if (is_http_in_the_clear(options.url))
    findings.warning(lines, "url",
                     "uses http://: records stay encrypted, but key ids and sizes are visible; https:// hides them");
}

}  // namespace holdfast
