#include "forwarder/settings/rules.h"

#include <algorithm>
#include <filesystem>

#include "spool/base/text_encoding.h"
#include "spool/record/subject.h"

namespace holdfast {

const char* path_rule(std::string_view value) {
  constexpr std::size_t kMaxPath = 4000;  // below PATH_MAX
  const bool right = value.starts_with('/') && value.size() <= kMaxPath && value.find('\0') == std::string_view::npos;
  if (right) return nullptr;
  if (value.starts_with('~')) return "begins with '~', which is not expanded; write ${HOME} or the full path";
  if (value.find("://") != std::string_view::npos) return "is a URL; must be a path";
  return "must be a path of 1 to 4,000 bytes, absolute or relative to the configuration file";
}

const char* any_text_rule(std::string_view /*value*/) {
  return nullptr;
}

std::string resolve_path(std::string_view path, const std::string& directory) {
  if (path.starts_with('/')) return std::string(path);
  path = trim_blanks(path);
  if (path.empty() || path.starts_with('/') || path.starts_with('~') || path.find("://") != std::string_view::npos)
    return std::string(path);
  std::string resolved = (std::filesystem::path(directory) / path).lexically_normal().string();
  if (resolved.size() > 1 && resolved.ends_with('/')) resolved.pop_back();
  return resolved;
}

std::string from_mqtt_pattern(std::string_view pattern) {
  std::string converted;
  bool has_wildcard = false;
  while (!pattern.empty()) {
    const std::string_view level = pattern.substr(0, pattern.find_first_of("./"));
    has_wildcard = has_wildcard || level == "#" || level == "+";
    if (!converted.empty()) converted += '.';
    converted += level == "#" ? ">" : level == "+" ? "*" : level;
    pattern.remove_prefix(std::min(level.size() + 1, pattern.size()));
  }
  return has_wildcard ? converted : std::string();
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

void check_tls_pair(const KeyLines& lines, const std::string& cert, const std::string& key, Findings& findings) {
  if (cert.empty() == key.empty()) return;
  findings.error(lines, key.empty() ? "tls_key" : "tls_cert", "is missing; set both tls_cert and tls_key",
                 key.empty() ? "tls_cert" : "tls_key");
}

}  // namespace holdfast
