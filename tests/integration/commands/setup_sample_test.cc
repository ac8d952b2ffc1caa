// What `init` and `add` write after they have read the data, judged by what the targets get.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <future>

#include "appliance/service/control/control_socket.h"
#include "spool/fs/posix_file.h"
#include "tests/integration/commands/pseudo_terminal.h"
#include "tests/integration/shell.h"
#include "tests/support/older_service.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

constexpr const char* kToTable = " --to postgres://u@db.example/plant";
constexpr const char* kToPoints = " --preset influxdb --to 'https://db.example:8086?db=plant'";
constexpr const char* kLocalRows = "Time,level\n2026-03-01 10:00:00,1.5\n";

class InitSample : public testing::Test {
 protected:
  void write_file(const std::string& path, const std::string& text) const {
    fs::create_directories(fs::path(shell_ / path).parent_path());
    std::ofstream(shell_ / path) << text;
  }
  std::string config() const { return file_text(shell_ / "box/holdfast.toml"); }
  // Returns the output of a new installation that follows a file with this text.
  std::string follow(const std::string& text, const std::string& options) const {
    fs::remove_all(shell_ / "box");
    write_file("in/a.csv", text);
    return shell_.init("box --from in/a.csv --follow " + options);
  }
  std::string refusal(const std::string& text, const std::string& options) const {
    write_file("in/a.csv", text);
    const ProgramAnswer answer = shell_.run("holdfast init refused --from in/a.csv --follow " + options);
    EXPECT_EQ(answer.code, 2) << text << answer.out;
    EXPECT_FALSE(fs::exists(shell_ / "refused"));
    return answer.err;
  }

  Shell shell_;
};

TEST_F(InitSample, UsualFormsOfATime_AreFound) {
  for (const char* text : {
           "Time,n\n2026-03-25 13:05:00,1\n",
           "n,ts\n1,1774440300\n",
           "n,epochMillis\n1,1774440300000\n",
           "No,Date,Time,n\n1,03/25/26,01:05:00 PM,1\n",
           "Date,Time,AMPM,n\n3/25/2026,1:05,PM,1\n",
           "Datum;Uhrzeit;n\n25.03.2026;13.05;1,5\n",
           "Time,n\n25/03/26 13:05,1\n26/03/26 01:05,2\n",
           "Time,n\n26/03/25 13:05,1\n26/03/26 01:05,2\n",
           "Time,n\n25/03/26 13:05,1\n26/03/26 13:05,2\n01/04/26 13:05,3\n",
           "Time;n\n25.03.26 13:05;1\n",
           "Time;n\n26.03.25 13:05;1\n26.03.26 01:05;2\n",
           "Time (yy.mm.dd);n\n26.03.25 13:05;1\n",
           "YYYY,MM,DD,hh,mm,n\n2026,3,25,13,5,1\n",
           "Date,Hours,Minutes,n\n2026-03-25,13,5,1\n",
           "Date,Hour,mm\n2026-03-25,13,5\n2026-03-25,13,15\n2026-03-25,13,25\n2026-03-25,13,35\n",
           "Date,Hour,Min,Max\n2026-03-25,13,5,1\n2026-03-25,13,6,1\n2026-03-25,13,7,1\n2026-03-25,13,10,1\n",
           "Dato,Tid,n\n2026-03-25,13:05,1\n2026-03-25,13:06,1\n2026-03-25,13:07,1\n2026-03-25,13:08,1\n",
           "Date,Local time,n\n2026-03-25,13:05,1\n",
           "Time,sensor,n\n2026-03-25 13:05,a,1\n2026-03-25 13:05,b,1\n",
           "Stamp,n\n25-Mar-26 13:05,1\n",
           "Stamp,n\n\"Mar 25, 2026 1:05 PM\",1\n",
           "Stamp,n\n13:05 25/03/2026,1\n",
           "Stamp,n\n25/03/2026 07:05:00-05:00,1\n",
           "Stamp,n\n20260325130500,1\n",
           "Year,Month,Day,Hour,Min,n\n2026,3,25,13,5,1\n",
           "Year,DOY,Time,n\n2026,84,13:05,1\n",
           "Calibrated,Logged,n\n2025-01-01 08:00,2026-03-25 13:05,1\n2025-01-01 08:00,2026-03-25 13:06,1\n",
       }) {
    const std::string output = follow(text, std::string("--time-zone Europe/Berlin") + kToTable);
    EXPECT_CONTAINS(output.substr(output.find("recorded_at")).substr(0, 60), "2026-03-25 12:05:00Z") << text;
  }
}

TEST_F(InitSample, DatesThatAreADayOrAYearApart_NeedTheirFormat) {
  const std::string options = std::string("--time-zone UTC") + kToTable;
  for (const auto& [text, formats] : Replacements{
           {"Date,v\n31/12/23,1\n31/12/24,2\n31/12/25,3\n", "%d/%m/%y"},
           {"Date,v\n01/01/22,1\n01/01/23,1\n01/01/24,2\n01/01/25,3\n", "%d/%m/%y"},
           {"Time;v\n27.01.05 10:00;1\n27.01.06 10:00;2\n", "'%d.%m.%y %H:%M' or '%y.%m.%d %H:%M'"},
       }) {
    const std::string error = refusal(text, options);
    EXPECT_CONTAINS(error, "--time-format is needed");
    EXPECT_CONTAINS(error, formats);
  }
  EXPECT_CONTAINS(follow("Date,v\n31/12/23,1\n31/12/24,2\n", "--time-format %d/%m/%y --time-column Date " + options),
                  "2023-12-31 00:00:00Z");
}

