// Rules for configuration values that several kinds of table have. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "forwarder/settings/config_finding.h"
#include "spool/base/byte_scan.h"

namespace holdfast {

inline constexpr std::size_t kMaxSubject = 1024;

// Nothing when the value is right, otherwise what is right: "must be a subject".
using TextRule = const char* (*)(std::string_view value);
// Of a path that resolve_path() returned. ConfigTable resolves every value that it reads with this rule.
const char* path_rule(std::string_view value);
// Accepts everything, for a value that the caller parses.
const char* any_text_rule(std::string_view value);
const char* pattern_rule(std::string_view value);
const char* subject_rule(std::string_view value);

// Makes a relative path absolute, starting at `directory`. Returns other text unchanged.
std::string resolve_path(std::string_view path, const std::string& directory);

// The NATS form of a pattern that has MQTT wildcards, "t.>" for "t/#"; empty if it has none.
std::string from_mqtt_pattern(std::string_view pattern);

// Whether `value` has 1 to `max_size` printable ASCII characters, with no space and none of `forbidden`.
inline bool is_printable_word(std::string_view value, std::size_t max_size, std::string_view forbidden) {
  return !value.empty() && value.size() <= max_size &&
         std::ranges::none_of(forbidden, [&](char c) { return value.find(c) != std::string_view::npos; }) &&
         !any_byte(value, [](std::uint8_t byte) { return byte <= 0x20 || byte >= 0x7f; });
}

void check_tls_pair(const KeyLines& lines, const std::string& cert, const std::string& key, Findings& findings);

}  // namespace holdfast
