// Any bytes from a serial port. Each line stood between two line endings, however the bytes arrive.
#include <vector>

#include "appliance/cli/setup/serial_lines.h"
#include "crypto/bytes.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/fuzz/long_run.h"

namespace holdfast {
namespace {

std::vector<std::string> serial_lines_of(std::string_view text, std::size_t step) {
  SerialLineFramer framer(false);
  std::vector<std::string> lines;
  for (std::size_t at = 0; at < text.size(); at += step)
    framer.add(text.substr(at, step), [&](std::string line) { lines.push_back(std::move(line)); });
  return lines;
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view input = as_text(ByteView(data, size));
  std::string text = with_long_run(input, 70'000, 64).value_or(std::string(input));
  const std::vector<std::string> lines = serial_lines_of(text, 1);
  CHECK(lines == serial_lines_of(text, 4096));
  SerialLineFramer pausing(true);
  for (const char c : input) {
    pausing.add({&c, 1}, [&](const std::string& line) {
      CHECK(line == without_line_noise(line) && line.find('\0') == std::string::npos &&
            input.find(line) != std::string_view::npos);
    });
    pausing.note_silence();
  }
  for (char& c : text) c = c == '\r' ? '\n' : c;
  for (const std::string& line : lines) {
    CHECK(line.size() <= SerialLineFramer::kLongestLine && line.find('\0') == std::string::npos);
    CHECK(text.find('\n' + line + '\n') != std::string::npos);
    CHECK(!is_nmea_sentence(line) || !is_nmea_sentence(line.substr(0, line.size() - 1)));
  }
  return 0;
}
