// The settings of a gateway target whose url is http:// or https://, and their keys.
#pragma once

#include <string>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

struct HttpGatewayOptions {
  std::string url;  // without a trailing slash
  HttpClientOptions client = default_client();
  std::string proxy_login_file{};
  // After a request has not moved for so long, the gateway is working on it, and others need not wait.
  Nanoseconds stall = std::chrono::seconds(3);

  static HttpClientOptions default_client();
};

// Connections beyond `in_flight`, for urgent messages.
inline constexpr std::size_t kSpareGatewayConnections = 2;

bool has_http_url(ConfigTable& in);
HttpGatewayOptions read_http_gateway(ConfigTable& in);
void check_http_gateway_files(const HttpGatewayOptions& options, const KeyLines& lines, Findings& findings);

}  // namespace holdfast
