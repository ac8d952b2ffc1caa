#include "forwarder/code.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"unreachable", "connection failed or lost; check the address, the network and the server", CodeKind::outage},
    {"credentials_refused", "authentication failed; check the credentials"},
    {"file_unusable", "cannot load a credentials or TLS file; check its content and permissions"},
    {"unreported", "no result was reported for some records; they will be retried", CodeKind::outage},
    {"refused", "the target asked for a retry", CodeKind::outage},
    {"rejected_unproven", "a record was rejected and none accepted since; check that the target expects this data"},
    {"no_resources", "the server is out of storage or other resources; check its log and limits"},
    {"in_progress", "the server is still storing the record", CodeKind::outage},
    {"unknown_error", "unrecognised server error; see the server's log"},
    {"disk_full", "the target's disk is full; free some space"},
    {"certificate_refused",
     "invalid server certificate; check the clock, the certificate's dates and name, and tls_ca"},
    {"no_answer", "no response to the request; check the server and the network", CodeKind::outage},
};

const Code* find_code(const CodeFilter& matches) {
  const Code* found = std::ranges::find_if(kCodes, matches);
  return found != std::end(kCodes) ? found : find_type_code(matches);
}

}  // namespace

const char* code_of(const Error& error) {
  return *error.code == '\0' ? "unreachable" : error.code;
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
  return find_code([&](const Code& one) { return one.kind == CodeKind::outage && code == one.code; }) != nullptr;
}

bool is_unfit(std::string_view code) {
  return find_code([&](const Code& one) { return one.kind == CodeKind::unfit && code == one.code; }) != nullptr;
}

}  // namespace holdfast
