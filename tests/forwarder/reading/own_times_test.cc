// The rules T1 to T4 and P2 to P4 of forwarder/reading/RULES.md.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/present_times.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {
namespace {

constexpr std::int64_t kReceived = 1'792'890'600'000'000'000;  // 2026-10-25T01:10:00Z, in Berlin's repeated hour
constexpr const char* kBerlin = "time = 'field:t'\ntime_zone = 'Europe/Berlin'";

SourceTraits source_with(const std::string& keys) {
  SourceTraits source;
  source.name = source.id = "plugs";
  Findings findings;
  EXPECT_FALSE(ConfigTable::parse(keys, findings, [&](ConfigTable& in) { source.time = SourceTime::read(in); }));
  EXPECT_TRUE(findings.errors().empty());
  return source;
}

DueRecord accepted_with(const std::string& keys, std::string_view payload) {
  DueRecord record;
  record.envelope = {"plugs", "tele.plug", {}, Bytes(payload.begin(), payload.end()), {"", 1, kReceived}};
  record.envelope.reading.is_marked = true;
  if (const auto time = source_with(keys).time) (void)time->apply(record.envelope, "site");
  return record;
}

// Its time, "waits: ..." or "bad_time: ...".
std::string sent_with(const std::string& keys, DueRecord record) {
  const auto refusal = PresentTimes(std::vector{source_with(keys)}, "site").apply(record);
  if (!refusal) return format_time(timestamp_of(record.envelope)).substr(0, 23);
  if (refusal->kind == OutcomeKind::hold_lane) return "waits: " + refusal->detail;
  return std::string(reason_text(refusal->reason)) + ": " + refusal->words;
}

std::string time_of(const std::string& keys, std::string_view payload) {
  return sent_with(keys, accepted_with(keys, payload));
}

const std::string kTimeOfReceipt = "2026-10-25T01:10:00.000";

TEST(LineStart, TimeWithAnOffset_DatesItsLine_AndALocalOneOnlyWithAZone) {
  const auto sent = [](const std::string& keys, const char* line) {
    return sent_with(keys, accepted_with(keys, line));
  };
  const std::string keys = "time = 'line_start'\n";
  for (const char* line : {"2026-03-02T10:00:00Z a", "2026-03-02 11:00:00+01:00 a", "2026-03-02T10:00:00Z: a",
                           "[2026-03-02T10:00:00Z] a", "2026-03-02T10:00:00Z"})
    EXPECT_EQ(sent(keys, line), "2026-03-02T10:00:00.000") << line;
  for (const char* line : {"2026-03-02T11:00:00 a", "2026-03-02 is a Monday", "a", ""})
    EXPECT_EQ(sent(keys, line), "2026-10-25T01:10:00.000") << line;
  EXPECT_EQ(sent(keys + "time_zone = 'Europe/Berlin'", "2026-03-02T11:00:00 a"), "2026-03-02T10:00:00.000");
}

TEST(OwnTimes, OffsetsAndUnixTimes_NeedNoZone) {
  for (const std::string time : {R"("2026-03-01T12:00:00.25+02:00")", "1772359200.25", "1772359200250",
                                 "1772359200250000", R"("1772359200250000000")"})
    EXPECT_EQ(time_of("time = 'field:t'", R"({"t":)" + time + '}'), "2026-03-01T10:00:00.250") << time;
}

TEST(OwnTimes, LocalTime_WaitsUntilTheZoneIsSet) {
  const DueRecord record = accepted_with("time = 'field:t'", R"({"t":"2026-03-01 11:00:00"})");
  EXPECT_EQ(sent_with("time = 'field:t'", record),
            "waits: the times have no offset; set `time_zone` to their zone in source \"plugs\"");
  EXPECT_EQ(sent_with(kBerlin, record), "2026-03-01T10:00:00.000");
  EXPECT_EQ(sent_with("", record), kTimeOfReceipt) << "the owner has removed the key";
}

TEST(OwnTimes, SenderWithoutAClock_KeepsTheTimeOfReceipt) {
  for (const char* payload : {R"({"t":"1970-01-01T00:00:03"})", R"({"t":3})", R"({"t":0})", "ON", "21.5"}) {
    EXPECT_EQ(time_of("time = 'field:t'", payload), kTimeOfReceipt) << payload;
    EXPECT_EQ(time_of(kBerlin, payload), kTimeOfReceipt) << payload;
  }
  EXPECT_EQ(time_of(kBerlin, R"({"t":"2019-01-01 01:00"})"), "2019-01-01T00:00:00.000");
}

TEST(OwnTimes, UnreadableTime_IsRejectedWithTheKey) {
  const auto names = [](std::string_view payload, const char* key) {
    const std::string text = time_of(kBerlin, payload);
    return text.starts_with("bad_time") && text.find(key) != std::string::npos;
  };
  EXPECT_TRUE(names(R"({"t":"01/03/2026 10:00"})", "`time_format`"));
  EXPECT_TRUE(names(R"({"t":"2026-03-29 02:30"})", "`time_zone`"));
  EXPECT_TRUE(names(R"({"t":2026030210})", "`time_unit`"));
  EXPECT_TRUE(names(R"({"T":1772359200})", "`time_optional"));
  EXPECT_EQ(time_of("time = 'field:t'\ntime_optional = true", R"({"v":1})"), kTimeOfReceipt);
}

TEST(OwnTimes, RepeatedHour_GoesByTheReceipt_UnlessTheMessageHasWaited) {
  EXPECT_EQ(time_of(kBerlin, R"({"t":"2026-10-25 02:09:58"})"), "2026-10-25T01:09:58.000");
  DueRecord record = accepted_with(kBerlin, R"({"t":"2026-10-25 02:09:58"})");
  record.envelope.origin.timestamp_ns -= 3'600'000'000'000;  // as a correction of the clock does
  EXPECT_EQ(sent_with(kBerlin, record), "2026-10-25T00:09:58.000");
  record = accepted_with(kBerlin, R"({"t":"2026-10-25 02:09:58"})");
  record.envelope.reading.has_waited = true;
  EXPECT_EQ(sent_with(kBerlin, record), "2026-10-25T00:09:58.000");
}

TEST(OwnTimes, RepeatedHour_FarFromTheReceipt_IsRejectedUntilItIsSettled) {
  EXPECT_TRUE(time_of(kBerlin, R"({"t":"2027-10-31 02:30"})").starts_with("bad_time: the time occurs twice"));
  DueRecord record = accepted_with(kBerlin, R"({"t":"2025-10-26 02:30"})");
  EXPECT_TRUE(sent_with(kBerlin, record).starts_with("bad_time: the time occurs twice"));
  EXPECT_EQ(sent_with("time = 'field:t'\ntime_zone = '+02:00'", record), "2025-10-26T00:30:00.000");
  record.envelope.origin.timestamp_ns = 1'761'442'201'000'000'000;  // as a correction of the clock does
  EXPECT_EQ(sent_with(kBerlin, record), "2025-10-26T01:30:00.000");
}

TEST(OwnTimes, NamedTimeAfterTheReceipt_StaysAtAHub) {
  DueRecord record = accepted_with(kBerlin, R"({"t":"2027-10-30 02:30:00"})");
  record.envelope.reading.has_waited = true;
  EXPECT_EQ(sent_with("", record), "2027-10-30T00:30:00.000");
  record.envelope.reading.settings = 0;
  EXPECT_EQ(sent_with("", record), kTimeOfReceipt) << "from waited_time";
}

TEST(OwnTimes, ChangedSettings_ApplyOnlyToMarkedRecordsOfThisDevice) {
  const char* wrong = "time = 'field:t'\ntime_zone = '-04:00'";
  DueRecord record = accepted_with(wrong, R"({"t":"2026-03-01 11:00:00"})");
  EXPECT_EQ(sent_with(kBerlin, record), "2026-03-01T10:00:00.000");
  record.envelope.provenance = Provenance{"other", {}};
  EXPECT_EQ(sent_with(kBerlin, record), "2026-03-01T15:00:00.000");
  record.refill = 1;
  EXPECT_EQ(sent_with(kBerlin, record), "2026-03-01T10:00:00.000") << "a refill's copy";
  record.envelope.reading = {};
  EXPECT_EQ(sent_with(kBerlin, record), kTimeOfReceipt) << "of an earlier release";
}

TEST(OwnTimes, CompressedPayload_HasItsOwnTime) {
  DueRecord record = accepted_with("", "");
  record.envelope.headers = {{"Content-Encoding", "gzip"}};
  record.envelope.payload = compress(as_bytes(R"({"t":1772359200})"), Compression::gzip);
  EXPECT_EQ(sent_with(kBerlin, record), "2026-03-01T10:00:00.000");
}

class DistinctReadings : public testing::Test {
 protected:
  struct Placed {
    std::int64_t digits = 0;
    std::uint64_t shift_ms = 0;
    bool operator==(const Placed&) const = default;
  };

