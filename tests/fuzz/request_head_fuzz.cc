// Any bytes as the start of a request. The result does not depend on how they are split into reads. A complete head is
// bounded, has only CRLF line ends, ends at its first empty line, and is not changed by a second pass.
#include <algorithm>

#include "appliance/base/http/request_head.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  constexpr std::size_t kLimit = 128;
  std::string_view input(reinterpret_cast<const char*>(data), size);
  input.remove_prefix(leading_line_ends(input));
  CHECK(!starts_like_request(input) || input.find(' ') != std::string_view::npos);

  RequestHead whole(kLimit), bytewise(kLimit);
  const std::size_t used = whole.add(input);
  std::size_t used_bytewise = 0;
  for (std::size_t at = 0; at < input.size() && bytewise.state() == RequestHead::State::incomplete; ++at)
    used_bytewise += bytewise.add(input.substr(at, 1));
  CHECK(used == used_bytewise && whole.state() == bytewise.state() && whole.text() == bytewise.text());
  CHECK(whole.carries_data() == bytewise.carries_data());
  CHECK(whole.state() != RequestHead::State::incomplete || (used == input.size() && used <= kLimit));
  if (whole.state() != RequestHead::State::complete) return 0;

  const std::string_view text = whole.text();
  CHECK(text.size() <= kLimit && !has_bare_line_feed(text) && text.find("\r\n\r\n") == text.size() - 4);
  CHECK(std::ranges::count(text, '\n') == std::ranges::count(input.substr(0, used), '\n'));
  CHECK(std::ranges::count(text.substr(0, text.find('\n')), ' ') == 2);
  bytewise.clear();
  CHECK(bytewise.add(text) == text.size() && bytewise.text() == text);
  return 0;
}
