// Which rows of a rewritten file are new, and what a followed CSV file's position remembers.
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <random>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/record_time.h"
#include "tests/appliance/intake/sources/directory/followed_logs.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::string upload_to(FollowedLogs& logs, const std::string& text) {
  logs.write("log", text);
  return logs.after();
}

TEST(FollowRewrite, RingFile_SendsOnlyItsNewRows_AlsoWhenNoAnchorChanges) {
  constexpr int kUnixTime = 1'772'000'000;
  FollowedLogs logs(true);
  logs.split_csv();
  logs.options.csv->time.columns = {"n"};
  const auto row = [](int n) { return fmt::format("{},{:20}\n", kUnixTime + n, 7); };
  std::string text = "n,v\n";
  for (int n = 0; n < 500; ++n) text += row(n);
  logs.write("log", text + "//END\n");
  logs.after();
  for (int n = 500; n < 1100; n += 50) {
    if (n % 200 == 0) logs.kill();
    const std::string rows = row(n) + row(n + 1);
    const auto file = *logs.files->open("log", OpenMode::write);
    ASSERT_TRUE(file->write_at(4 + row(0).size() * static_cast<std::size_t>(n % 500), as_bytes(rows)).ok());
    ASSERT_TRUE(times_of(*logs.files).set_modified("log", n).ok());
    EXPECT_EQ(logs.after(),
              fmt::format("{{\"n\":{},\"v\":7}}\n{{\"n\":{},\"v\":7}}\n", kUnixTime + n, kUnixTime + n + 1));
  }
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, LongNumber_IsAUnixTime_OnlyIfAKeySaysSo) {
  const auto rows_of_second_day = [](const std::function<void(DirectoryOptions&)>& configure) {
    FollowedLogs logs;
    logs.split_csv();
    configure(logs.options);
    upload_to(logs, "Time,N\n1712345678,4\n1712345679,1\n");
    return std::ranges::count(upload_to(logs, "Time,N\n1712345679,1\n1712345680,22\n"), '\n');
  };
  EXPECT_EQ(rows_of_second_day([](DirectoryOptions& /*options*/) {}), 2);
  EXPECT_EQ(rows_of_second_day([](DirectoryOptions& options) { options.csv->time.columns = {"Time"}; }), 1);
  EXPECT_EQ(rows_of_second_day([](DirectoryOptions& options) { options.rows_are_unique = true; }), 1);
  EXPECT_EQ(rows_of_second_day([](DirectoryOptions& options) {
              options.csv.reset();
              options.split_lines = options.has_time_key = true;
            }),
            1);
}

TEST(FollowRewrite, CorrectedOrDroppedRows_RepeatNoOther_EvenInASlowUpload) {
  FollowedLogs logs;
  upload_to(logs, "title\n" + dated(1, 40));
  EXPECT_EQ(upload_to(logs, "title\ncorrected\n"), "corrected\n");
  logs.append("log", dated(2, 20));
  EXPECT_EQ(logs.after(), "");
  logs.start();
  logs.append("log", dated(21, 50));
  EXPECT_EQ(logs.after(), dated(41, 50));
  EXPECT_EQ(upload_to(logs, "title\n" + dated(31, 50)), "");
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, RowsInAnyOrder_AreSentOnce_AcrossKills) {
  std::mt19937_64 random(test_seed());
  FollowedLogs logs;
  std::vector<std::string> rows;
  for (int next = 1; next < 900;) {
    std::shuffle(rows.begin(), rows.end(), random);
    rows.resize(rows.size() - random() % (rows.size() / 4 + 1));
    for (const int end = next + 60; next < end; ++next)
      rows.insert(rows.begin() + static_cast<std::ptrdiff_t>(random() % (rows.size() + 1)), dated(next, next));
    upload_to(logs, fmt::format("{}", fmt::join(rows, "")));
    ASSERT_EQ(logs.stored.size(), dated(1, next - 1).size());
    if (random() % 2 == 0) logs.kill();
  }
}

TEST(FollowRewrite, FileWithoutDates_SkipsOnlyItsUnchangedBeginning) {
  for (const std::string former : {"4\n5\n5\n6\n", "4\n5\n6\n7\n"}) {
    FollowedLogs logs;
    upload_to(logs, former);
    EXPECT_EQ(upload_to(logs, "4\n6\n5\n8\n8\n"), "6\n5\n8\n8\n") << former;
    EXPECT_EQ(upload_to(logs, "5\n4\n"), "5\n4\n") << former;
  }
}