TEST_F(InitSample, MeasurementBesideTheDate_IsNoPartOfTheTime) {
  for (const auto& [text, columns] : Replacements{
           {"Year,Month,Day,Hour,mm\n2026,3,2,7,0\n2026,3,2,8,0\n", R"("Year", "Month", "Day", "Hour")"},
           {"Date,Hour,mm\n2026-03-02,7,0.2\n", R"("Date", "Hour")"},
           {"Date,Hour,Min,Max\n2026-03-02,7,12,15\n2026-03-02,8,13,17\n", R"("Date", "Hour")"},
           {"Date,Hours,Rain\n2026-03-02,7,1\n2026-03-03,8,1\n", R"("Date")"},
           {"Date,Sunrise,Rain\n2026-03-02,06:51,1\n2026-03-03,06:49,1\n", R"("Date")"},
           {"Date,Duration,Rain\n2026-03-02,01:51,1\n2026-03-03,06:49,1\n", R"("Date")"},
       }) {
    follow(text, std::string("--time-zone UTC") + kToPoints);
    EXPECT_CONTAINS(config(), "time = [" + columns + ']');
  }
}

TEST_F(InitSample, DoubtfulField_IsRefused_WithOptionsThatWorkForEitherAnswer) {
  struct Case {
    std::string text, with, without;
  };
  const std::string options = std::string(" --time-zone UTC") + kToTable;
  for (const auto& [text, with, without] : std::vector<Case>{
           {"Year,Month,Day,Hour,mm\n2026,3,2,7,3\n2026,3,2,8,0\n", "03-02 07:03:00Z", "03-02 07:00:00Z"},
           {"Date,High tide,n\n2026-03-02,06:51,1\n2026-03-03,07:40,1\n", "03-02 06:51:00Z", "03-02 00:00:00Z"},
           {"id,service_time,v\n1,2026-03-02T10:00:00Z,1\n1,2026-03-02T10:00:00Z,2\n", "03-02 10:00:00Z", ""},
       }) {
    const std::string error = refusal(text, options);
    const std::size_t yes = error.find(" --time-column"), split = error.find("; otherwise");
    ASSERT_LT(yes, split) << error;
    EXPECT_CONTAINS(follow(text, error.substr(yes, split - yes) + options), with);
    const std::size_t no = error.find(" --", split);
    EXPECT_CONTAINS(follow(text, error.substr(no, error.find('\n', no) - no) + options), without);
    follow(text, "--to out");
    EXPECT_EQ(config().find("time = ["), std::string::npos) << text;
  }
}

TEST_F(InitSample, Terminal_IsAskedAboutADoubtfulField) {
  write_file("in/a.csv", "id,service_time,v\n1,2026-03-02T10:00:00Z,1\n1,2026-03-02T10:00:00Z,2\n");
  PseudoTerminal terminal({"sh", "-c",
                           fmt::format("cd {} && exec {} init box --from in/a.csv --follow{}",
                                       shell_word(shell_.home()), shell_word(holdfast_binary()), kToPoints)});
  ASSERT_TRUE(terminal.shows("service_time belongs to")) << terminal.output();
  terminal.type("n\n");
  ASSERT_EQ(terminal.end(), 0) << terminal.output();
  EXPECT_CONTAINS(config(), R"(own_time = "ignored")");
  shell_.expect_clean_check();
}

TEST_F(InitSample, ZoneOrOrderThatTheFileStates_NeedsNoOption) {
  for (const char* text : {
           "\"Date Time, GMT-04:00\",n\n03/25/26 08:05:00,1\n",
           "Time (UTC),n\n2026-03-25 12:05,1\n",
           "Time zone: Asia/Tokyo\nTime,n\n2026-03-25 21:05,1\n",
           "SECONDS,DATE,TIME,n\n1774440300,2026-03-25,07:05:00,1\n",
       })
    EXPECT_CONTAINS(follow(text, kToPoints), " 1774440300000");
  EXPECT_CONTAINS(follow("Date (MM/DD/YYYY),n\n03/04/2026,1\n", std::string("--time-zone UTC") + kToTable),
                  "2026-03-04 00:00:00Z");
}

TEST_F(InitSample, ValuesThatOnlyResembleATime_AreLeftAlone) {
  for (const char* text : {"item,n\n1774440300,1\n", "uptime_ms,n\n1774440300,1\n", "name,expiry,n\nTea,2026-03-25,1\n",
                           "Firmware,n\n1.2.10,1\n", "Day,Month,Hour,n\n4,8,14,1\n", "Time,n\n10:00,1\n",
                           "id,last_boot_time,v\n1,2026-03-02T10:00:00Z,1\n1,2026-03-02T10:00:00Z,2\n"}) {
    follow(text, kToPoints);
    EXPECT_EQ(config().find("time = ["), std::string::npos) << text;
    shell_.expect_clean_check();
  }
}

TEST_F(InitSample, WithoutATerminal_WhatTheDataCannotSay_IsRefusedWithItsOption) {
  EXPECT_CONTAINS(refusal(kLocalRows, std::string("--column level:real") + kToTable), "--time-zone is needed");
  EXPECT_CONTAINS(refusal("Time,n\n05/04/2026 10:00,1\n", kToPoints),
                  "'%d/%m/%Y %H:%M' or '%m/%d/%Y %H:%M', and --time-zone");
  EXPECT_CONTAINS(refusal("Datum,n\n02. Okt 2026 10:00,1\n", kToPoints), "--time-format is needed");
  EXPECT_CONTAINS(refusal("Date,Time,n\n2026-03-01,0.7512,1\n", kToPoints), "--time-format is needed");
  EXPECT_CONTAINS(refusal("Time,n\n46106.545139,1\n", kToPoints), "--ignore-time");
  EXPECT_CONTAINS(refusal("Ort,n\nD\xec\xe8\xedn,1\n", "--to out"), "--encoding is needed");
  EXPECT_CONTAINS(refusal("1,2\n3,4\n5,6\n", kToTable), "--csv");
  EXPECT_CONTAINS(refusal("level,n\n1,2\n", std::string("--column levle") + kToTable), "which have level, n");
  EXPECT_CONTAINS(refusal("state,n\nopen,2\n", std::string("--column state:real") + kToTable), "--column fits no row");
}

