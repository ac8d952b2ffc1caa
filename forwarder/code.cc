#include "forwarder/code.h"

#include <algorithm>

#include "forwarder/general_codes.h"

namespace holdfast {
namespace {

const Code* find_code(const CodeFilter& matches) {
  const Code* found = std::ranges::find_if(kGeneralCodes, matches);
  return found != std::end(kGeneralCodes) ? found : find_type_code(matches);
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