TEST(FollowRewrite, RowsWithADateAndTime_AreCountedEvenIfEqual) {
  const auto sales = [](std::string_view minutes) {
    std::string text;
    for (const char minute : minutes) text += fmt::format("2026-03-01 10:0{} sale\n", minute);
    return text;
  };
  FollowedLogs logs;
  upload_to(logs, sales("12234"));
  EXPECT_EQ(upload_to(logs, sales("223445")), sales("45"));
  EXPECT_EQ(upload_to(logs, sales("334456")), sales("36"));
}

TEST(FollowRewrite, RowsWithOnlyATimeOfDay_AreThoseOfAnotherDay) {
  FollowedLogs logs;
  upload_to(logs, "00:15 1.5\n00:30 0.0\n00:45 0.0\n");
  EXPECT_EQ(upload_to(logs, "00:15 0.0\n00:30 0.0\n00:45 0.0\n"), "00:15 0.0\n00:30 0.0\n00:45 0.0\n");
}

TEST(FollowRewrite, ReportWithAnotherTitle_IsSentWhole) {
  FollowedLogs logs;
  logs.split_csv();
  for (int day = 1; day <= 3; ++day) {
    logs.write("log", fmt::format("Sales of March {}\nItem,Sold\nTea,4\nCake,{}\nSoup,2\n", day, day / 2));
    EXPECT_EQ(std::ranges::count(logs.run_again(), '\n'), 3) << day;
  }
  EXPECT_EQ(logs.after(), "");
  EXPECT_EQ(logs.alerts(), "");
}

// A recording whose title counts its rows.
std::string export_of(int first, int last) {
  std::string text = fmt::format("Samples: {}\nSeconds,Temp\n", last);
  for (int n = first; n <= last; ++n) text += fmt::format("{},17.2\n", 10 * n);
  return text;
}

TEST(FollowRewrite, GrowingExportOrWindow_SendsEachRowOnce_OnlyIfItsRowsAreUnique) {
  for (const bool slides : {false, true}) {
    for (const std::optional<bool> are_unique : {std::optional<bool>(), std::optional(false), std::optional(true)}) {
      FollowedLogs logs;
      logs.split_csv();
      logs.options.rows_are_unique = are_unique;
      for (int last = 40; last <= 46; last += 2) {
        if (last == 44) logs.source.reset();
        upload_to(logs, export_of(slides ? last - 39 : 1, last));
      }
      const int with_repeats = slides ? 160 : 172;
      EXPECT_EQ(std::ranges::count(logs.stored, '\n'), logs.options.has_unique_rows() ? 46 : with_repeats);
      EXPECT_EQ(logs.alerts().empty(), are_unique.has_value()) << logs.alerts();
    }
  }
}

TEST(FollowRewrite, RowThatIsSentAgain_RaisesAWarningForADay) {
  FollowedLogs logs;
  upload_to(logs, "Monday\nTea 4\n");
  upload_to(logs, "Tuesday\nTea 5\n");
  upload_to(logs, "Tuesday\nTea 5\nCake 1\n");
  EXPECT_EQ(logs.alerts(), "");
  EXPECT_EQ(upload_to(logs, "Friday\nTea 5\n"), "Friday\nTea 5\n");
  EXPECT_TRUE(logs.has_alert("source_position_damaged: log was overwritten") &&
              logs.has_alert("rows_are_unique = true"));
  EXPECT_FALSE(logs.source->status().alerts.at(0).on_hold);
  EXPECT_EQ(logs.source->status().alerts.at(0).severity, Health::ok);
  logs.after(25h);
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, UniqueRows_NeedNoDate_AndSurviveAStalledUpload) {
  FollowedLogs logs(true);
  logs.options.rows_are_unique = true;
  upload_to(logs, "00:15 1\n00:30 2\n00:45 3\n");
  logs.write("log", "00:15 1\n");
  ASSERT_TRUE(times_of(*logs.files).set_modified("log", 1).ok());
  EXPECT_EQ(logs.after(), "");
  logs.append("log", "00:30 2\n");
  EXPECT_EQ(logs.run_again(), "");
  EXPECT_EQ(upload_to(logs, "00:45 3\n01:00 4\n"), "01:00 4\n");
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, UniqueRows_DoNotHideAGapBehindATitle) {
  FollowedLogs logs;
  logs.options.rows_are_unique = true;
  upload_to(logs, "Export 1\nSeconds Temp\n" + readings(1, 3));
  logs.source.reset();
  EXPECT_EQ(upload_to(logs, "Export 2\nSeconds Temp\n" + readings(7, 9)), "Export 2\n" + readings(7, 9));
  EXPECT_TRUE(logs.has_alert("source_file_replaced"));
}

