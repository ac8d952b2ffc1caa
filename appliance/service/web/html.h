// A fragment of HTML. Text becomes a fragment only by being escaped, and markup only from a string literal, so a name
// cannot inject anything. Pure.
#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>

#include "appliance/base/log_line.h"

namespace holdfast {

class Html {
 public:
  Html() = default;
  // Safe in element content and in quoted attributes. Control characters and invalid UTF-8 become U+FFFD.
  Html(std::string_view text);
  Html(const std::string& text) : Html(std::string_view(text)) {}
  Html(const char* text) : Html(std::string_view(text)) {}

  // Replaces each "{}" in `pattern` by the next value.
  static Html markup(Fixed pattern, std::initializer_list<Html> values = {});

  Html& operator+=(const Html& other);
  const std::string& source() const { return source_; }

 private:
  std::string source_;
};

// A part of a page that takes at most so many bytes.
using BoundedHtml = std::function<Html(std::size_t most_bytes)>;

// A message from the status as a sentence: capitalized, with a full stop, and with `commands` set as code.
Html html_sentence(std::string_view text);

}  // namespace holdfast
