#include "forwarder/targets/http/http_factory.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"forbidden", "access forbidden; check the account's permissions and any content filter"},
    {"no_endpoint", "endpoint not found or request not supported; check url, method and content_type"},
    {"no_verdict", "the batch response omits some records; fix the endpoint or set batch = 1"},
    {"not_sendable", "cannot build the request; check the URL and the headers"},
    {"proxy_refused", "the proxy refused the request; check proxy and proxy_login_file", CodeKind::of_error},
    {"redirected", "redirects are not followed; correct the URL, or check for a captive portal"},
    {"request_timeout", "the server timed out reading the request; lower in_flight or raise the server's timeout"},
    {"response_cut", "the response was truncated; check the network and any proxy"},
    {"response_too_large", "the response is too large; raise response_bytes"},
    {"server_error", "server error; see the server's log"},
    {"throttled", "rate limited; if this persists, lower in_flight or raise the server's limit"},
    {"too_early", "the server asked for a retry"},
    {"unexpected_answer", "unexpected response; check url and expect, or check for a captive portal"},
    {"unknown_status", "unrecognised status; see the server's log, and add the status to reject_on if it is final"},
    {"unknown_verdict", "the batch response has an unknown verdict; fix the endpoint or set batch = 1"},
};

}  // namespace

std::span<const Code> http_codes() {
  return kCodes;
}

}  // namespace holdfast