TEST(FollowRewrite, RingWithUniqueRows_LosesNoUnstoredRow) {
  FollowedLogs logs;
  logs.options.rows_are_unique = true;
  upload_to(logs, readings(11, 20));
  logs.append("log", readings(21, 22));
  logs.pause_for(1s);
  upload_to(logs, readings(18, 23));
  logs.after(1min);
  EXPECT_EQ(logs.stored, readings(11, 23));
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, SuccessorOfAFileThatMovedAway_IsSentWhole_WithoutAWarning) {
  for (const std::optional<bool> are_unique : {std::optional<bool>(), std::optional(true)}) {
    FollowedLogs logs(true);
    const TemporaryDirectory elsewhere;
    logs.options.rows_are_unique = are_unique;
    upload_to(logs, "0 17.2\n10 17.2\n20 17.3\n");
    std::filesystem::rename(logs.full_path("log"), elsewhere.path() + "/log");
    EXPECT_EQ(upload_to(logs, "0 17.1\n10 17.2\n"), "0 17.1\n10 17.2\n");
    EXPECT_EQ(logs.alerts(), "");
    if (!are_unique) continue;
    logs.after(1min);
    logs.source.reset();
    EXPECT_EQ(upload_to(logs, "10 17.2\n20 17.3\n"), "20 17.3\n");
  }
}

TEST(FollowRewrite, UniqueRows_GetOneKey_WithAPowerLossAtEveryStep) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    FollowedLogs logs;
    logs.options.rows_are_unique = true;
    upload_to(logs, readings(1, 600));
    logs.source.reset();
    logs.write("log", readings(3, 602));
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    logs.after();
    was_cut = logs.state.power_is_off();
    logs.kill();
    upload_to(logs, readings(5, 604));
    EXPECT_EQ(logs.stored, readings(1, 604)) << step;
  }
}

TEST(FollowRewrite, StateThatReturns_IsSentAgain) {
  FollowedLogs logs;
  for (const char* state : {"door shut\n", "door open\n", "door shut\n", "door open\n"})
    EXPECT_EQ(upload_to(logs, state), state);
}

TEST(FollowRewrite, WindowWithNamedMonths_SendsEachRowOnce) {
  FollowedLogs logs;
  logs.split_csv();
  for (const int first : {0, 2, 4}) {
    std::string text = "Date,Time,Level\n";
    for (int n = first; n < first + 50; ++n) text += fmt::format("02-Mar-26,10:{:02}:00,1.51\n", n);
    logs.source.reset();
    upload_to(logs, text);
  }
  EXPECT_EQ(std::ranges::count(logs.stored, '\n'), 54);
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, SharedRowWithOnlyATimeOfDay_DoesNotRuleOutAGap) {
  FollowedLogs logs;
  upload_to(logs, "00:15 1.5\n00:30 0.0\n");
  logs.source.reset();
  upload_to(logs, "00:15 2.5\n00:30 0.0\n");
  EXPECT_TRUE(logs.has_alert("source_file_replaced"));
}

TEST(FollowRewrite, TruncatedFileThatGrowsAfterAPause_IsNew_UnlessItsFormerContentReturns) {
  const std::string first = "00:00 0\n", rest = "01:00 0\n02:00 0\n";
  for (const std::string& added : {std::string("01:00 0\n"), std::string("01:00 5\n"), rest}) {
    FollowedLogs logs(true);
    upload_to(logs, first + rest);
    logs.write("log", first);
    ASSERT_TRUE(times_of(*logs.files).set_modified("log", 1).ok());
    EXPECT_EQ(logs.run_again(), "");
    logs.append("log", added);
    EXPECT_EQ(logs.after(), added == rest ? "" : first + added);
  }
}

TEST(FollowRewrite, NewRowThatWaitsForAFullSpool_IsNotReadAgainAndAgain) {
  FollowedLogs logs;
  upload_to(logs, dated(1, 3));
  logs.write("log", dated(2, 4));
  int reads = 0;
  logs.gate = [&](std::string_view verb, std::string_view) {
    reads += verb == "read" ? 1 : 0;
    logs.clock.advance(1ms);
    return std::optional<Error>();
  };
  for (int scan = 0; scan < 3; ++scan) {
    reads = 0;
    logs.pause_for(3s);
  }
  EXPECT_LE(reads, 1) << "only the attempt to keep it open";
  EXPECT_EQ(logs.after(), dated(4, 4));
}

