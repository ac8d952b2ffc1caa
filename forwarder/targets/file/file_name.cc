#include "forwarder/targets/file/file_name.h"

#include <algorithm>

#include "crypto/digest.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/origin.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxName = 200;  // of 255; the suffix comes on top
constexpr std::size_t kMaxLevels = 8;  // keeps the longest path below half of PATH_MAX
constexpr char kDirectoryMark = '=';

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

std::string escape(std::string_view text, char mark = '%', bool keep_case = false) {
  const auto is_plain = [&](char c, std::size_t n) {
    if (keep_case && c >= 'A' && c <= 'Z') return true;
    const bool at_end = n == 0 || n + 1 == text.size();
    return (c >= 'a' && c <= 'z') || is_digit(c) || c == '-' || c == '_' || (c == '.' && !at_end);
  };
  return hex_escaped(text, mark, is_plain, "0123456789abcdef");
}

std::string directory_name(std::string_view token, bool keep_case) {
  if (token.empty()) return std::string(1, kDirectoryMark);
  std::string name = escape(token, kDirectoryMark, keep_case);
  if (name.size() > kMaxName) name = escape("h:" + to_hex(sha256(as_bytes(token))), kDirectoryMark);
  return name;
}

std::string temporary_prefix(std::string_view writer) {
  return ".tmp-" + escape(writer) + "-";
}

}  // namespace

std::string record_directory(FileLayout layout, const Envelope& envelope, bool keep_case) {
  constexpr std::size_t kDay = std::string_view("2023-11-14").size();
  if (layout == FileLayout::flat || layout == FileLayout::path) return {};
  if (layout == FileLayout::date) return format_time(timestamp_of(envelope)).substr(0, kDay);
  std::string path;
  std::string_view rest = envelope.subject;
  for (std::size_t level = 1;; ++level) {
    const std::size_t dot = level < kMaxLevels ? rest.find('.') : std::string_view::npos;
    path.append(directory_name(rest.substr(0, dot), keep_case));
    if (dot == std::string_view::npos) return path;
    path.push_back('/');
    rest.remove_prefix(dot + 1);
  }
}

std::string query_directory(const Envelope& envelope) {
  std::string query = reading_query(envelope);
  if (query.empty()) return query;
  if (query.find('=') == std::string::npos) query.push_back('=');
  const auto is_plain = [&](char c, std::size_t n) {
    const bool is_in_escape = (n > 0 && query[n - 1] == '%') || (n > 1 && query[n - 2] == '%');
    return (c >= 'a' && c <= 'z') || is_digit(c) || std::string_view("-_=&%+,").find(c) != std::string_view::npos ||
           (c == '.' && n > 0 && n + 1 < query.size()) || (c >= 'A' && c <= 'F' && is_in_escape);
  };
  const std::string name = hex_escaped(query, '%', is_plain, "0123456789abcdef");
  return name.size() <= kMaxName ? name : std::string();
}

std::string logger_directories(const Envelope& envelope, bool keep_case) {
  constexpr std::size_t kKeptBytes = 160, kDigestBytes = 16;
  std::string path;
  for (const auto& [label, value] : logger_labels(envelope)) {
    std::string name = label + kDirectoryMark + escape(value, '%', keep_case);
    if (name.size() > kMaxName) {
      const auto digest = sha256(as_bytes(value));
      name = name.substr(0, kKeptBytes) + '~' + to_hex(ByteView(digest).first(kDigestBytes));
    }
    path += '/' + name;
  }
  return path;
}

std::string record_file_name(std::string_view wire_key, std::string_view suffix) {
  std::string name = escape(wire_key);
  if (name.size() > kMaxName) name = escape("h:" + to_hex(sha256(as_bytes(wire_key))));
  return name.append(suffix);
}

std::string temporary_file_name(std::string_view writer, std::size_t n) {
  return temporary_prefix(writer) + std::to_string(n);
}

bool is_temporary_file_of(std::string_view writer, std::string_view name) {
  const std::string prefix = temporary_prefix(writer);
  if (!name.starts_with(prefix) || name.size() == prefix.size()) return false;
  name.remove_prefix(prefix.size());
  return std::all_of(name.begin(), name.end(), is_digit);
}

}  // namespace holdfast
