// A text file as editors, shells and backups save it.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

inline std::string ascii_as_utf16(std::string_view text, bool little_endian = true) {
  std::string bytes;
  for (const char c : text) bytes += little_endian ? std::string{c, '\0'} : std::string{'\0', c};
  return bytes;
}

// `text` is ASCII with LF between its lines. `padded` adds forms with blanks around each line.
inline std::vector<std::string> saved_forms(const std::string& text, bool padded) {
  const auto with_line_ends = [&](const std::string& end) {
    std::string changed;
    for (const char c : text) changed += c == '\n' ? end : std::string(1, c);
    return changed + end;
  };
  const std::string crlf = with_line_ends("\r\n");
  std::vector<std::string> forms = {text,
                                    text + '\n',
                                    crlf,
                                    with_line_ends("\r"),
                                    "\xef\xbb\xbf" + crlf,
                                    "\r\n \n" + text + "\n\n \n",
                                    "\xff\xfe" + ascii_as_utf16(crlf),
                                    "\xfe\xff" + ascii_as_utf16(crlf, false)};
  if (padded) forms.insert(forms.end(), {with_line_ends(" \n"), "  " + with_line_ends("\t\r\n  ")});
  return forms;
}

}  // namespace holdfast
