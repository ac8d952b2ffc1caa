// Rows that a directory source reads again, from the command line to the destination.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/shell.h"

namespace holdfast {
namespace {

std::size_t sync_and_count(const Shell& shell, const std::string& config) {
  const ProgramAnswer answer = shell.run("holdfast sync -c " + config);
  EXPECT_EQ(answer.code, 0) << answer.out << answer.err;
  EXPECT_EQ((answer.out + answer.err).find("duplicate_unexpected"), std::string::npos) << answer.out << answer.err;
  EXPECT_EQ(shell.ok("holdfast quarantine list -c " + config).find("file:"), std::string::npos);
  return files_below(shell / "out").size();
}

TEST(RowKeys, ReplacedDevice_RepeatsNoDatedRow) {
  const Shell shell;
  const std::string options = "box --site mill --from ./logs --follow --split csv --to out";
  shell.ok("mkdir logs && { echo Time,V; seq -f '2026-03-02T10:%02g:00Z,0' 10; } >logs/a.csv");
  shell.init(options);
  EXPECT_EQ(sync_and_count(shell, "box"), 10U);
  shell.ok("rm -r box && seq -f '2026-03-02T10:%02g:00Z,0' 11 12 >>logs/a.csv");
  shell.init(options);
  EXPECT_EQ(sync_and_count(shell, "box"), 12U);
}

TEST(RowKeys, StoredClaim_IsNotSentAgain_WhenItsLoggerChanges) {
  const Shell shell;
  shell.ok(R"(mkdir drop && printf 'Time,V\n2026-03-02T10:00:00Z,0\n' >drop/a.csv)");
  shell.init("box --from ./drop --split csv --loggers several --to out");
  shell.ok(R"(sed -i 's/^loggers = .*/&\nquiet = "100ms"/' box/holdfast.toml)");
  EXPECT_EQ(sync_and_count(shell, "box"), 1U);
  shell.ok(R"(test -f drop/.holdfast/*/a.csv && sed -i 's/^loggers = .*/loggers = "one"/' box/holdfast.toml)");
  EXPECT_EQ(sync_and_count(shell, "box"), 1U);
}

void expect_directory_for_each_logger(const std::string& options) {
  SCOPED_TRACE(options);
  const Shell shell;
  const auto export_card = [&](const char* file, int serial, const char* battery, int rows) {
    shell.ok(
        fmt::format(R"((printf 'Serial: {}\nBattery: {} V\nTime,V\n'; seq -f '2026-03-02T10:%02g:00Z,0' {}) >in/{})",
                    serial, battery, rows, file));
  };
  shell.ok("mkdir in");
  export_card("log.csv", 111, "3.61", 3);
  export_card("north.csv", 111, "3.61", 2);
  shell.init("box --from ./in --split csv --to out" + options);
  shell.ok(R"(sed -i 's/^loggers = .*/&\nquiet = "100ms"/' box/holdfast.toml)");
  EXPECT_EQ(sync_and_count(shell, "box"), 5U);
  export_card("log.csv", 222, "3.61", 3);
  (void)shell.run("holdfast sync -c box");  // a followed file is reported as replaced
  export_card("log.csv", 111, "3.58", 4);
  (void)shell.run("holdfast sync -c box");
  EXPECT_EQ(files_below(shell / "out/files/drop/file=log.csv/logger=111").size(), 4U);
  EXPECT_EQ(files_below(shell / "out/files/drop/file=log.csv/logger=222").size(), 3U);
  EXPECT_EQ(files_below(shell / "out/files/drop/file=north.csv").size(), 2U);
}

TEST(RowKeys, RowsOfSeveralLoggers_GetADirectoryEach_WhichOnlyTheirSerialNumberChanges) {
  for (const char* options : {"", " --keep-files", " --follow"}) expect_directory_for_each_logger(options);
}

TEST(RowKeys, Init_FindsTheTitleThatNamesTheLogger_AndEachPointHasIt) {
  const Shell shell;
  for (const auto& [titles, tag] : std::vector<std::pair<std::string, std::string>>{
           {R"(Model: T2\nSerial No.:   20260302\nBattery: 3.61 V)", ",logger=20260302"},
           {R"(Logger 111 at 2026-03-02 11:00\nRows: 2)", ",logger=111"},
           {R"(S/N: A7; Battery: 87%%)", ",logger=A7"},
           {R"(Serial_number:\n1042\nProject: Weir)", ",logger=1042"},
           {R"(Station: Mill\nInterval: 60)", ",logger=Mill"},
           {R"(Site: Mill\nPlot: 7\nExported: 2026-03-02 11:00)", ",logger=Mill/7"},
           {R"(Serial: 11\nChannel: 2\nOperator: Anna)", ",logger=11/2"},
           {R"(Station: Mill\nFile name: a7.csv\nMax: 21)", ",logger=Mill"},
           {R"(Battery: 3.61 V)", ""}}) {
    shell.ok(fmt::format(R"(rm -rf box; mkdir -p in; printf '{}\nTime,V\n{}' >in/a.csv)", titles,
                         R"(2026-03-02T10:00:00Z,1\n2026-03-02T10:01:00Z,2\n)"));
    shell.init("box --from ./in --split csv --preset influxdb --to 'http://127.0.0.1:1?db=a'");
    EXPECT_CONTAINS(file_text(shell / "box/holdfast.toml"), "logger = ");
    const std::string points = shell.ok("holdfast preview files.drop in/a.csv -c box");
    EXPECT_CONTAINS(points, ",file=a.csv" + tag + ' ');
  }
  shell.ok(R"(printf 'Site: Mill\nOperator: Anna\nTime,V\n2026-03-02T10:00:00Z,1\n' >in/a.csv)");
  EXPECT_CONTAINS(shell.init("unclear --from ./in --split csv --to out"), "It is unclear which title");
  EXPECT_EQ(file_text(shell / "unclear/holdfast.toml").find("logger = "), std::string::npos);
  shell.ok(R"(printf '%s\n' '"TOA5","Mill","CR300","1042","OS 9","CPU:a.CR3","77","Hour"' '"TIMESTAMP","RECORD","V"' \
              '"TS","RN","m"' '"","","Avg"' '"2026-03-02 10:00:00",1,2.5' '"2026-03-02 11:00:00",2,2.6' >in/a.csv)");
  EXPECT_CONTAINS(shell.init("toa5 --from ./in --split csv --to out"), "its logger Mill/CR300/1042 ");
}

// tests/fixtures/README.md describes the fixture.
class RowsOfRelease070 : public testing::Test {
 protected:
  void SetUp() override {
    shell.ok(fmt::format("mkdir out && tar --no-same-owner -xpJf {}",
                         shell_word(source_dir() + "/tests/fixtures/rows-0.7.0+3748cd10.tar.xz")));
  }
  void set(const std::string& source, const std::string& key) const {
    shell.ok(fmt::format(R"(sed -i '/^name = "{}"/a {}' holdfast.toml)", source, key));
  }
  std::size_t sync() const { return sync_and_count(shell, "holdfast.toml"); }

