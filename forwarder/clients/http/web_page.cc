#include "forwarder/clients/http/web_page.h"

#include "spool/base/ascii.h"

namespace holdfast {

bool is_web_page(std::string_view content_type, std::string_view body) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  if (body.starts_with(kByteOrderMark)) body.remove_prefix(kByteOrderMark.size());
  body = trim_ends(body, kWhiteSpace);
  // Protobuf can begin with a line feed and the length '<', but OTLP's does not continue like a tag.
  const char name = body.size() > 1 && body.front() == '<' ? ascii_lower(body[1]) : '\0';
  if (name == '!' || name == '?' || (name >= 'a' && name <= 'z')) return true;
  return in_lower_case(content_type).find("html") != std::string::npos && !body.starts_with('{') &&
         body.find_first_of("< \n") != std::string_view::npos;
}

}  // namespace holdfast