  Placed place(std::string_view payload, std::uint64_t file = 0, bool is_exact = false, std::uint64_t earlier = 0) {
    DistinctTimes::Reading reading = next;
    reading.is_exact = is_exact;
    reading.payload = as_bytes(payload);
    reading.earlier_rows = earlier;
    if (file != 0) reading.row = (file << 32U) + ++line;
    const DistinctTimes::Place found = times_.place(reading);
    return {own_time_digits({.is_exact = is_exact, .step = found.step}, reading.payload), found.shift_ms};
  }
  // Adds the digits of rows whose payloads are the letters of `rows`.
  void read_file(std::uint64_t file, std::string_view rows) {
    next.row_below = [&](std::size_t between) -> std::optional<DistinctTimes::Reading> {
      if (between + 1 >= rows.size()) return std::nullopt;
      return DistinctTimes::Reading{
          .series = next.series, .time_ns = next.time_ns, .payload = as_bytes(rows.substr(between + 1, 1))};
    };
    for (; !rows.empty(); rows.remove_prefix(1)) points.insert(place(rows.substr(0, 1), file).digits);
    next.row_below = nullptr;
  }
  // tests/appliance/intake/saved_times_test.cc has the restarts that keep it.
  void lose_memory() { times_ = {}; }

  DistinctTimes::Reading next{.series = 1, .time_ns = kReceived};
  std::uint64_t line = 0;
  std::set<std::int64_t> points;

