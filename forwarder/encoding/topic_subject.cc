#include "forwarder/encoding/topic_subject.h"

#include <algorithm>
#include <optional>

#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr std::string_view kTopicHexDigits = "0123456789ABCDEF";

bool is_always_escaped(unsigned byte) {
  return byte <= 0x20 || byte == 0x7f || byte == '%' || byte == '*' || byte == '>';
}

// NATS reserves these subjects.
bool has_reserved_start(std::string_view text) {
  return text.starts_with('$') || text.starts_with("_INBOX");
}

// The byte of an escape at the front of `token`, if subject_of_topic() writes that escape there.
std::optional<char> escaped_byte(std::string_view token, bool at_start) {
  if (token.size() < 3 || token[0] != '%') return std::nullopt;
  const std::size_t high = kTopicHexDigits.find(token[1]), low = kTopicHexDigits.find(token[2]);
  if (high == std::string_view::npos || low == std::string_view::npos) return std::nullopt;
  const auto byte = static_cast<unsigned>(high << 4U | low);
  const bool is_reserved = at_start && (token.starts_with("%24") || token.starts_with("%5FINBOX"));
  return is_always_escaped(byte) || is_reserved ? std::optional(static_cast<char>(byte)) : std::nullopt;
}

void append_decoded_token(std::string& topic, std::string_view token) {
  if (token == "/") return;
  while (!token.empty()) {
    if (token.starts_with("//")) {
      topic += '.';
      token.remove_prefix(2);
    } else if (const auto byte = escaped_byte(token, topic.empty())) {
      topic += *byte;
      token.remove_prefix(3);
    } else {
      topic += token[0];
      token.remove_prefix(1);
    }
  }
}

// Converts each part of `text`. "" has one empty part, and "a/" has two parts.
std::string with_parts_converted(std::string_view text, char separator, char joint,
                                 void (*append)(std::string&, std::string_view)) {
  std::string converted;
  converted.reserve(text.size());
  for (std::size_t end = text.find(separator); end != std::string_view::npos; end = text.find(separator)) {
    append(converted, text.substr(0, end));
    converted += joint;
    text.remove_prefix(end + 1);
  }
  append(converted, text);
  return converted;
}

}  // namespace

void append_topic_level(std::string& subject, std::string_view level) {
  if (level.empty()) subject += '/';
  while (!level.empty()) {
    const unsigned byte = static_cast<unsigned char>(level[0]);
    const std::size_t length = byte < 0x80 ? 1 : utf8_length(level);
    if (byte == '.') {
      subject += "//";
    } else if (length == 0 || is_always_escaped(byte) || (subject.empty() && has_reserved_start(level))) {
      subject.append({'%', kTopicHexDigits[byte >> 4U], kTopicHexDigits[byte & 0xfU]});
    } else {
      subject.append(level.substr(0, length));
    }
    level.remove_prefix(std::max<std::size_t>(length, 1));
  }
}

std::string subject_of_topic(std::string_view topic) {
  return with_parts_converted(topic, '/', '.', append_topic_level);
}

std::string topic_of_subject(std::string_view subject) {
  return with_parts_converted(subject, '.', '/', append_decoded_token);
}

}  // namespace holdfast