TEST(FollowRewrite, RingWithUnstoredRows_IsALossOnlyIfItDropsThem) {
  for (const auto& [first, last] : {std::pair(8, 13), {10, 12}, {12, 15}, {8, 11}}) {
    FollowedLogs logs;
    upload_to(logs, dated(1, 10));
    logs.append("log", dated(11, 12));
    logs.pause_for(1s);
    upload_to(logs, dated(first, last));
    logs.after(1min);
    EXPECT_EQ(logs.stored, dated(1, 10) + dated(std::max(first, 11), last));
    EXPECT_EQ(logs.alerts().starts_with("source_file_lost"), first > 11 || last < 12) << first << ' ' << last;
  }
}

TEST(FollowRewrite, SlowUploadWithoutDates_RepeatsNothing) {
  FollowedLogs logs;
  upload_to(logs, readings(1, 4));
  upload_to(logs, "");
  for (int n = 1; n <= 5; ++n) {
    logs.append("log", readings(n, n));
    logs.after();
  }
  EXPECT_EQ(logs.stored, readings(1, 5));
}

TEST(FollowRewrite, LastLineThatMayBeAHeader_IsStoredWhenItsFileIsRemoved) {
  FollowedLogs logs(true);
  logs.split_csv();
  upload_to(logs, "Time,Temp,Level\n00:15,1.5,3\nTime,adjusted\n");
  logs.remove("log");
  logs.after();
  logs.after(1min);
  EXPECT_NE(logs.stored.find("adjusted"), std::string::npos);
}

TEST(FollowRewrite, FileThatIsReplacedWhileItsShareIsDown_IsReported) {
  FollowedLogs logs;
  upload_to(logs, readings(1, 3));
  bool is_down = true;
  logs.gate = [&](auto, auto) {
    return is_down ? std::optional(Error{ErrorKind::unavailable, "host is down"}) : std::nullopt;
  };
  logs.after();
  is_down = false;
  EXPECT_EQ(upload_to(logs, readings(7, 9)), readings(7, 9));
  EXPECT_TRUE(logs.has_alert("source_file_replaced")) << logs.alerts();
}

TEST(FollowRewrite, AppendedRow_IsNew_OnceTheRewriteIsOver) {
  FollowedLogs logs;
  upload_to(logs, "on\noff\n");
  upload_to(logs, "idle\n");
  logs.after(1min);
  logs.append("log", "on\n");
  EXPECT_EQ(logs.after(), "on\n");
}

TEST(FollowRewrite, LaterHeaderAndDecimalComma_OutlastARestart) {
  FollowedLogs logs;
  logs.split_csv();
  logs.append("log", "Time;Temp;Level\n00:15;1,5;3\nTime;Level\n");
  logs.run_again();
  logs.append("log", "hh:mm;m\n00:30;4\nSensor lost\n");
  EXPECT_EQ(logs.run_again(), "{\"Time\":\"00:30\",\"Level\":4}\n");
  logs.append("log", "00:45;1.300\nEND\n");
  EXPECT_EQ(logs.after(), "{\"Time\":\"00:45\",\"Level\":\"1.300\"}\n");
  EXPECT_EQ(logs.source->status().counters.at("lines_skipped"), 3U);
}

TEST(FollowRewrite, DecimalPointAndUndecidedHeader_OutlastARestart) {
  FollowedLogs logs;
  logs.split_csv();
  logs.append("log", "Time;Temp;Level\n");
  for (int n = 0; n < 100; ++n) logs.append("log", fmt::format("00:00;1;{}\n", n));
  logs.append("log", "00:15;1.5;3\nTime;adjusted\n");
  EXPECT_TRUE(logs.run_again().ends_with("{\"Time\":\"00:15\",\"Temp\":1.5,\"Level\":3}\n"));
  logs.append("log", "00:30;1.6;1,2\n");
  EXPECT_TRUE(logs.run_again().ends_with("Time;adjusted\n{\"Time\":\"00:30\",\"Temp\":1.6,\"Level\":\"1,2\"}\n"));
}

