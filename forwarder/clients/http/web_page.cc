#include "forwarder/clients/http/web_page.h"

#include <algorithm>
#include <array>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::string_view trimmed_page(std::string_view body) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  if (body.starts_with(kByteOrderMark)) body.remove_prefix(kByteOrderMark.size());
  return trim_ends(body, kWhiteSpace);
}

}  // namespace

bool is_html_document(std::string_view body) {
  body = trimmed_page(body);
  while (body.starts_with("<!--") || body.starts_with("<?")) {
    const std::string_view closing = body[1] == '!' ? "-->" : "?>";
    const std::size_t end = body.find(closing);
    if (end == std::string_view::npos) return false;
    body = trim_ends(body.substr(end + closing.size()), kWhiteSpace);
  }
  const auto begins_with_tag = [body](std::string_view tag) {
    return equal_ignoring_case(body.substr(0, body.find_first_of("> \t\r\n", tag.size())), tag);
  };
  // A page may omit its outer tags, but a script's short confirmation has no head.
  constexpr auto kTags = std::to_array<std::string_view>({"<!doctype html", "<html", "<head", "<meta", "<script"});
  return std::ranges::any_of(kTags, begins_with_tag);
}

bool is_web_page(std::string_view content_type, std::string_view body) {
  body = trimmed_page(body);
  // Protobuf can begin with a line feed and the length '<', but OTLP's does not continue like a tag.
  const char name = body.size() > 1 && body.front() == '<' ? ascii_lower(body[1]) : '\0';
  if (name == '!' || name == '?' || (name >= 'a' && name <= 'z')) return true;
  return in_lower_case(content_type).find("html") != std::string::npos && !body.starts_with('{') &&
         body.find_first_of("< \n") != std::string_view::npos;
}

}  // namespace holdfast
