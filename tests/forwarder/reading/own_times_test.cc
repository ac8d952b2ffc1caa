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
    ReadingFacts facts{.is_exact = is_exact};
    times_.place({1, kReceived, as_bytes(payload), file, ++number_, earlier}, facts);
    return {own_time_digits(facts, as_bytes(payload)), facts.shift_ms};
  }
  void restart() { times_ = {}; }

 private:
  DistinctTimes times_;
  std::uint64_t number_ = 0;
};

TEST_F(DistinctReadings, MessagesWithOneTime_KeepTheirOrder_AndARepeatIsTheSame) {
  const Placed first = place("ON");
  EXPECT_EQ(first.shift_ms, 0U);
  EXPECT_EQ(place("ON"), first);
  Placed previous = first;
  for (const char* payload : {"OFF", "ON", "OFF", "ON"}) {
    const Placed next = place(payload);
    EXPECT_GT(next.digits, previous.digits);
    EXPECT_GT(next.shift_ms, previous.shift_ms);
    previous = next;
  }
  restart();
  EXPECT_EQ(place("ON"), first);
}

TEST_F(DistinctReadings, RowsWithOneTime_AllDiffer_AndAnotherExportIsTheSame) {
  constexpr std::size_t kRows = 3000;  // some of their checksums give the same digits
  for (const bool is_exact : {false, true}) {
    const auto read_export = [&](std::uint64_t file) {
      std::vector<Placed> rows;
      rows.reserve(kRows);
      for (std::size_t row = 0; row < kRows; ++row) rows.push_back(place(std::to_string(row / 2), file, is_exact));
      return rows;
    };
    restart();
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
    restart();
    EXPECT_TRUE(read_export(3) == rows);
  }
}

TEST_F(DistinctReadings, RowsWithOneTime_KeepTheirOrder_AlsoAcrossARestart) {
  for (const bool is_exact : {false, true}) {
    restart();
    std::int64_t previous = -1;
    for (std::uint64_t row = 0; row < 60; ++row) {
      if (row % 20 == 19) restart();
      const std::int64_t digits = place(std::to_string(row % 7), 1, is_exact, row).digits;
      EXPECT_GT(digits, previous) << row;
      previous = digits;
    }
  }
}

TEST_F(DistinctReadings, RowsOfOneDate_AllDiffer_BeyondTheMemory) {
  constexpr std::size_t kRows = 30'000;
  std::set<std::int64_t> digits;
  for (std::size_t row = 0; row < kRows; ++row) digits.insert(place("sale " + std::to_string(row), 1).digits);
  EXPECT_EQ(digits.size(), kRows);
}

TEST_F(DistinctReadings, FilesWithOneDate_KeepAllRows_AcrossARestart) {
  constexpr std::size_t kRows = 3000;
  std::set<std::int64_t> digits;
  for (const std::uint64_t file : {1U, 3U}) {
    restart();
    for (std::size_t row = 0; row < kRows; ++row)
      digits.insert(place("sale " + std::to_string((file * kRows) + row), file).digits);
  }
  EXPECT_EQ(digits.size(), 2 * kRows);
}

TEST_F(DistinctReadings, EqualRowAfterARestart_IsAnotherPoint) {
  const Placed first = place("sale", 1);
  restart();
  const Placed second = place("sale", 1, false, 1);
  EXPECT_NE(second.digits, first.digits);
  EXPECT_NE(second.shift_ms, first.shift_ms);
}

}  // namespace
}  // namespace holdfast
