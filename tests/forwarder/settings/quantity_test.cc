#include "forwarder/settings/quantity.h"

#include <gtest/gtest.h>

#include <bit>

namespace holdfast {
namespace {

using namespace std::chrono_literals;

TEST(Quantity, Bytes_AreANumberAndItsUnit) {
  EXPECT_EQ(parse_bytes("0B"), 0u);
  EXPECT_EQ(parse_bytes("512B"), 512u);
  EXPECT_EQ(parse_bytes("64KiB"), 65536u);
  EXPECT_EQ(parse_bytes("256MiB"), 256ull << 20);
  EXPECT_EQ(parse_bytes("10GiB"), 10ull << 30);
  EXPECT_EQ(parse_bytes("2TiB"), 2ull << 40);
}

TEST(Quantity, Bytes_AreTakenAsPeopleWriteThem) {
  for (const char* text : {"10 GiB", " 10GiB ", "10gib", "10Gi", "10.0 GiB", "10737418240", "10,240 MiB", "10\u00a0GiB",
                           "10,737,418,240 bytes"})
    EXPECT_EQ(parse_bytes(text), 10 * kGiB) << text;
  EXPECT_EQ(parse_bytes("10GB"), 10'000'000'000u);
  EXPECT_EQ(parse_bytes("1.5 kB"), 1500u);
  EXPECT_EQ(parse_bytes("1.5GiB"), 1536 * kMiB);
  EXPECT_EQ(parse_bytes("0.1 MB"), 100'000u);
  EXPECT_EQ(parse_bytes("1PiB"), 1024 * kTiB);
}

TEST(Quantity, Bytes_NothingElseIsTaken) {
  for (const char* text : {"", "GiB", "-1GiB", "+1GiB", "1,5GiB", "0,500 GiB", "1.GiB", "1.5", "1GiB 5", "10G",
                           "10 Gbit", "0x10B", "99999999999999999999B", "9223372036854775807KiB", "8388608TiB"})
    EXPECT_FALSE(parse_bytes(text)) << text;
  EXPECT_EQ(size_problem("10g"), "is ambiguous; write 10GB or 10GiB");
  EXPECT_TRUE(size_problem("1,5GiB").ends_with("write decimals with a point"));
}

TEST(Quantity, Duration_IsANumberAndItsUnit) {
  EXPECT_EQ(parse_duration("0s"), 0ns);
  EXPECT_EQ(parse_duration("500ms"), 500ms);
  EXPECT_EQ(parse_duration("1s"), 1s);
  EXPECT_EQ(parse_duration("90m"), 90min);
  EXPECT_EQ(parse_duration("2h"), 2h);
  EXPECT_EQ(parse_duration("7d"), 168h);
}

TEST(Quantity, Duration_IsTakenAsPeopleWriteIt) {
  for (const char* text :
       {"1h30m", "90min", "90 m", "1.5h", "1 h 30 min", "1H30M", "90 Minutes", "5400000ms", "89m60s"})
    EXPECT_EQ(parse_duration(text), 90min) << text;
  for (const char* text : {"7 days", "1w", "1 week", "6d 24hrs"}) EXPECT_EQ(parse_duration(text), 168h) << text;
  EXPECT_EQ(parse_duration("0"), 0s);
  EXPECT_EQ(parse_duration("0.1s"), 100ms);
  EXPECT_EQ(parse_duration("250\u00b5s"), 250us);
}

TEST(Quantity, Duration_NothingElseIsTaken) {
  for (const char* text : {"", "5", "s", "1h30", "-1s", "1,5s", "6M", "1 month", "1mss", "1:30", "9223372036854775807s",
                           "106752d", "106751d 106751d"})
    EXPECT_FALSE(parse_duration(text)) << text;
}

TEST(Quantity, EveryPrintedValue_CanBeTypedBack) {
  for (std::uint64_t value = 0; value < (1ull << 61); value += value / 7 + 1) {
    for (const std::uint64_t bytes : {value, std::bit_floor(value)}) {
      const auto typed = static_cast<double>(parse_bytes(bytes_text(bytes)).value_or(0));
      EXPECT_NEAR(typed, static_cast<double>(bytes), static_cast<double>(bytes) / 20) << bytes_text(bytes);
      EXPECT_EQ(parse_bytes(exact_bytes_text(bytes)), bytes);
    }
    EXPECT_EQ(parse_count(count_text(value)), value);
    const Nanoseconds time(static_cast<std::int64_t>(value));
    EXPECT_EQ(duration_text(parse_duration(duration_text(time)).value_or(1h)), duration_text(time));
    EXPECT_EQ(parse_duration(exact_duration_text(time)), time);
  }
}

TEST(Quantity, Percent_IsAShareOfAHundred) {
  EXPECT_EQ(parse_percent("0%"), 0.0);
  EXPECT_EQ(parse_percent("1%"), 1.0);
  EXPECT_DOUBLE_EQ(*parse_percent("0.5%"), 0.5);
  EXPECT_DOUBLE_EQ(*parse_percent("12.125%"), 12.125);
  EXPECT_EQ(parse_percent("100%"), 100.0);
  EXPECT_EQ(parse_percent(".5 %"), 0.5);
  EXPECT_EQ(parse_percent("1.0000%"), 1.0);
  for (const char* text : {"", "%", "1", "101%", "100.001%", "-1%", "1.%", "1,5%", "nan%", "1e1%"})
    EXPECT_FALSE(parse_percent(text)) << text;
}

TEST(Quantity, Texts_AreWhatOneWouldSay) {
  EXPECT_EQ(bytes_text(0), "0 B");
  EXPECT_EQ(bytes_text(1023), "1023 B");
  EXPECT_EQ(bytes_text(1024), "1.0 KiB");
  EXPECT_EQ(bytes_text(3435973837), "3.2 GiB");
  EXPECT_EQ(bytes_text(256ull << 20), "256 MiB");
  EXPECT_EQ(count_text(0), "0");
  EXPECT_EQ(count_text(999), "999");
  EXPECT_EQ(count_text(1000), "1,000");
  EXPECT_EQ(count_text(1234567), "1,234,567");
  EXPECT_EQ(count_text(18446744073709551615u), "18,446,744,073,709,551,615");
  EXPECT_EQ(duration_text(-5s), "0 s");
  EXPECT_EQ(duration_text(59s), "59 s");
  EXPECT_EQ(duration_text(303s), "5 min 3 s");
  EXPECT_EQ(duration_text(130min), "2 h 10 min");
  EXPECT_EQ(duration_text(148h), "6 d 4 h");
  EXPECT_EQ(wall_text(0), "1970-01-01 00:00:00Z");
  EXPECT_EQ(wall_text(1'700'000'000'999'999'999), "2023-11-14 22:13:20Z");
  EXPECT_EQ(wall_text(4'102'444'800'000'000'000), "2100-01-01 00:00:00Z");
}

}  // namespace
}  // namespace holdfast
