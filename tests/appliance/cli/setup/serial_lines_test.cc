// Which lines of a serial port count as whole.
#include "appliance/cli/setup/serial_lines.h"

#include <gtest/gtest.h>

#include "appliance/intake/read_time.h"

namespace holdfast {
namespace {

using namespace std::string_view_literals;

// Silence follows each burst.
std::string serial_lines_in(std::initializer_list<std::string_view> bursts) {
  SerialLineFramer framer(false);
  std::string lines;
  for (const std::string_view burst : bursts) {
    framer.add(burst, [&](const std::string& line) { lines.append(line) += '|'; });
    framer.note_silence();
  }
  return lines;
}

TEST(SerialLineFramer, FirstLine_IsWholeOnlyAfterSilence) {
  EXPECT_EQ(serial_lines_in({"5 kg\n16 kg\n"}), "16 kg|");
  EXPECT_EQ(serial_lines_in({"", "15 kg\n16 kg\n"}), "15 kg|16 kg|");
}

TEST(SerialLineFramer, NoiseBeforeSilence_CostsNoLine) {
  EXPECT_EQ(serial_lines_in({"\xff", "15 kg\n\0"sv, "16 kg\n"}), "15 kg|16 kg|");
}

TEST(SerialLineFramer, PauseInsideALine_NeitherSplitsNorRepairsIt) {
  EXPECT_EQ(serial_lines_in({"5", " kg\n16", " kg\n\0 7"sv, " kg\n\x02", "18 kg\n"}), "16 kg|\00218 kg|");
}

TEST(SerialReadTime, OnlyAPastTimeOfThisBoot_GivesAnAge) {
  const auto age_of = [](const std::string& value) {
    std::vector<Header> headers{{"holdfast-read-at", value}};
    const Nanoseconds age = take_message_age(headers, Nanoseconds(10));
    EXPECT_TRUE(headers.empty());
    return age.count();
  };
  EXPECT_EQ(age_of(read_at_value(Nanoseconds(3))), 7);
  EXPECT_EQ(age_of(read_at_value(Nanoseconds(11))), 0);
  for (const char* value : {"", "3", " 3", "00000000-0000-4000-8000-000000000000 3"})
    EXPECT_EQ(age_of(value), 0) << value;
}

}  // namespace
}  // namespace holdfast