TEST(FollowRewrite, TableBelowTitlesThatWereReadAsRows_BlocksTheFile) {
  FollowedLogs logs;
  logs.split_csv();
  logs.append("log", "maker,Acme\ngain,2.4\n");
  logs.run_again();
  logs.append("log", "time,temp\n10:00,5\n");
  EXPECT_EQ(logs.after(), "");
  EXPECT_EQ(logs.source->status().counters.at("files_blocked"), 1U);
}

// As the first version of the format has it: the flags in one byte, and nothing after the lists.
void convert_to_first_version(FollowedLogs& logs) {
  constexpr std::size_t kBeforeTexts = 36, kLaterBytes = 152;
  for (const std::string& path : logs.state.files()) {
    if (!path.ends_with(".position")) continue;
    Bytes bytes = logs.state.bytes(path);
    ByteReader in(bytes);
    in.raw(kBeforeTexts);
    for (int text = 0; text < 3; ++text) in.prefixed();
    const auto flags = bytes.end() - static_cast<std::ptrdiff_t>(in.remaining());
    bytes.erase(flags + 1, flags + 4);
    bytes.resize(bytes.size() - kLaterBytes);
    bytes[7] = '1';
    store_le(bytes.data(), crc32c(ByteView(bytes).subspan(4)));
    logs.state.erase(path);
    logs.state.plant(path, bytes);
  }
}

TEST(FollowRewrite, PositionOfTheFirstVersion_FindsTheHeaderAboveIt) {
  FollowedLogs logs;
  logs.split_csv();
  logs.append("log", "n;temp;level\n1;2,5;3\nn;level\n");
  for (int n = 2; n < 600; ++n) logs.append("log", fmt::format("{};4\n", n));
  logs.run_again();
  convert_to_first_version(logs);
  EXPECT_EQ(logs.run_again(), "");
  logs.append("log", "600;1.300\n");
  EXPECT_EQ(logs.after(), "{\"n\":600,\"level\":\"1.300\"}\n");
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowRewrite, PositionOfTheFirstVersion_LearnsItsTitle) {
  FollowedLogs logs;
  logs.split_csv();
  const std::string text = "Monday\nItem,Sold\nTea,4\n";
  logs.write("log", text);
  logs.run_again();
  convert_to_first_version(logs);
  logs.run_again();
  upload_to(logs, "");
  EXPECT_EQ(upload_to(logs, text + "Cake,1\n"), "{\"Item\":\"Cake\",\"Sold\":1}\n");
}

// Leaves the position that release 0.5.0 had after reading the text, in which it skipped the line `remark`.
void follow_with_second_version(FollowedLogs& logs, const std::string& text, std::string_view remark = "") {
  logs.split_csv();
  logs.write("log", text);
  logs.run_again();
  PositionStore store(logs.state, logs.options.name);
  FilePosition position = store.load()->positions.at(0);
  const std::uint64_t digest = position.digest(as_bytes(remark));
  std::erase(position.leading, digest);
  ASSERT_EQ(std::erase(position.recent, digest), remark.empty() ? 0U : 1U);
  position.run_length = position.recent.size();
  position.has_file_ids = false;
  constexpr std::size_t kLaterBytes = 64;
  Bytes bytes = encode_file_position(position);
  bytes.resize(bytes.size() - kLaterBytes);
  bytes[7] = '2';
  store_le(bytes.data(), crc32c(ByteView(bytes).subspan(4)));
  for (const std::string& path : logs.state.files()) {
    if (!path.ends_with(".position")) continue;
    logs.state.erase(path);
    logs.state.plant(path, bytes);
  }
  logs.stored.clear();
}

TEST(FollowRewrite, PositionOfTheSecondVersion_SkipsOnlyABeginningThatIsProvenUnchanged) {
  const auto rows_sent = [](const std::string& former, const std::vector<std::string>& uploads) {
    FollowedLogs logs;
    follow_with_second_version(logs, former);
    for (const std::string& text : uploads) upload_to(logs, text);
    return std::ranges::count(logs.stored, '\n');
  };
  const std::string report = "Item,Sold\nTea,4\n", units = "Depth,Speed\nm,km/h\n1,4\n";
  std::string large = report;
  for (int n = 0; n < 400; ++n) large += fmt::format("Article {},4\n", n);
  EXPECT_EQ(rows_sent(units + "2,5\n", {units + "2,6\n"}), 1);
  EXPECT_EQ(rows_sent("Monday\n" + report, {"", "Monday\n" + report + "Cake,1\n"}), 1);
  EXPECT_EQ(rows_sent("Monday\n" + large + "Total,5\n", {"Monday\n" + large + "Total,6\n"}), 1);
  EXPECT_EQ(rows_sent("Monday\n" + report, {"", "Friday\n" + report + "Cake,1\n"}), 2);
  EXPECT_EQ(rows_sent("Monday\n" + large, {"Friday\n" + large}), 401);
  EXPECT_EQ(rows_sent("Depth,Speed\nMonday\n1,4\n2,4\n", {"Depth,Speed\nFriday\n1,4\n2,4\n"}), 2);
}

