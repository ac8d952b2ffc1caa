#include "forwarder/code.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"unreachable", "no connection to it"},
    {"credentials_refused", "it refuses the credentials", CodeKind::of_error},
    {"file_unusable", "a file of credentials or TLS cannot be used", CodeKind::of_error},
    {"unreported", "it said nothing of some records"},
    {"refused", "it wants the record later"},
    {"rejected_unproven", "it has accepted nothing else since"},
    {"no_resources", "the server has no room", CodeKind::of_error},
    {"in_progress", "the server is still storing it"},
    {"unknown_error", "the server gave an error that is not known here"},
    {"disk_full", "the target's disk is full"},
    {"certificate_refused", "its certificate is expired, of another name, or not trusted", CodeKind::of_error},
    {"no_answer", "it took the request and gave no answer"},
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