  Shell shell;
};

TEST_F(RowsOfRelease070, Check_NamesTheKeys_WithWhichNoRowIsRepeated) {
  const ProgramAnswer answer = shell.run("holdfast check -c holdfast.toml");
  EXPECT_NE(answer.code, 0);
  EXPECT_CONTAINS(answer.err, "loggers: is missing, so the next copy like monday.csv");
  EXPECT_CONTAINS(answer.err, "rows_are_unique: is missing, so the rows of w.csv");
  set("window", "rows_are_unique = true");
  set("archived", "loggers = \"one\"");
  shell.ok("holdfast check -c holdfast.toml");
  EXPECT_EQ(sync(), 0U);
  shell.ok(R"(printf '\n3,30' >>card/LOG.CSV && printf 'Time,v\n1772359320,3\n1772359380,4\n' >window/w.csv &&
              cp archived/current.csv archived/tuesday.csv && printf 'n,v\n5,5\n' >archived/current.csv)");
  EXPECT_EQ(sync(), 3U);
}

TEST_F(RowsOfRelease070, Check_NamesTheKey_ForUnixTimesInAFileThatWasNeverOverwritten) {
  shell.ok(R"(printf '1772359320,3\n' >>archived/current.csv)");
  EXPECT_CONTAINS(shell.run("holdfast check -c holdfast.toml").err,
                  "rows_are_unique: is missing, so the rows of current.csv");
}

TEST_F(RowsOfRelease070, SameTextUnderOtherSettings_IsNoConflict) {
  const std::string drop = R"(printf 'Time,v\n2026-03-03 10:00,-9\n' >drop/e.csv)";
  shell.ok("rm -r drop/.holdfast && " + drop);
  EXPECT_EQ(sync(), 1U);
  set("drop", "csv = { missing = [\"-9\"] }");
  set("drop", "subject = \"other\"");
  shell.ok(drop);
  EXPECT_EQ(sync(), 1U);
}

}  // namespace
}  // namespace holdfast
