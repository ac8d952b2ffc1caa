#include "appliance/intake/sources/http/client_protocols.h"

#include "forwarder/encoding/remote_write.h"
#include "spool/base/ascii.h"

namespace holdfast {

// vmagent sends zstd until it is refused, and only VictoriaMetrics reads that. Other senders would drop the samples.
std::optional<ServerResponse> dialect_refusal(const ServerRequest& request) {
  if (!request.header("X-VictoriaMetrics-Remote-Write-Version") ||
      !equal_ignoring_case(request.header("Content-Encoding").value_or(""), "zstd"))
    return std::nullopt;
  return error_response(415, "remote_write_encoding", "remote write must be compressed with Snappy");
}

std::vector<Header> success_headers_for(const ServerRequest& request) {
  if (is_remote_write_2(request.headers)) return written_counts(as_text(request.body));
  // Elasticsearch's clients report a failure without this header.
  if (request.path().ends_with("/_bulk") || request.header("X-Elastic-Client-Meta") ||
      request.header("Accept").value_or("").starts_with("application/vnd.elasticsearch"))
    return {{"X-Elastic-Product", "Elasticsearch"}};
  return {};
}

}  // namespace holdfast
