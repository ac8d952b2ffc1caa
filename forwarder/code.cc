#include "forwarder/code.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"unreachable", "connection failed or lost; check the address, the network and the server"},
    {"credentials_refused", "authentication failed; check the credentials", CodeKind::of_error},
    {"file_unusable", "cannot load a credentials or TLS file; check its content and permissions", CodeKind::of_error},
    {"unreported", "no result was reported for some records; they will be retried"},
    {"refused", "the target asked for a retry"},
    {"rejected_unproven", "a record was rejected and none accepted since; check that the target expects this data"},
    {"no_resources", "the server is out of storage or other resources; check its log and limits", CodeKind::of_error},
    {"in_progress", "the server is still storing the record"},
    {"unknown_error", "unrecognised server error; see the server's log"},
    {"disk_full", "the target's disk is full; free some space"},
    {"certificate_refused", "invalid server certificate; check the clock, the certificate's dates and name, and tls_ca",
     CodeKind::of_error},
    {"no_answer", "no response to the request; check the server and the network"},
};

const Code* find_code(const CodeFilter& matches) {
  const Code* found = std::ranges::find_if(kCodes, matches);
  return found != std::end(kCodes) ? found : find_type_code(matches);
}

}  // namespace

const char* code_of(const Error& error) {
  const Code* found =
      find_code([&](const Code& one) { return one.kind == CodeKind::of_error && error.text.starts_with(one.code); });
  return found == nullptr ? "unreachable" : found->code;
}

const char* known_code(std::string_view name) {
  const Code* found = find_code([&](const Code& one) { return name == one.code; });
  return found == nullptr ? "unknown_error" : found->code;
}

std::string_view code_text(std::string_view code) {
  const Code* found = find_code([&](const Code& one) { return code == one.code; });
  return found == nullptr ? "" : found->text;
}

bool is_outage(std::string_view code) {
  constexpr std::string_view kOutageCodes[] = {
      "unreachable",  "no_answer", "unreported", "refused",     "in_progress", "request_timeout", "response_cut",
      "server_error", "throttled", "too_early",  "stream_busy", "contended",   "no_gateway",      "gateway_busy"};
  return std::ranges::count(kOutageCodes, code) > 0;
}

bool is_unfit(std::string_view code) {
  return find_code([&](const Code& one) { return one.kind == CodeKind::unfit && code == one.code; }) != nullptr;
}

}  // namespace holdfast
