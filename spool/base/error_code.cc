#include "spool/base/error_code.h"

#include <string>

namespace holdfast {
namespace {

std::string code_prefix(const char* code) {
  return *code == '\0' ? std::string() : std::string(code) + ": ";
}

}  // namespace

Error coded_error(ErrorKind kind, const char* code, std::string_view detail) {
  return {kind, code_prefix(code).append(detail), code};
}

bool has_code(const Error& error, std::string_view code) {
  return error.code == code;
}

std::string_view detail_of(const Error& error) {
  const std::string_view text = error.text;
  const std::string prefix = code_prefix(error.code);
  return text.starts_with(prefix) ? text.substr(prefix.size()) : text;
}

Error with_kind(ErrorKind kind, Error error) {
  error.kind = kind;
  return error;
}

}  // namespace holdfast
