#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"forbidden", "it may not take the record from us (403)"},
    {"no_endpoint", "the URL takes no such requests (404, 405, 410, 415)"},
    {"no_verdict", "its answer to a batch leaves out some records"},
    {"not_sendable", "the request cannot be made up"},
    {"proxy_refused", "the proxy does not let it through", CodeKind::of_error},
    {"redirected", "it redirects elsewhere: a moved endpoint, or a captive portal"},
    {"request_timeout", "it waited too long for the request (408)"},
    {"response_cut", "its answer did not come whole"},
    {"response_too_large", "its answer is above response_bytes"},
    {"server_error", "it fails (5xx)"},
    {"throttled", "it wants fewer requests"},
    {"too_early", "it wants the record later (425)"},
    {"unexpected_answer", "its answer is not what is expected: a captive portal, or another server"},
    {"unknown_status", "it answers with a status that is not known here"},
    {"unknown_verdict", "its answer to a batch has a word that is not known here"},
};

}  // namespace

std::span<const Code> http_codes() {
  return kCodes;
}

}  // namespace holdfast
