#include "forwarder/code.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"unreachable", "connection failed or lost"},
    {"credentials_refused", "authentication failed; check the credentials", CodeKind::of_error},
    {"file_unusable", "a credentials or TLS file is unreadable or invalid", CodeKind::of_error},
    {"unreported", "no result was reported for some records"},
    {"refused", "the target asked for a retry"},
    {"rejected_unproven", "a record was rejected, and no other has been accepted since"},
    {"no_resources", "the server is out of storage or other resources", CodeKind::of_error},
    {"in_progress", "the server is still storing the record"},
    {"unknown_error", "the server returned an unrecognised error"},
    {"disk_full", "the target's disk is full"},
    {"certificate_refused", "the TLS certificate is expired, untrusted or for another host", CodeKind::of_error},
    {"no_answer", "the request was sent but got no response"},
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

std::string_view code_text(std::string_view code) {
  const Code* found = find_code([&](const Code& one) { return code == one.code; });
  return found == nullptr ? "" : found->text;
}

bool is_unfit(std::string_view code) {
  return find_code([&](const Code& one) { return one.kind == CodeKind::unfit && code == one.code; }) != nullptr;
}

}  // namespace holdfast
