#include "forwarder/code.h"

#include <algorithm>
#include <map>
#include <string>

#include "forwarder/general_codes.h"

namespace holdfast {
namespace {

struct CodeRow {
  Code code;
  std::string text;
};

const CodeRow& code_row(std::string_view name) {
  // Never destroyed, because an abandoned thread may use it while the process exits.
  static const auto* const kRows = [] {
    auto* rows = new std::map<std::string_view, CodeRow>{{"", {{"", "", ""}, ""}}};
    const CodeFilter add = [&](const Code& one) {
      rows->emplace(one.code, CodeRow{one, std::string(one.cause) + (*one.remedy == '\0' ? "" : "; ") + one.remedy});
      return false;
    };
    std::ranges::for_each(kGeneralCodes, add);
    find_type_code(add);
    return rows;
  }();
  const auto found = kRows->find(name);
  return (found == kRows->end() ? kRows->begin() : found)->second;
}

}  // namespace

const char* code_of(const Error& error) {
  return *error.code == '\0' ? "unreachable" : error.code;
}

const char* known_code(std::string_view name) {
  const char* code = code_named(name).code;
  return *code == '\0' ? "unknown_error" : code;
}

const Code& code_named(std::string_view name) {
  return code_row(name).code;
}

std::string_view code_text(std::string_view code) {
  return code_row(code).text;
}

bool is_outage(std::string_view code) {
  return code_named(code).kind == CodeKind::outage;
}

bool is_unfit(std::string_view code) {
  return code_named(code).kind == CodeKind::unfit;
}

}  // namespace holdfast
