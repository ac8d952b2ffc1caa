#include "appliance/intake/sources/http/refusal_causes.h"

#include <array>

namespace holdfast {

std::span<const RefusalCause> http_refusal_causes() {
  static constexpr auto kCauses = std::to_array<RefusalCause>({
      {"unauthorized", "the token is missing or unknown", "give the producer a token from token_file"},
      {"foreign_origin", "the request has the Origin header of a web page", "make the producer send no Origin header"},
      {"method_not_allowed", "the method is not allowed",
       "make the producer use POST or PUT, or set accept_get = true for readings in a query"},
      {"influx_query", "an InfluxDB query is no message", "send it to the server itself", RefusalAlerts::never},
      {"length_required", "the request has no Content-Length", "make the producer send Content-Length or chunks"},
      {"too_large", "the body is too large or has too many lines",
       "raise max_body_bytes, or make the producer send less in each request"},
      {"headers_too_large", "the URL and headers are too large", "make the producer send its data in the body"},
      {"malformed", "the request is not valid HTTP/1.1", "check the producer's protocol, port and Content-Length"},
      {"transfer_encoding", "the Transfer-Encoding is not supported",
       "make the producer use only chunked, and name any compression in Content-Encoding"},
      {"invalid_subject", "the path is not a valid subject", "change the producer's URL, or set a fixed subject"},
      {"invalid_key", "the Idempotency-Key is repeated or too long",
       "make the producer send one of at most 1024 bytes"},
      {"encoded_body", "the body cannot be decoded and split into lines",
       "check the producer's Content-Encoding and character set"},
      {"remote_write_encoding", "remote write is not in Snappy", "vmagent changes to it by itself",
       RefusalAlerts::when_repeated},
      {"empty_body", "the body has no lines", "make the producer send at least one line"},
      {"tls_handshake", "the TLS handshake failed",
       "check that the producer supports TLS 1.2, trusts tls_cert and has the right time"},
      {"tls_required", "plain HTTP was sent to a TLS port", "use https:// in the producer's URL"},
      {"tls_not_configured", "TLS was sent to a plain HTTP port",
       "use http:// in the producer's URL, or set tls_cert and tls_key"},
      {"timeout", "the request arrived too slowly or stopped early",
       "check the producer's link and Content-Length, or raise timeout", RefusalAlerts::when_repeated},
      {"incomplete", "the connection ended in the middle of the request",
       "check the producer's link and Content-Length", RefusalAlerts::when_repeated},
      {"too_many_connections", "all connections were in use", "raise max_connections", RefusalAlerts::when_repeated},
      {"busy", "other large requests held all the memory for bodies", "send fewer large requests at a time",
       RefusalAlerts::when_repeated},
      {"not_accepting", "the spool or the quarantine was full, or the token file was unreadable",
       "resolve that alert, and make the producer retry", RefusalAlerts::never},
      {"", "the request is invalid", "repeat the request with curl. The response says what to correct"},
  });
  return kCauses;
}

}  // namespace holdfast