 private:
  DistinctTimes times_;
};

TEST_F(DistinctReadings, MessagesWithOneTime_KeepTheirOrder_AndARepeatIsTheSame) {
  const Placed first = place("ON");
  EXPECT_EQ(first.shift_ms, 0U);
  EXPECT_EQ(place("ON"), first);
  Placed previous = first;
  for (const char* payload : {"OFF", "ON", "OFF", "ON"}) {
    const Placed later = place(payload);
    EXPECT_GT(later.digits, previous.digits);
    EXPECT_GT(later.shift_ms, previous.shift_ms);
    previous = later;
  }
  lose_memory();
  EXPECT_EQ(place("ON"), first);
}

TEST_F(DistinctReadings, ResentMessagesOfSeveralTimes_KeepTheirPoints) {
  const auto send_all = [&] {
    std::vector<Placed> all;
    for (const std::int64_t minute : {0, 1, 2}) {
      next.time_ns = kReceived + (minute * 60'000'000'000);
      for (const char* payload : {"temp", "hum", "wind"}) all.push_back(place(payload));
    }
    return all;
  };
  const std::vector<Placed> first = send_all();
  EXPECT_TRUE(send_all() == first);
  EXPECT_TRUE(send_all() == first);
  EXPECT_GT(place("rain").digits, first.back().digits);
}

TEST_F(DistinctReadings, RowsWithOneTime_AllDiffer_AndAnotherExportIsTheSame) {
  constexpr std::size_t kRows = 3000;  // some of their checksums give the same digits
  for (const bool is_exact : {false, true}) {
    const auto read_export = [&](std::uint64_t file) {
      std::vector<Placed> rows;
      rows.reserve(kRows);
      std::string below;
      next.row_below = [&](std::size_t between) {
        below = std::to_string((rows.size() + 1 + between) / 2);
        return DistinctTimes::Reading{
            .series = next.series, .time_ns = next.time_ns, .is_exact = is_exact, .payload = as_bytes(below)};
      };
      for (std::size_t row = 0; row < kRows; ++row) rows.push_back(place(std::to_string(row / 2), file, is_exact));
      next.row_below = nullptr;
      return rows;
    };
    lose_memory();
    const std::vector<Placed> rows = read_export(1);
    std::set<std::int64_t> digits, shifts;
    for (const Placed& row : rows) {
      digits.insert(row.digits);
      shifts.insert(static_cast<std::int64_t>(row.shift_ms));
    }
    EXPECT_EQ(digits.size(), kRows);
    EXPECT_EQ(shifts.size(), kRows);
    EXPECT_TRUE(!is_exact || rows.front().digits == 0);
    EXPECT_TRUE(read_export(2) == rows);
    lose_memory();
    EXPECT_TRUE(read_export(3) == rows);
  }
}

TEST_F(DistinctReadings, SensorsOfOneSeries_EachRepeatTheirOwnReading) {
  const auto poll = [&](std::uint64_t sensor) {
    next.sensor = sensor;
    return place(std::to_string(sensor));
  };
  const Placed first = poll(1), second = poll(2);
  EXPECT_GT(second.digits, first.digits);
  EXPECT_EQ(poll(1), first);
  EXPECT_EQ(poll(2), second);
}

TEST_F(DistinctReadings, RowsOfOneDate_KeepTheirOrder_BetweenThoseOfAnother) {
  std::int64_t previous = -1;
  for (int row = 0; row < 60; ++row) {
    next.time_ns = kReceived - (row * kMillisecondInNs * 1000) - kMillisecondInNs;
    place("late", 1);
    next.time_ns = kReceived;
    const std::int64_t digits = place(std::to_string(row % 7), 1).digits;
    EXPECT_GT(digits, previous) << row;
    previous = digits;
  }
}

TEST_F(DistinctReadings, ExportThatBeginsInsideAnother_AddsOnlyItsNewRows) {
  read_file(1, "abcdef");
  read_file(2, "defghi");
  read_file(3, "hijk");
  read_file(4, "abcdefghijk");
  EXPECT_EQ(points.size(), 11U);
}

TEST_F(DistinctReadings, FirstRowsThatEqualEarlierOnes_AreNew_UnlessTheyRepeatTheRestOfThatFile) {
  for (const std::string_view second : {"a", "c", "d", "ax", "bx", "dx", "ac", "abx", "bcx"}) {
    lose_memory();
    points.clear();
    read_file(1, "abcd");
    read_file(2, second);
    EXPECT_EQ(points.size(), 4 + second.size()) << second;
  }
}

TEST_F(DistinctReadings, ExportWithACorrectedRow_RepeatsNoneAboveIt) {
  read_file(1, "abcdefghij");
  read_file(2, "abcdefghiX");
  EXPECT_EQ(points.size(), 11U);
}

TEST_F(DistinctReadings, OnlyRowOfATime_IsTheSameInAnotherExport) {
  read_file(1, "a");
  read_file(2, "a");
  EXPECT_EQ(points.size(), 1U);
}

TEST_F(DistinctReadings, FilesThatDivideADaysEqualRows_KeepThemAll) {
  read_file(1, "abbcab");
  read_file(2, "cabba");
  read_file(3, "bcab");
  EXPECT_EQ(points.size(), 15U);
  read_file(4, "cabba");
  EXPECT_EQ(points.size(), 15U) << "another export of the second";
  next.continues_file = true;
  read_file(5, "ab");
  read_file(6, "ab");
  EXPECT_EQ(points.size(), 19U) << "a kept file has a new id whenever it grows";
}

TEST_F(DistinctReadings, RowsThatAreReadAgain_NeverTakeThePlaceOfAnEqualOne) {
  read_file(1, "abab");
  line = 0;
  read_file(1, "abab");
  EXPECT_EQ(points.size(), 4U);
  line = 2;
  read_file(1, "ab");
  const std::size_t before = points.size();
  read_file(1, "abab");
  EXPECT_EQ(points.size(), before + 4);
}

TEST_F(DistinctReadings, ExactReading_GivesWayToOneThatWasMovedToItsTime) {
  EXPECT_EQ(place("a", 0, true).digits, 0);
  EXPECT_EQ(place("b", 0, true).digits, 1);
  ++next.time_ns;
  EXPECT_EQ(place("c", 0, true).digits, 1);
  --next.time_ns;
  EXPECT_EQ(place("d", 0, true).digits, 3);
}

TEST_F(DistinctReadings, ReadingsOfNeighbouringMilliseconds_EachGetTheirOwn) {
  std::set<std::uint64_t> milliseconds;
  for (std::uint64_t count = 0; count < 3000; ++count) {
    const std::uint64_t own = (count / 3) + (count % 2);
    next.time_ns = kReceived + (static_cast<std::int64_t>(own) * kMillisecondInNs);
    EXPECT_TRUE(milliseconds.insert(own + place(std::to_string(count)).shift_ms).second) << count;
  }
}

TEST_F(DistinctReadings, RowsOfOneDate_AllDiffer_BeyondTheMemory) {
  constexpr std::size_t kRows = 60'000;
  std::set<std::int64_t> digits;
  for (std::size_t row = 0; row < kRows; ++row) digits.insert(place("sale " + std::to_string(row), 1).digits);
  EXPECT_EQ(digits.size(), kRows);
}

TEST_F(DistinctReadings, FilesWithOneDate_KeepAllRows_WithoutTheMemory) {
  constexpr std::size_t kRows = 3000;
  std::set<std::int64_t> digits;
  for (const std::uint64_t file : {1U, 3U}) {
    lose_memory();
    for (std::size_t row = 0; row < kRows; ++row)
      digits.insert(place("sale " + std::to_string((file * kRows) + row), file).digits);
  }
  EXPECT_EQ(digits.size(), 2 * kRows);
}

TEST_F(DistinctReadings, EqualRow_IsAnotherPoint_AlsoWithoutTheMemory) {
  const Placed first = place("sale", 1);
  lose_memory();
  const Placed second = place("sale", 1, false, 1);
  EXPECT_NE(second.digits, first.digits);
  EXPECT_NE(second.shift_ms, first.shift_ms);
}

}  // namespace
}  // namespace holdfast
