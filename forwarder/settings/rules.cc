#include "forwarder/settings/rules.h"

#include <algorithm>

#include "spool/record/subject.h"

namespace holdfast {

const char* path_rule(std::string_view value) {
  constexpr std::size_t kMaxPath = 4000;  // below PATH_MAX
  const bool right = value.starts_with('/') && value.size() <= kMaxPath && value.find('\0') == std::string_view::npos;
  return right ? nullptr : "must be an absolute path";
}

const char* pattern_rule(std::string_view value) {
  const bool right = value.size() <= kMaxSubject && valid_pattern(value);
  return right ? nullptr : "must be a pattern like \"telemetry.>\" ('*': one token; a final '>': the rest)";
}

const char* subject_rule(std::string_view value) {
  const bool right = pattern_rule(value) == nullptr && value.find_first_of("*>") == std::string_view::npos &&
                     !value.starts_with('$');  // the server's own: a message there may be a command
  return right ? nullptr : "must be a subject without wildcards or a leading '$', like \"dead.telemetry\"";
}

bool is_printable_word(std::string_view value, std::size_t max_size, std::string_view forbidden) {
  return !value.empty() && value.size() <= max_size && value.find_first_of(forbidden) == std::string_view::npos &&
         std::ranges::all_of(value, [](char c) { return c > 0x20 && c < 0x7f; });
}

void check_tls_pair(const KeyLines& lines, const std::string& cert, const std::string& key, Findings& findings) {
  if (cert.empty() == key.empty()) return;
  findings.error(lines, key.empty() ? "tls_key" : "tls_cert", "is missing; set both tls_cert and tls_key",
                 key.empty() ? "tls_cert" : "tls_key");
}

}  // namespace holdfast
