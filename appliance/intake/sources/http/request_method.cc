#include "appliance/intake/sources/http/request_method.h"

#include "appliance/intake/sources/http/request_target.h"
#include "forwarder/clients/http/producer_method.h"

namespace holdfast {
namespace {

// Not counting the token.
bool has_query(const HttpSourceOptions& options, const ServerRequest& request) {
  std::string target = request.target;
  take_parameter(target, options.token_parameter);
  return !query_of(target).empty();
}

}  // namespace

std::optional<ServerResponse> probe_response(const HttpSourceOptions& options, const ServerRequest& request) {
  if (request.method != "GET" && request.method != "HEAD") return std::nullopt;
  const bool has_body = request.header("Transfer-Encoding") || request.header("Content-Length").value_or("0") != "0";
  if (has_body || has_query(options, request)) return std::nullopt;
  const std::string_view path = request.path();
  // InfluxDB's clients expect this status and this header. Load balancers expect 200.
  if (path == "/ping") return ServerResponse{.status = 204, .headers = {{"X-Influxdb-Version", "holdfast"}}};
  if (path == "/" || path == "/health") return ServerResponse{.body = "{\"name\":\"holdfast\",\"status\":\"pass\"}\n"};
  return std::nullopt;
}

std::optional<ServerResponse> method_refusal(const HttpSourceOptions& options, const ServerRequest& request) {
  if (options.speaks_influx && (request.path() == "/query" || request.path() == "/api/v2/query"))
    return error_response(403, "influx_query", "holdfast only takes writes; send queries and statements to InfluxDB");
  if (request.method == "POST" || request.method == "PUT") return std::nullopt;
  if (options.relay && is_kept_method(request.method)) return std::nullopt;
  const char* text = "submit a message with POST, like POST /pump/7";
  if (request.method == "GET") {
    if (options.accept_get && has_query(options, request)) {
      // A page can send a GET without Origin, by loading an image.
      if (!request.header("Sec-Fetch-Site").value_or("").ends_with("-site")) return std::nullopt;
      return error_response(403, "foreign_origin", "web pages may not submit messages");
    }
    text = options.accept_get ? "a GET must have its reading in the query, like GET /pump/7?level=3"
                              : "submit a message with POST, or set accept_get = true to take a GET with a query";
  }
  if (options.relay) text = "holdfast queues POST, PUT, PATCH and DELETE; send other requests to the server itself";
  ServerResponse response = error_response(405, "method_not_allowed", text);
  response.headers.push_back({"Allow", options.accept_get ? "GET, POST, PUT" : "POST, PUT"});
  if (options.relay) response.headers.back().value += ", PATCH, DELETE";
  return response;
}

}  // namespace holdfast
