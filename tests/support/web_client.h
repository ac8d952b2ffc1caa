// Requests to the status server on loopback, and the values in its metrics.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "crypto/text.h"
#include "forwarder/clients/http/http_client.h"

namespace holdfast {

// On a new connection. The status is 0 if nothing responded.
inline HttpResponse web_request(int port, const std::string& path, const std::vector<Header>& headers = {},
                                const std::string& method = "GET") {
  HttpClientOptions options;
  options.https_only = false;
  HttpRequest request;
  request.method = method;
  request.url = "http://127.0.0.1:" + std::to_string(port) + path;
  request.headers = headers;
  const Result<HttpResponse> response = HttpClient(options).exchange(request);
  return response ? *response : HttpResponse();
}

// `series` is a name with its labels, as printed.
inline std::optional<double> metric_value(const std::string& metrics, const std::string& series) {
  const std::size_t line = metrics.find('\n' + series + ' ');
  if (line == std::string::npos) return std::nullopt;
  const std::size_t value = line + series.size() + 2;
  return parse_decimal<double>(std::string_view(metrics).substr(value, metrics.find('\n', value) - value));
}

}  // namespace holdfast
