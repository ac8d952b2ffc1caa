// Three lines of any bytes: a URL template, a producer's path and query, and a subject.
#include <algorithm>

#include "crypto/text.h"
#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/http/url_template.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/record/identity.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

std::string take_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(line.size() + 1, text.size()));
  return std::string(line);
}

void check_expansion(const std::string& text, const Delivery& delivery) {
  if (!url_template_fault(text).empty()) return;
  const auto parsed = UrlTemplate::parse(text);
  CHECK(parsed.ok());
  const auto url = parsed->expand(delivery, "site");
  if (!parsed->has_variables()) CHECK(url == text);
  if (!parsed->has_variables() || !url) return;

  const std::string_view fixed = url_before_variables(text);
  CHECK(http_origin_text(fixed) == http_origin_text(parsed->example()));
  CHECK(url->starts_with(fixed.substr(0, fixed.find('?'))));
  CHECK(std::ranges::all_of(*url, [](char c) { return c > 0x20 && c < 0x7f && c != '#' && c != '\0'; }));
  const std::size_t begin = url->find('/', url->find("://") + 3);
  CHECK(http_origin_text(url->substr(0, begin)) == http_origin_text(fixed));
  const std::string path = in_lower_case(url->substr(begin, url->find('?') - begin)) + '/';
  CHECK(!path.starts_with("//") || path == "//" || fixed.substr(std::min(begin, fixed.size())).starts_with("//"));
  for (const char* way_out : {"/./", "/../", "/%2e%2e/", "/.%2e/", "/%2e./", "%2f..%2f", "/..%5c", "/..;", "\\"})
    CHECK(path.find(way_out) == std::string::npos);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  std::string_view text = as_text(ByteView(data, size));
  const std::string url = take_line(text), target = take_line(text);
  DueRecord record;
  record.envelope.subject = record.envelope.origin.stream = text;
  if (!target.empty()) record.envelope.headers.push_back({std::string(kPathHeader), target});
  const Delivery delivery{&record, std::string(text)};
  check_expansion(url, delivery);
  check_expansion("https://hub.example{path}{query}", delivery);
  check_expansion("https://hub.example:8086/own/{1}{path}/{key}?db={subject}{query}", delivery);
  return 0;
}
