// What `init`, `add` and `check` learn from a source's present files and from the operator: times, zones and loggers.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/commands/pseudo_terminal.h"
#include "tests/integration/shell.h"

namespace holdfast {
namespace {

class InitInput : public testing::Test {
 protected:
  void write_file(const std::string& path, const std::string& text) const {
    fs::create_directories(fs::path(shell_ / path).parent_path());
    std::ofstream(shell_ / path) << text;
  }
  std::string config(const std::string& box = "box") const { return file_text(shell_ / box + "/holdfast.toml"); }
  std::string refusal(const std::string& options) const {
    const ProgramAnswer answer = shell_.run("holdfast init refused --to out " + options);
    EXPECT_EQ(answer.code, 2) << options;
    EXPECT_FALSE(fs::exists(shell_ / "refused"));
    return answer.err;
  }
  Lines on_terminal(const std::string& options) const {
    return {"TZ=Asia/Tokyo", "sh", "-c",
            fmt::format("cd {} && exec {} {}", shell_word(shell_.home()), shell_word(holdfast_binary()), options)};
  }

  Shell shell_;
};

TEST_F(InitInput, TimeField_GivesEveryTypeOfSourceItsTime_ForAnyTarget) {
  int boxes = 0;
  for (const char* source :
       {"", "--listen mqtt://127.0.0.1:1", "--from mqtt://127.0.0.1:1", "--from ./in --split lines"}) {
    const std::string box = fmt::format("box{}", ++boxes);
    shell_.init(fmt::format("{} {} --to https://api.example --time-field t --time-zone +01:00", box, source));
    EXPECT_CONTAINS(shell_.ok(R"(printf '{"t":"2027-01-04T13:01:00"}' | holdfast preview a --json -c )" + box),
                    "2027-01-04T12:01:00");
    EXPECT_EQ(config(box).find("waited_time"), std::string::npos);
  }
}

TEST_F(InitInput, TimeFormat_AlsoGoesToTheColumnOfThatField) {
  shell_.init(
      "box --to postgres://u@db.example/plant --time-field t --time-format '%d.%m.%Y %H:%M' --time-zone +01:00 "
      "--column t:timestamptz --column due:date");
  const std::string shown =
      shell_.ok(R"(printf '{"t":"4.1.2027 13:01","due":"2027-02-01"}' | holdfast preview a -c box)");
  EXPECT_CONTAINS(shown, "recorded_at = 2027-01-04");
  EXPECT_CONTAINS(shown, " t = 2027-01-04 12:01:00");
  EXPECT_CONTAINS(shown, "due = 2027-02-01");
}

TEST_F(InitInput, WithoutATerminal_AZoneIsDemandedOnlyIfItIsKnownToBeNeeded) {
  write_file("local/a.csv", "Time,n\n2026-03-01 10:00:00,1.5\n");
  write_file("lines/a.log", "{\"t\":\"2026-03-01T10:00:00\"}\n");
  write_file("offset/a.csv", "Time,n\n2026-03-01T10:00:00+01:00,1.5\n");
  EXPECT_CONTAINS(refusal("--from ./local --split csv --time-column Time"), "--time-zone is needed");
  EXPECT_CONTAINS(refusal("--from ./lines --split lines --time-field t"), "the times in a.log have no offset");
  EXPECT_CONTAINS(refusal("--time-field t --time-format '%F %T'"), "--time-zone is needed");
  EXPECT_EQ(shell_.init("a --to out --from ./offset --split csv --time-column Time").find("zone"), std::string::npos);
  EXPECT_EQ(shell_.init("b --to out --time-field t --time-format '%F %T%z'").find("zone"), std::string::npos);
  EXPECT_CONTAINS(shell_.init("c --to out --from later/a.csv --follow --time-column Time"), "(--time-zone)");
}

TEST_F(InitInput, TimeOptionsThatFitNoRow_AreRefused) {
  write_file("in/a.csv", "Time,n\n25/03/2026 10:00,1.5\n");
  write_file("lines/a.log", "started\n{\"t\":1790000000}\n");
  const std::string rows = "--from ./in --split csv --time-zone UTC --time-column ";
  EXPECT_CONTAINS(refusal(rows + "Time --time-format '%m/%d/%Y %H:%M'"), "a.csv: no row has a valid time");
  EXPECT_CONTAINS(refusal(rows + "Stamp"), "fit no row");
  EXPECT_CONTAINS(refusal("--from ./lines --split lines --time-field time"), "fit no row");
  write_file("in/other.csv", "Name,n\npump,1.5\n");
  shell_.init("box --to out " + rows + "Time --time-format '%d/%m/%Y %H:%M'");
}

TEST_F(InitInput, TimeColumnWithAComma_IsOneName_IfTheHeaderHasIt) {
  write_file("hobo/a.csv", "\"Date Time, GMT-04:00\",n\n2026-03-01 10:00:00,1.5\n");
  write_file("two/a.csv", "Date,Time,n\n2026-03-01,10:00:00,1.5\n");
  const std::string options = " --to out --split csv --time-zone=-04:00 --time-column ";
  for (const char* from : {"hobo", "later"}) {
    shell_.init(fmt::format("box-{0} --from ./{0}{1}'Date Time, GMT-04:00'", from, options));
    EXPECT_CONTAINS(config(fmt::format("box-{}", from)), R"(time = ["Date Time, GMT-04:00"])");
  }
  shell_.init("box --from ./two" + options + "'Date, Time'");
  EXPECT_CONTAINS(config(), R"(time = ["Date", "Time"])");
}

TEST_F(InitInput, LocalTimesWithoutAZone_FailTheCheck_ButTheServiceKeepsThemUntilItIsSet) {
  shell_.init("box --from logs/a.csv --follow --time-column Time --to out");
  shell_.expect_clean_check();
  write_file("logs/a.csv", "Time,n\n2026-03-01 10:00:00,1\n");
  const ProgramAnswer checked = shell_.run("holdfast check -c box");
  EXPECT_EQ(checked.code, 2);
  EXPECT_CONTAINS(checked.err, "source.csv.time_zone: is missing, and the times in a.csv have no offset");
  shell_.start();
  EXPECT_TRUE(
      eventually([&] { return shell_.run("holdfast status -c box").out.find("time_zone") != std::string::npos; }));
  shell_.ok("holdfast reload -c box");
  EXPECT_EQ(files_below(shell_ / "out"), Texts());
  shell_.ok(R"(sed -i 's/^csv = {/& time_zone = "UTC",/' box/holdfast.toml && holdfast reload -c box)");
  shell_.expect_clean_check();
  shell_.expect_delivered({R"({"Time":"2026-03-01 10:00:00","n":1})"});
}

TEST_F(InitInput, Terminal_IsAskedForTheZone_AndAboutTheLoggers) {
  for (const char* name : {"well1_2026-03-01_1000.csv", "well1_2026-03-02_1015.csv"})
    write_file(std::string("in/") + name, "Time,n\n2026-03-01 10:00:00,1.5\n");
  PseudoTerminal terminal(on_terminal("init box --from ./in --split csv --time-column Time --to out"));
  ASSERT_TRUE(terminal.shows("[Asia/Tokyo]: ")) << terminal.output();
  terminal.type("Mars\n");
  ASSERT_TRUE(terminal.shows("is not a known time zone")) << terminal.output();
  terminal.type("\n");
  ASSERT_TRUE(terminal.shows("Does one logger write all files? [y/N] ")) << terminal.output();
  terminal.type("y\n");
  ASSERT_EQ(terminal.end(), 0) << terminal.output();
  EXPECT_CONTAINS(config(), R"(time_zone = "Asia/Tokyo")");
  EXPECT_CONTAINS(config(), "\nloggers = \"one\"");
}

TEST_F(InitInput, AnyDirectoryOfRows_CausesTheQuestionForItsLoggers_WhoseDefaultIsSeveral) {
  for (const char* name : {"full/ex1.csv", "full/ex2.csv"}) write_file(name, "a,n\n1,2\n");
  for (const std::string from : {"full", "empty"}) {
    PseudoTerminal terminal(on_terminal(fmt::format("init box-{0} --from ./{0} --split csv --to out", from)));
    ASSERT_TRUE(terminal.shows("Does one logger write all files? [y/N] ")) << terminal.output();
    terminal.type("\n");
    ASSERT_EQ(terminal.end(), 0) << terminal.output();
    EXPECT_CONTAINS(config("box-" + from), "\nloggers = \"several\"");
  }
}

TEST_F(InitInput, Table_NamesEachRowsFile_UnlessThereIsOneLogger) {
  int boxes = 0;
  const auto names_file = [&](const std::string& options) {
    const std::string box = fmt::format("box{}", ++boxes);
    shell_.init(fmt::format("{} {} --to postgres://u@db.example/plant", box, options));
    return config(box).find(R"(, file = "file")") != std::string::npos;
  };
  EXPECT_TRUE(names_file("--from ./in --split csv"));
  EXPECT_TRUE(names_file("--from ./in --follow --loggers several"));
  EXPECT_FALSE(names_file("--from ./in --split csv --loggers one"));
  EXPECT_FALSE(names_file("--from in/a.csv --follow"));
  EXPECT_FALSE(names_file("--from ./in --split csv --column logger=file"));
  EXPECT_FALSE(names_file(""));
  shell_.ok("holdfast gateway init hub --to postgres://u@db.example/plant --column file");
  EXPECT_CONTAINS(file_text(shell_ / "hub/gateway.toml"), R"(query = "query", holdfast_file = "file")");
}

}  // namespace
}  // namespace holdfast