TEST(FollowRewrite, RemarkThatTheSecondVersionSkipped_RepeatsNoRow) {
  const std::string remark = "Power lost,restarted", text = "n,a,b\n1,0,0\n2,0,0\n" + remark + "\n3,0,0\n4,0,0\n";
  const auto upload_again = [&](FollowedLogs& logs) {
    upload_to(logs, "");
    upload_to(logs, text + "5,0,0\n6,0,0\n");
    EXPECT_EQ(logs.stored, "{\"n\":5,\"a\":0,\"b\":0}\n{\"n\":6,\"a\":0,\"b\":0}\n");
  };
  FollowedLogs rewritten_first;
  follow_with_second_version(rewritten_first, text, remark);
  upload_again(rewritten_first);
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    FollowedLogs logs;
    follow_with_second_version(logs, text, remark);
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    upload_to(logs, text + "5,0,0\n");
    was_cut = logs.state.power_is_off();
    logs.kill();
    logs.after();
    upload_again(logs);
  }
}

TEST(FollowRewrite, RemarkThatTheSecondVersionSkipped_EndsTheBeginning_OnlyIfItMayHaveChanged) {
  const auto rows = [](int first, int last) {
    std::string text;
    for (int n = first; n <= last; ++n) text += fmt::format("Article {},0,0\n", n);
    return text;
  };
  const auto rows_sent = [&](int above, const std::string& day, std::uint64_t power_cut_step = 0) {
    const auto report = [&](const std::string& remark, const char* total) {
      return fmt::format("Item,a,b\n{}{}\n{}Total,{},0\n", rows(1, above), remark, rows(above + 1, 400), total);
    };
    FollowedLogs logs;
    follow_with_second_version(logs, report("Day,Monday", "5"), "Day,Monday");
    if (power_cut_step != 0) logs.state.fail_at(logs.state.steps() + power_cut_step, {FaultKind::power_cut});
    upload_to(logs, report("Day," + day, "6"));
    const bool was_cut = logs.state.power_is_off();
    logs.kill();
    logs.after();
    EXPECT_TRUE(logs.stored.ends_with("{\"Item\":\"Total\",\"a\":6,\"b\":0}\n")) << power_cut_step;
    return std::pair(std::ranges::count(logs.stored, '\n'), was_cut);
  };
  EXPECT_EQ(rows_sent(2, "Monday").first, 1);
  EXPECT_EQ(rows_sent(2, "Friday").first, 400);
  EXPECT_EQ(rows_sent(350, "Friday").first, 52) << "below the head anchor";
  for (std::uint64_t step = 1; !HasFailure(); ++step) {
    const auto [count, was_cut] = rows_sent(2, "Monday", step);
    EXPECT_EQ(count, 1) << step;
    if (!was_cut) break;
  }
}

TEST(FollowRewrite, RowsOwnTime_IsNeverCorrected_AndKeepsItsOrderAcrossARestartAndARotation) {
  FollowedLogs logs(true);
  logs.split_csv();
  logs.options.include = {"log"};
  logs.options.csv->time = {{"at"}, {.zone = *LocalZone::load("Europe/Berlin")}};
  const auto expect_time = [&](const std::string& lines, const char* utc) {
    logs.append("log", lines);
    logs.run_again();
    WallTime accepted{logs.clock.wall().since_1970, false};
    correct_times(accepted.since_1970 + 1h, accepted, logs.latest);
    EXPECT_EQ(format_time(logs.latest.origin.timestamp_ns).substr(0, 16), utc);
  };
  expect_time("at,v\n2026-10-25 02:45,1\n", "2026-10-25T00:45");
  expect_time("2026-10-25 02:00,1\n", "2026-10-25T01:00");
  logs.rename("log", "log.1");
  expect_time("at,v\n2026-10-25 02:15,1\n", "2026-10-25T01:15");
}

}  // namespace
}  // namespace holdfast