TEST_F(InitSample, InfluxWriteUrl_GetsTheRowsOwnTime_WithoutThePreset) {
  const std::string to = " --to 'https://db.example/write?db=x'";
  EXPECT_CONTAINS(refusal(kLocalRows, to), "--time-zone is needed");
  for (const char* options : {"--time-zone UTC", "--time-zone UTC --batch"}) {
    EXPECT_CONTAINS(follow(kLocalRows, options + to), "level=1.5 1772359200000");
    shell_.expect_clean_check();
  }
  write_file("g.json", R"({"ts":1772359200,"v":1})");
  EXPECT_CONTAINS(shell_.ok("holdfast gateway init hub --sample g.json" + to), "v=1 1772359200000");
}

TEST_F(InitSample, Batches_AreFiledUnderTheRowsOwnDay) {
  EXPECT_CONTAINS(refusal(kLocalRows, "--to lake --batch"), "--time-zone is needed");
  follow(kLocalRows, "--to lake --batch --time-zone +01:00");
  shell_.ok("holdfast sync -c box");
  EXPECT_CONTAINS(shell_.ok("zcat lake/date=2026-03-01/*.gz"), R"("time":"2026-03-01T09:00:00)");

  write_file("more/b.csv", kLocalRows);
  shell_.init("other --to pond --batch");
  EXPECT_CONTAINS(shell_.run("holdfast add -c other --from more/b.csv --follow").err, "--time-zone is needed");
  shell_.init("third --to http://127.0.0.1:1/in --batch");
  EXPECT_CONTAINS(shell_.run("holdfast add -c third --from more/b.csv --follow").err, "--time-zone is needed");

  follow(kLocalRows, "--to out");
  EXPECT_CONTAINS(shell_.run("holdfast add -c box --name lake --to pool --batch").err, "--time-zone is needed");
}

TEST_F(InitSample, OptionsAnswerThoseRefusals) {
  EXPECT_CONTAINS(follow("Ort,n\nD\xec\xe8\xedn,1\n", "--encoding windows-1250 --to out"), "Děčín");
  EXPECT_CONTAINS(follow("1,2\n3,4\n", R"(--csv 'header_line = 0, names = ["a", "b"]' --to out)"), R"({"a":1,"b":2})");
  follow(kLocalRows, std::string("--ignore-time") + kToPoints);
  shell_.expect_clean_check();
  follow("CH4,Max. power\n1.5,2\n", std::string("--column ch4:real --column max_power --column x=field:x") + kToTable);
  EXPECT_CONTAINS(config(), R"(ch4 = "field:CH4", max_power = "field:Max\\. power")");
}

TEST_F(InitSample, MixedEncodings_AreRefused_ButTextThatIsUtf8ByChanceIsNot) {
  const std::string western = "--encoding windows-1252 --to out", latin = "n,\330\260C\n1,M\374hle\n";
  EXPECT_CONTAINS(follow(latin, western), R"("Ø°C":"Mühle")");
  EXPECT_CONTAINS(follow("n,size\n1,\xd0\xa1\n", "--encoding GBK --to out"), "小");
  EXPECT_CONTAINS(follow("\357\273\277n,at\n1,Mühle\n", western), "Mühle");
  EXPECT_CONTAINS(refusal(latin + "2,Mühle\n", western), "a.csv has text in UTF-8");
  write_file("both/old.csv", latin);
  write_file("both/new.csv", "n,Ø°C\n2,Mühle\n");
  EXPECT_CONTAINS(shell_.run("holdfast init two --from ./both --split csv " + western).err,
                  "new.csv has text in UTF-8");
}

TEST_F(InitSample, OldZoneNameWithoutItsFile_IsFoundInTheListOfLinks) {
  write_file("zones/America/New_York", file_text("/usr/share/zoneinfo/America/New_York"));
  write_file("zones/tzdata.zi", "# version 2025b\nL America/Chicago US/Central\nL America/New_York US/Eastern\n");
  write_file("in/a.csv", kLocalRows);
  const std::string init =
      fmt::format("TZDIR=$PWD/zones holdfast init box --from in/a.csv --follow{} --time-zone ", kToPoints);
  for (const char* absent : {"US/Central", "US/East"})
    EXPECT_CONTAINS(shell_.run(init + absent).err, "is not a known time zone");
  EXPECT_CONTAINS(shell_.ok(init + "US/Eastern"), "level=1.5 1772377200000");
}

TEST_F(InitSample, TargetThatKeepsTheRowsOwnText_NeedsNoZone) {
  for (const std::string to :
       {"--to out", "--to https://api.example/in", "--column at=field:Time --to postgres://u@db.example/plant"}) {
    follow(kLocalRows, to);
    shell_.expect_clean_check();
  }
}

TEST_F(InitSample, Terminal_IsAskedForTheEncodingTheOrderTheZoneAndTheLoggers) {
  write_file("in/a.csv", "Time,\xb0\x43\n05/04/2026 10:00,1.5\n");
  PseudoTerminal terminal({"sh", "-c",
                           fmt::format("cd {} && exec {} init box --from ./in --follow{}", shell_word(shell_.home()),
                                       shell_word(holdfast_binary()), kToPoints)});
  for (const auto& [question, answer] : Replacements{{"Give its encoding", "windows-1252\n"},
                                                     {"so that it means 2026-04-05?", "n\n"},
                                                     {"In which zone", "UTC\n"},
                                                     {"Does one logger", "y\n"}}) {
    ASSERT_TRUE(terminal.shows(question)) << terminal.output();
    terminal.type(answer);
  }
  ASSERT_EQ(terminal.end(), 0) << terminal.output();
  EXPECT_CONTAINS(terminal.output(), "°C=1.5 1777888800000");
}

