// Any bytes as text to split. The lines are the same whether the text arrives whole or byte by byte.
#include <string>
#include <vector>

#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/sources/http/submission.h"
#include "crypto/text.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/fuzz/long_run.h"

namespace holdfast {
namespace {

std::vector<std::string> lines_of(std::string_view text, std::size_t step) {
  LineSplitter splitter;
  std::vector<std::string> lines;
  for (std::size_t start = 0, arrived = 0;;) {
    const bool ended = arrived >= text.size();
    std::string_view rest = text.substr(0, arrived).substr(start);
    const std::size_t before = rest.size();
    const auto next = splitter.next(rest, ended);
    if (!next) return {next.error().text};
    start += before - rest.size();
    if (const std::optional<std::string_view>& line = *next) {
      const auto payload = splitter.payload(*line);
      const std::string& added = lines.emplace_back(payload ? as_text(*payload) : std::string_view("malformed"));
      CHECK(added.find('\n') == std::string::npos && (!splitter.converts() || is_utf8(added)));
    } else if (ended) {
      CHECK(rest.empty());
      return lines;
    } else {
      arrived += step;
    }
  }
}

// A request's lines are in order, do not overlap, and are never empty.
void check_body_lines(std::string_view text, bool keeps_points_whole) {
  BodyLines lines(keeps_points_whole);
  const char* end = text.data();
  for (auto line = lines.next(text); line && *line; line = lines.next(text)) {
    CHECK(!(*line)->empty() && (*line)->data() >= end);
    end = (*line)->data() + (*line)->size();
    CHECK(end <= text.data() + text.size());
  }
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view text = as_text(ByteView(data, size));
  CHECK(lines_of(text, 1) == lines_of(text, size));
  for (const bool keeps_points_whole : {false, true}) check_body_lines(text, keeps_points_whole);
  if (const auto longer = with_long_run(text, 20'000, 64))
    CHECK(lines_of(*longer, 4099) == lines_of(*longer, longer->size()));
  return 0;
}
