#include "forwarder/clients/points/point_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr std::array<bool, 256> kIsPlainInPoint = [] {
  std::array<bool, 256> plain{};
  for (std::size_t c = '!'; c <= '~'; ++c) plain[c] = c != ',' && c != '=' && c != '\\' && c != '"' && c != '#';
  return plain;
}();

bool is_plain_in_point(std::string_view text) {
  const bool* const plain = kIsPlainInPoint.data();
  return std::all_of(text.begin(), text.end(), [plain](char c) { return plain[static_cast<std::uint8_t>(c)]; });
}

[[gnu::noinline]] void append_escaped_point_name(std::string& out, std::string_view name, PointName type) {
  const bool is_text = is_utf8(name);
  for (std::size_t at = 0; at < name.size(); ++at) {
    const auto c = static_cast<std::uint8_t>(name[at]);
    const bool would_escape = c == '\\' && (at + 1 == name.size() || !is_plain_in_point(name.substr(at + 1, 1)));
    const bool begins_comment = c == '#' && at == 0 && type == PointName::measurement;
    if (c < ' ' || c == 0x7f || (c > 0x7f && !is_text) || would_escape || begins_comment) {
      out += fmt::format("%{:02X}", c);
      continue;
    }
    // VictoriaMetrics would take a quote in a field's name for the start of a string.
    if (c == ',' || c == ' ' || (c == '=' && type != PointName::measurement) || (c == '"' && type == PointName::field))
      out.push_back('\\');
    out.push_back(name[at]);
  }
}

}  // namespace

void append_point_name(std::string& out, std::string_view name, PointName type) {
  if (!is_plain_in_point(name)) return append_escaped_point_name(out, name, type);
  out.append(name.data(), name.size());
}

void append_point_string(std::string& out, std::string_view text) {
  if (is_plain_in_point(text)) {
    out.append(text.data(), text.size());
    return;
  }
  for (const char c : text) {
    if (c == '"' || c == '\\' || c == '\n') out.push_back('\\');
    out.push_back(c == '\n' ? 'n' : c);
  }
}

bool is_reserved_point_key(std::string_view name) {
  if (name.empty()) return true;
  return name.front() == '_' ? name == "_field" || name == "_measurement" || name == "_time"
                             : name.front() == 't' && name == "time";
}

}  // namespace holdfast