TEST_F(InitSample, LongFile_ShowsTheOrderOfItsDatesAtItsEnd) {
  std::string text = "Time,n\n";
  while (text.size() < 300'000) text += "05/04/2026 10:00,1\n";
  EXPECT_CONTAINS(follow(text + "05/13/2026 10:00,1\n", std::string("--time-zone UTC") + kToTable),
                  "2026-05-04 10:00:00Z");
}

TEST_F(InitSample, HeaderThatTheServiceCannotFind_IsWritten) {
  EXPECT_CONTAINS(follow("SN,7,,\n1,2,3,4\nname,a,b,c\nx,1,2,3\n", "--to out"), R"({"name":"x","a":1,"b":2,"c":3})");
  EXPECT_CONTAINS(follow("Gauge\nDate|Level\n2026-03-01|1,5\n2026-03-02|2,5\n", "--to out"),
                  R"({"Date":"2026-03-01","Level":1.5})");
  EXPECT_CONTAINS(config(), R"(header_line = 2, delimiter = "|", decimal = ",")");
}

TEST_F(InitSample, Remark_IsStoredInTablesAndPoints) {
  const std::string text = "n,v\n1,2\nK\xc3\xbchler; off\n3,4\n";
  EXPECT_CONTAINS(follow(text, kToPoints), " n=3,v=4,holdfast_remarks_str=\"K\xc3\xbchler; off\" ");
  follow(text, kToTable);
  EXPECT_CONTAINS(shell_.ok("holdfast preview files.drop in/a.csv -c box"), "holdfast_remarks");
  shell_.init(std::string("empty --from later --split csv") + kToTable);
  EXPECT_CONTAINS(shell_.ok("holdfast preview files.drop in/a.csv -c empty"), "holdfast_remarks");
}

TEST_F(InitSample, LastLineNeedsItsEnding_IfTheFilesHaveIt) {
  EXPECT_CONTAINS(follow("n,v\n1,2\n3,4", "--to out"), "The last line of a.csv has no ending, so it waits");
  EXPECT_CONTAINS(config(), "\nneeds_line_ending = false");
  follow("n,v\n1,2\n", "--to out");
  EXPECT_CONTAINS(config(), "\nneeds_line_ending = true");
  write_file("in/b.csv", "n,v\n3,4");
  for (const auto& [options, key] : Replacements{{"in --follow", "\nneeds_line_ending = true"},
                                                 {"in", "\nneeds_line_ending = false"},
                                                 {"later --follow", "\nneeds_line_ending = true"},
                                                 {"later", "\n#needs_line_ending"}}) {
    fs::remove_all(shell_ / "box");
    shell_.init("box --to out --split csv --from " + options);
    EXPECT_CONTAINS(config(), key);
  }
}

TEST_F(InitSample, MessageForADirectory_GetsItsLineEnding) {
  write_file("in/a.log", "one\n");
  shell_.init("box --to out --split lines --from in");
  fs::remove(shell_ / "in/a.log");
  shell_.ok("printf two | holdfast send files.drop -c box");
  EXPECT_EQ(files_below(shell_ / "in"), Texts{"two\n"});
}

TEST_F(InitSample, Sample_SaysNothingAboutTheLastLineOfDroppedFiles) {
  write_file("sample.json", "{\"level\":1}\n");
  shell_.init("box --from in --split lines --sample sample.json --to out");
  EXPECT_EQ(config().find("\nneeds_line_ending"), std::string::npos);
}

TEST_F(InitSample, TitlesInTheShapeOfATable_AreNotTakenForIt) {
  for (const std::string titles : {"--------,--------\nLogger version, 2.4\nsamples, 40\n--------,--------\n",
                                   "model,Probe\nversion,2.4\n", "Model,Probe\n"}) {
    EXPECT_CONTAINS(follow(titles + "time,temp\n10:10,0.5\n10:11,0.6\n", "--to out"), R"({"time":"10:10","temp":0.5})");
  }
  EXPECT_CONTAINS(refusal("model,Probe\nversion,2.4\ndepth,temp\n1,5\n2,6\n", "--to out"), "`header_line`");
  EXPECT_CONTAINS(follow("time|temp\ns|C\n10:10|0.5\nsensor|replaced\n10:11|0.6\n10:12|0.7\n", "--to out"),
                  R"({"time":"10:10","temp":0.5})");
}

TEST_F(InitSample, BinaryFileOrIndentedJson_IsNotFollowed_UnlikeAnyLog) {
  using namespace std::string_literals;
  const auto refuses = [&](const std::string& text, const char* part) {
    write_file("in/data", text);
    const ProgramAnswer answer = shell_.run("holdfast init refused --from in/data --follow --to out");
    EXPECT_EQ(answer.code, 2) << text;
    EXPECT_CONTAINS(answer.err, part);
  };
  refuses("SQLite format 3\0\x10\nrest\n"s, "sqlite-outbox");
  refuses("RIFF\x10\0\x01\x05\n\x07\0\x11\n"s, "is not text");
  refuses("[\n  {\n    \"t\": 1\n  },\n  {\n    \"t\": 2\n  }\n]\n", "several lines");
  refuses("[{\"t\":1},\n{\"t\":2}]\n", "several lines");
  for (const std::string& text :
       {"\xff\xfe\x16\x04\x16\x04\n\0"s, "on\n\0\0\0\0off\n"s, "\x02on\x03\n"s, "{\"t\":1}\n"s}) {
    fs::remove_all(shell_ / "box");
    write_file("in/data", text);
    shell_.init("box --from in/data --follow --to out");
  }
}

TEST_F(InitSample, RowsWhoseTimeIsNotFound_NameItsOption) {
  const std::string text = "lat,stamp\n51.5,260314\n";
  EXPECT_CONTAINS(follow(text, kToPoints), "(--time-column)");
  EXPECT_EQ(follow(text, "--to out").find("--time-column"), std::string::npos);
  EXPECT_EQ(follow("ts,n\n1774440300,1\n", kToPoints).find("--time-column"), std::string::npos);
}

TEST_F(InitSample, DateWhoseYearFirstIsTheFilesOwnDay_NeedsItsFormat) {
  write_file("in/a.csv", "Time;v\n26.01.09 10:00;1\n26.01.09 10:01;2\n");
  const std::string options = std::string(" --from in/a.csv --follow --time-zone UTC") + kToTable;
  shell_.ok("touch -d 2026-01-09T11:00Z in/a.csv");
  EXPECT_CONTAINS(shell_.run("holdfast init refused" + options).err, "'%d.%m.%y %H:%M' or '%y.%m.%d %H:%M'");
  shell_.ok("touch -d 2026-03-09T11:00Z in/a.csv");
  EXPECT_CONTAINS(shell_.init("box" + options), "2009-01-26 10:00:00Z");
}

TEST_F(InitSample, TopicsThatAllBeginWithASlash_AreNamedByTheirSecondLevel) {
  shell_.init(std::string("box --from mqtt://broker.example --topics '/home/#'") + kToPoints);
  EXPECT_CONTAINS(config(), R"(point = { measurement = "{2}" })");
  fs::remove_all(shell_ / "box");
  shell_.init(std::string("box --from mqtt://broker.example --topics '/home/#,barn/#'") + kToPoints);
  EXPECT_EQ(config().find("measurement ="), std::string::npos);
}

TEST_F(InitSample, LogLineThatBeginsWithATime_KeepsIt_AndOthersPass) {
  write_file("in/a.log", "2026-03-02T10:00:00Z door opened\nno time\n[2026-03-02T11:00:01+01:00] door closed\n");
  const std::string output = shell_.init(std::string("box --from in/a.log --follow") + kToPoints);
  for (const char* part : {"door opened\" 1772445600", "value_str=\"no time\"", "door closed\" 1772445601"})
    EXPECT_CONTAINS(output, part);
  write_file("in/a.log", "door opened\n2026-03-02 is a Monday\n");
  fs::remove_all(shell_ / "box");
  shell_.init(std::string("box --from in/a.log --follow") + kToPoints);
  EXPECT_EQ(config().find("line_start"), std::string::npos);
}

TEST_F(InitSample, RemarksAndSummaries_LeaveTheHeaderAndTheEarlierRows) {
  for (const char* text :
       {"n a\n1 2\n2 2\nTime set\n3 4\n4 4\n", "n a\n1 2\n2 2\nEnd now\nMean 2\n", "n|a\nTime|hh\nA|2\nB|2\n"}) {
    fs::remove_all(shell_ / "box");
    write_file("in/a.csv", text);
    EXPECT_CONTAINS(shell_.init("box --from in --split csv --to out"), R"(,"a":2})");
    EXPECT_CONTAINS(config(), "header_line = 1,");
  }
}

TEST_F(InitSample, UnitsInAnotherEncoding_AreNotMadeARow) {
  const std::string text = "Probe\nDay,Temp,Volts\nYYYY-MM-DD,\xb0,V\n2026-03-01,8.5,12\n2026-03-02,8.6,12\n";
  EXPECT_CONTAINS(follow(text, "--to out"), R"({"Day":"2026-03-01","Temp":8.5,"Volts":12})");
  EXPECT_EQ(config().find("header_line = 2"), std::string::npos);
}

TEST_F(InitSample, Include_LeavesOutBackups_ButNotTheNextOrRotatedFiles) {
  write_file("in/a.csv", "n,v\n1,0\n");
  write_file("in/a.csv.1", "n,v\n0,0\n");
  write_file("in/photo.jpg", "\xff\xd8\xff\n");
  EXPECT_CONTAINS(shell_.init("box --from ./in --follow --to out"), "photo.jpg is left out");
  shell_.ok(
      "holdfast sync -c box && cp in/a.csv in/a.csv.bak && echo 2,0 >> in/a.csv && mv in/a.csv in/a.csv.2 && gzip "
      "in/a.csv.2");
  write_file("in/a.csv", "n,v\n3,0\n");
  write_file("in/b.TXT", "n,v\n4,0\n");
  shell_.ok("holdfast sync -c box");
  Texts rows;
  for (int n = 0; n < 5; ++n) rows.insert(fmt::format(R"({{"n":{},"v":0}})", n));
  EXPECT_EQ(files_below(shell_ / "out"), rows);
}

TEST_F(InitSample, FilesWithDifferentHeaders_ShareATable_UnlessTheirTimesDiffer) {
  write_file("in/a.csv", "ts,level\n1774440300,1.5\n");
  write_file("in/b.csv", "ts;rain\n1774440300;2,5\n");
  shell_.init(std::string("box --from ./in --split csv") + kToTable);
  EXPECT_CONTAINS(shell_.ok("holdfast preview files.drop in/a.csv -c box"), "level = 1.5");
  EXPECT_CONTAINS(shell_.ok("holdfast preview files.drop in/b.csv -c box"), "rain = 2.5");
  write_file("in/c.csv", kLocalRows);
  EXPECT_CONTAINS(shell_.run(std::string("holdfast init b --from ./in --split csv") + kToTable).err,
                  "a source of its own");
}

TEST_F(InitSample, JsonSample_GivesColumnsAndATime_OnADeviceAndAtAHub) {
  write_file(
      "s.json",
      "{\n  \"Time\": \"2026-03-25T13:05:00\",\n  \"ENERGY\": {\"Power\": 7, \"Since\": \"2020-01-01T00:00:00\"}\n}\n");
  for (const char* command : {"init box", "init sub --from mqtt://127.0.0.1:1", "gateway init hub"}) {
    const std::string output =
        shell_.ok(fmt::format("holdfast {} --sample s.json --time-zone +01:00{}", command, kToTable));
    EXPECT_CONTAINS(output, "12:05:00");
    EXPECT_CONTAINS(output, "energy_power");
  }
  shell_.ok(R"(echo '{"ENERGY":{"Power":8}}' | holdfast preview a -c box)");
  write_file("list.json", R"([{"ts":1774440300,"v":1},{"ts":1774440360,"v":2}])");
  EXPECT_CONTAINS(shell_.ok("holdfast add -c box --table list --subjects 'list.*' --sample list.json"), "12:06:00");
}

TEST_F(InitSample, JsonLines_AreSplitAsLines_WhateverTheirFileIsCalled) {
  EXPECT_CONTAINS(follow("{\"ts\":1774440300,\"v\":1}\n", kToPoints), "v=1 1774440300000");
}

TEST_F(InitSample, FirstFileWithATime_Waits_UntilThePrintedCommandHasRun) {
  for (const auto& [how, text] : Replacements{{"--follow", kLocalRows},
                                              {"--split csv", kLocalRows},
                                              {"--follow --split lines", "{\"Time\":\"2026-03-01 10:00:00\"}\n"}}) {
    shell_.ok("rm -rf box in");
    shell_.init(fmt::format("box --from ./in {} --time-zone +01:00 --add-time at --to http://{}", how, free_address()));
    shell_.ok(R"(sed -i '/^directory = /a quiet = "100ms"' box/holdfast.toml)");
    write_file("in/a.csv", text);
    shell_.start();
    const auto shows = [&](const char* command, const char* part) {
      return eventually([&] { return shell_.run(command).out.find(part) != std::string::npos; }, kLimit, kPause);
    };
    ASSERT_TRUE(shows("holdfast status --json -c box", "`holdfast add --complete drop`")) << how;
    EXPECT_TRUE(fs::exists(shell_ / "in/a.csv"));
    EXPECT_EQ(shell_.ok("holdfast spool list -c box").find("files.drop"), std::string::npos);
    EXPECT_CONTAINS(shell_.ok("holdfast add --complete drop -c box"), "2026-03-01T09:00:00");
    EXPECT_TRUE(shows("holdfast spool list -c box", "files.drop")) << how;
    EXPECT_EQ(config().find("own_time"), std::string::npos);
    shell_.stop();
  }
}

TEST_F(InitSample, FirstFileWithoutATime_IsRead) {
  shell_.init(std::string("box --from in/a.csv --follow") + kToPoints);
  EXPECT_CONTAINS(config(), R"(own_time = "unchecked")");
  write_file("in/a.csv", "level,n\n1.5,2\n");
  EXPECT_CONTAINS(shell_.ok("holdfast preview files.drop in/a.csv -c box"), "level=1.5");
  shell_.expect_clean_check();
}

TEST_F(InitSample, Check_RefusesATimeThatATargetWouldReplace) {
  for (const std::string to : {kToPoints, " --preset thingsboard --to mqtts://TOKEN@tb.example"}) {
    follow(kLocalRows, "--ignore-time" + to);
    shell_.ok("sed -i /^own_time/d box/holdfast.toml");
    const ProgramAnswer answer = shell_.run("holdfast check -c box");
    EXPECT_EQ(answer.code, 2);
    EXPECT_CONTAINS(answer.err, R"(run `holdfast add --complete drop`, or set own_time = "ignored")");
    shell_.ok("holdfast add --complete drop --time-zone UTC -c box");
    shell_.expect_clean_check();
  }
}

// The package restarts that service only after `check` has passed.
TEST_F(InitSample, Completion_WorksBesideTheServiceOfAnEarlierRelease) {
  follow(kLocalRows, std::string("--ignore-time") + kToPoints);
  shell_.ok("sed -i /^own_time/d box/holdfast.toml");
  const auto listening = listen_at(shell_ / "box/control.sock");
  ASSERT_TRUE(listening.ok());
  const Descriptor socket(*listening);
  auto sent = std::async(std::launch::async, serve_as_older_release, socket.get());
  EXPECT_CONTAINS(shell_.ok("holdfast add --complete drop --time-zone UTC -c box"), "restart the service");
  EXPECT_EQ(sent.get().find("reload"), std::string::npos);
  shell_.expect_clean_check();

  sent = std::async(std::launch::async, serve_as_older_release, socket.get());
  EXPECT_EQ(shell_.run("holdfast add --name copy --to out -c box").code, 75);
}

TEST_F(InitSample, NewTarget_GetsTheTimeAndTheColumnsOfAnExistingSource) {
  follow(kLocalRows, "--to out");
  EXPECT_CONTAINS(shell_.run(std::string("holdfast add -c box") + kToTable).err, "--time-zone is needed");
  const std::string command = std::string("holdfast add -c box --time-zone +01:00") + kToTable;
  EXPECT_CONTAINS(shell_.ok(command), "2026-03-01 09:00:00Z");
  EXPECT_CONTAINS(config(), R"(level = "field:level")");
  EXPECT_CONTAINS(shell_.ok(command), "has these settings already");
}

TEST_F(InitSample, OtherLinesAmongTheRows_DoNotHideTheirTime) {
  std::string text = "Datum;Uhrzeit;Ereignis\n";
  for (int n = 0; n < 25; ++n)
    text += n == 12 ? "Sampler Berlin;20120054\n" : fmt::format("31.05.2013;14:{:02};Off\n", n);
  EXPECT_CONTAINS(follow(text, std::string("--time-zone UTC") + kToTable), "2013-05-31 14:00:00Z");
  for (const std::string columns : {"", " --time-column Datum,Uhrzeit"}) {
    EXPECT_CONTAINS(follow(text, "--time-zone UTC" + columns + kToPoints), " 1370008800000");
    shell_.expect_clean_check();
  }
}

TEST_F(InitSample, FilesThatShareDatedRows_NameTheOptionForOneLogger) {
  write_file("in/ex1.csv", "ts,n\n1774440300,1\n");
  write_file("in/ex2.csv", "ts,n\n1774440300,2\n");
  EXPECT_EQ(shell_.init("a --from ./in --follow --to out").find("--loggers one"), std::string::npos);
  write_file("in/ex2.csv", "ts,n\n1774440300,1\n1774440360,2\n");
  EXPECT_CONTAINS(shell_.init("b --from ./in --follow --to out"), "--loggers one");
}

TEST_F(InitSample, SourceOfWhichNoRowWouldBeStored_IsRefused) {
  EXPECT_CONTAINS(refusal("1,2\n3,4\n5,6\n", "--to out"), "--csv");
  EXPECT_CONTAINS(refusal("\xff\xd8\xff\n", std::string("--split lines") + kToTable), "--split");
  EXPECT_CONTAINS(refusal("a,b\n1,2,3\n1,2,3\n", "--csv header_line=1 --to out"), "--csv");
  EXPECT_CONTAINS(follow("up\nup\nup\n{\"v\":17.5}\n", std::string("--split lines --column v:real") + kToTable),
                  "17.5");
  follow("ts,level\n1774440300,1.5\n", kToTable);
  write_file("other/b.csv", "rain,wind\n1,2\n");
  const std::string before = config(), command = "holdfast add -c box --from other/b.csv --follow";
  const ProgramAnswer answer = shell_.run(command);
  EXPECT_EQ(answer.code, 2);
  EXPECT_CONTAINS(answer.err, "--table NAME");
  EXPECT_EQ(config(), before);
  shell_.ok(command + " --table weather");
}

TEST_F(InitSample, TestMessage_LeavesOutTheFieldOfTheTime) {
  write_file("g.json", R"({"ts":"2026-03-01T10:00:00Z","a.b":1,"temp":21})");
  EXPECT_CONTAINS(shell_.ok(std::string("holdfast gateway init hub --sample g.json") + kToTable),
                  R"(curl -d '{"temp":21}')");
}

TEST_F(InitSample, RowsOfNumbersWithoutAHeader_AreNotTakenForALog) {
  const std::string command = std::string("holdfast init box --from in/a.lev --follow --time-zone UTC") + kToTable;
  write_file("in/a.lev", "VERSION; 0.92\nVALUE; 0;1;2\nUNIT; 45\n[VALUES]\n0.1;7;1\n0.2;7;1\n0.3;7;1\n");
  EXPECT_CONTAINS(shell_.run(command + " --split csv").err, "--csv");
  write_file("in/a.lev", "[Data]\n2016-11-04 13:00:00.0    314.5\n2016-11-04 13:15:00.0    313.0\n");
  EXPECT_CONTAINS(shell_.run(command).err, "--split csv");
  EXPECT_CONTAINS(
      shell_.ok(command +
                R"( --split csv --csv 'header_line=0, data_line=2, delimiter=" ", names=["date","time","cm"]')"),
      "2016-11-04 13:15:00Z");
  write_file("in/a.lev", "2016-11-04 13:00:00 pump 1 started\n");
  EXPECT_CONTAINS(shell_.ok("rm -r box && " + command), "payload");
}

TEST_F(InitSample, Completion_RefusesOtherSettingsForATimeThatIsRead) {
  follow(kLocalRows, std::string("--time-zone UTC") + kToPoints);
  const std::string command = "holdfast add -c box --complete drop ";
  EXPECT_CONTAINS(shell_.ok(command + "--time-zone UTC --time-column Time"), "has these settings already");
  for (const std::string option : {"--time-zone America/New_York", "--time-format %F", "--time-column level"}) {
    const ProgramAnswer answer = shell_.run(command + option);
    EXPECT_EQ(answer.code, 2);
    EXPECT_CONTAINS(answer.err, option.substr(0, option.find(' ')) + " differs");
  }
}

TEST_F(InitSample, SourceThatIsAddedAgain_SaysThatItContinues_AndHowToSendTheOldRows) {
  write_file("in/a.csv", "ts,n\n1774440300,1\n");
  shell_.init("box --to out");
  const auto add = [&](const char* directory, const char* name) {
    return shell_.ok(fmt::format("holdfast add -c box --from {0}/a.csv --follow --name {1} --to {1}", directory, name));
  };
  EXPECT_EQ(add("in", "first").find("continues"), std::string::npos);
  shell_.ok("holdfast sync -c box && holdfast remove first --source -c box && cp -r in copy");
  EXPECT_CONTAINS(add("in", "second"), "continues where the removed source first stopped");
  EXPECT_EQ(add("copy", "third").find("continues"), std::string::npos);
  shell_.ok("holdfast sync -c box");
  EXPECT_EQ(files_below(shell_ / "second"), Texts());
  EXPECT_EQ(files_below(shell_ / "third"), Texts{R"({"ts":1774440300,"n":1})"});
}

TEST_F(InitSample, RemovedSource_TakesItsTableAlong_UnlessARecordWaits) {
  follow("n,v\n", "--to postgres://u@127.0.0.1:1/plant");
  write_file("other/b.csv", "rain,wind\n1,2\n");
  const std::string add = "holdfast add -c box --from other/b.csv --follow --table mini --name mini";
  shell_.ok(add);
  EXPECT_CONTAINS(shell_.ok("holdfast remove mini -c box"), "Removed table mini");
  EXPECT_EQ(config().find("mini"), std::string::npos);
  shell_.ok(add);
  shell_.start();
  ASSERT_TRUE(
      eventually([&] { return shell_.run("holdfast spool list -c box").out.find("files.mini") != std::string::npos; },
                 kLimit, kPause));
  shell_.stop();
  shell_.ok("holdfast remove mini -c box");
  EXPECT_CONTAINS(config(), R"(table = "mini")");
}

TEST_F(InitSample, LaterFile_IsSentWhateverItsExtension_OrIsBlockedWithItsCause) {
  write_file("in/a.csv", "n,v\n1,0\n");
  shell_.init("box --from ./in --follow --to out");
  write_file("in/b.asc", "n,v\n2,0\n");
  shell_.ok("cp in/a.csv in/a.csv.bak && holdfast sync -c box");
  EXPECT_EQ(files_below(shell_ / "out"), (Texts{R"({"n":1,"v":0})", R"({"n":2,"v":0})"}));
  EXPECT_CONTAINS(shell_.init("other --from ./in --follow --to out"), "Only files named *.asc, *.csv");
  write_file("c.csv", "n;v\n3;0\n");
  const ProgramAnswer answer = shell_.run("holdfast preview files.drop c.csv -c box");
  EXPECT_CONTAINS(answer.out + answer.err, "another delimiter");
}

TEST_F(InitSample, SecondLogger_KeepsItsOwnDecimalMark_UnlessTheFirstGroupsThousands) {
  for (const auto& [first, second] : Replacements{{"1.5", "2,500"}, {"1,5", "2.500"}}) {
    shell_.ok("rm -rf box");
    write_file("in/a.csv", "n;v\n1;" + first + '\n');
    shell_.init("box --from ./in --follow --to out");
    write_file("b.csv", "n;v\n2;" + second + '\n');
    EXPECT_CONTAINS(shell_.ok("holdfast preview files.drop b.csv -c box"), R"({"n":2,"v":2.5)");
  }
  shell_.ok("rm -rf box");
  shell_.init("box --from ./in --follow --loggers one --to out");
  EXPECT_CONTAINS(config(), R"(decimal = ",")");
  shell_.ok("rm -rf box");
  write_file("in/a.csv", "n;v\n998;1,5\n1.004;1,5\n");
  shell_.init("box --from ./in --follow --to out");
  EXPECT_CONTAINS(config(), R"(decimal = ",")");
}

TEST_F(InitSample, JsonLineWithoutATime_IsSent_IfNoTargetNeedsOne) {
  write_file("in/a.jsonl", "{\"ts\":1772359200}\n");
  shell_.init("box --from ./in --follow --to out");
  write_file("in/b.jsonl", "{\"event\":\"boot\"}\n");
  shell_.ok("holdfast sync -c box");
  EXPECT_EQ(files_below(shell_ / "out"), (Texts{R"({"ts":1772359200})", R"({"event":"boot"})"}));
}

TEST_F(InitSample, TableWithoutARow_NamesTheSample_AndAMarkerKeepsAColumnNumeric) {
  EXPECT_CONTAINS(shell_.init(std::string("box --from in/a.csv --follow") + kToTable), "(--sample)");
  EXPECT_EQ(follow("n,flow\n1,#-1\n2,0.5\n", kToTable).find("(--sample)"), std::string::npos);
  EXPECT_CONTAINS(config(), R"(flow = "double precision")");
}

class SampledTable : public InitSample, public testing::WithParamInterface<DatabaseKind> {};
INSTANTIATE_TEST_SUITE_P(Servers, SampledTable, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql));

