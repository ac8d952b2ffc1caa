#include "appliance/service/web/html.h"

#include <algorithm>

#include "appliance/base/alert.h"
#include "crypto/text.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

// C0 and C1 controls, and the bidirectional controls, which would reverse the rest of a line. UTF-8 sorts like code
// points.
bool is_control_character(std::string_view character) {
  const auto first = static_cast<unsigned char>(character[0]);
  const auto last = static_cast<unsigned char>(character.back());
  if (character.size() == 1) return first < 0x20 || first == 0x7f;
  if (first == 0xc2) return last <= 0x9f;
  if (character.starts_with("\xe2\x80")) return last >= 0xaa && last <= 0xae;
  return character.starts_with("\xe2\x81") && last >= 0xa6 && last <= 0xa9;
}

std::string_view html_character(std::string_view character) {
  if (character == "&") return "&amp;";
  if (character == "<") return "&lt;";
  if (character == ">") return "&gt;";
  if (character == "\"") return "&quot;";
  if (character == "'") return "&#39;";
  return character.empty() || is_control_character(character) ? "\xef\xbf\xbd" : character;
}

// Puts a no-break space between a number and its unit of time.
void bind_time_units(std::string& text) {
  for (std::size_t at = text.find(' ', 1); at != std::string::npos; at = text.find(' ', at + 1)) {
    const std::string unit = text.substr(at + 1, text.find_first_of(" ,.;:", at + 1) - at - 1);
    const bool after_digit = text[at - 1] >= '0' && text[at - 1] <= '9';
    if (after_digit && (unit == "s" || unit == "min" || unit == "h" || unit == "d")) text.replace(at, 1, "\u00a0");
  }
}

}  // namespace

Html::Html(std::string_view text) {
  while (!text.empty()) {
    const std::size_t length = utf8_length(text);
    source_ += html_character(text.substr(0, length));
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
}

Html Html::markup(Fixed pattern, std::initializer_list<Html> values) {
  Html out;
  std::string_view rest = pattern.text;
  for (const Html& value : values) {
    const std::size_t slot = rest.find("{}");
    CHECK(slot != std::string_view::npos);
    out.source_.append(rest.substr(0, slot)).append(value.source_);
    rest.remove_prefix(slot + 2);
  }
  out.source_ += rest;
  return out;
}

Html& Html::operator+=(const Html& other) {
  source_ += other.source_;
  return *this;
}

Html html_sentence(std::string_view text) {
  if (text.empty()) return {};
  std::string sentence = as_sentence(text);
  bind_time_units(sentence);

  Html out;
  std::string_view rest = sentence;
  for (;;) {
    const std::size_t open = rest.find('`');
    const std::size_t close = open == std::string_view::npos ? open : rest.find('`', open + 1);
    if (close == std::string_view::npos) return out += rest;
    out += Html::markup("{}<code>{}</code>", {rest.substr(0, open), rest.substr(open + 1, close - open - 1)});
    rest.remove_prefix(close + 1);
  }
}

}  // namespace holdfast