TEST_P(SampledTable, AwkwardNamesManyColumnsAndLaterValues_Fit) {
  if (const std::string why = DatabaseServer::why_none(GetParam()); !why.empty()) GTEST_SKIP() << why;
  if (GetParam() == DatabaseKind::mysql && DatabaseServer::is_oracle_mysql()) GTEST_SKIP() << "it needs further grants";
  const bool is_postgres = GetParam() == DatabaseKind::postgres;
  const DatabaseServer database({GetParam()});
  const std::string long_name(70, 'a');
  std::string header = fmt::format("ts,Order,xmin,Site,T,t,Höhe [m],温度,2m,{0}1,{0}2,id,rain,note,gap", long_name),
              rest;
  for (int n = 0; n < 400; ++n) {
    header += fmt::format(",c{}", n);
    rest += ",1.25";
  }
  follow(fmt::format("{0}\n1774440300,1,2,mill,3,4,5,6,7,8,9,123456789012345,0,,NA{1}\n1774440301,1,2,mill,3,4,5,6,7,8,"
                     "9,1,0,,1{1}\n",
                     header, rest),
         fmt::format("--to {}://holdfast:secret@127.0.0.1:{}/upstream", is_postgres ? "postgres" : "mysql",
                     database.port()));
  database.query(fmt::format("CREATE USER holdfast {} 'secret';\n{}", is_postgres ? "PASSWORD" : "IDENTIFIED BY",
                             shell_.ok("holdfast target schema db -c box")));
  std::ofstream(shell_ / "in/a.csv", std::ios::app)
      << "1774440302,1,2,mill,3,4,5,6,7,8,9,9007199254740993,0.4,wet,2" << rest << '\n';
  shell_.ok("holdfast sync -c box");
  EXPECT_EQ(database.query("SELECT order_, xmin_, site_2, t, t_2, hohe_m, column_8, _2m, rain, note, gap, c399 FROM "
                           "records WHERE id = 9007199254740993"),
            "1|2|mill|3|4|5|6|7|0.4|wet|2|1.25\n");
  EXPECT_EQ(database.query("SELECT count(other_fields) FROM records"), "0\n");
  EXPECT_EQ(database.query("SELECT count(*) FROM records WHERE gap IS NULL AND recorded_at < '2026-03-26'"), "1\n");
}

}  // namespace
}  // namespace holdfast
