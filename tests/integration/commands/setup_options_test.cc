// The options of `holdfast init` for times, order, topics, silence and ignored subjects, and its closing text.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "tests/integration/shell.h"

namespace holdfast {
namespace {

constexpr const char* kPlugTable = " --to postgres://u:secret@db.example/plant --column at:timestamptz=field:Time";

std::string assumptions_in(const std::string& output) {
  const std::size_t begin = output.find("\nAssumed");
  return begin == std::string::npos ? "" : output.substr(begin + 1);
}

std::string preview_of_time(const Shell& shell, const std::string& directory, const std::string& time) {
  return shell.ok(fmt::format(R"(echo '{{"Time":"{}"}}' | holdfast preview plug -c {})", time, directory));
}

TEST(InitOptions, TimeZone_AppliesToColumns_ButAnOffsetWins) {
  const Shell shell;
  EXPECT_EQ(shell.init(std::string("box --time-zone Europe/Berlin") + kPlugTable).find("UTC"), std::string::npos);
  shell.expect_clean_check();
  const std::string local = preview_of_time(shell, "box", "2027-01-04T13:01:00");
  EXPECT_CONTAINS(local, "at = 2027-01-04 12:01:00Z");
  EXPECT_CONTAINS(local, "reads times without an offset as Europe/Berlin");
  EXPECT_CONTAINS(preview_of_time(shell, "box", "2027-01-04T13:01:00Z"), "13:01:00");
}

TEST(InitOptions, WithoutAZone_InitSaysThatLocalTimesWait_OnlyIfTimesAreRead) {
  const Shell shell;
  EXPECT_CONTAINS(assumptions_in(shell.init(std::string("box") + kPlugTable)), "until their zone is set (--time-zone)");
  EXPECT_CONTAINS(shell.run(R"(echo '{"Time":"2027-01-04T13:01:00"}' | holdfast preview plug -c box)").out,
                  "`time_zone`");
  const std::string output = shell.init("plain --to postgres://u:secret@db.example/plant --column Time:text");
  EXPECT_EQ(output.find("--time-zone"), std::string::npos) << output;
  EXPECT_EQ(preview_of_time(shell, "plain", "13:01").find("UTC"), std::string::npos);
}

TEST(InitOptions, TimeColumn_GivesACsvRowItsOwnTime) {
  const Shell shell;
  shell.init(
      "box --from logs/a.csv --follow --time-column Date,Time --time-format '%d.%m.%Y %H:%M' "
      "--time-zone Europe/Berlin --to postgres://u:secret@db.example/plant");
  shell.expect_clean_check();
  const std::string shown =
      shell.ok(R"(printf 'Date;Time;n\n09.07.2026;00:15;1\n' | holdfast preview files.drop -c box)");
  EXPECT_CONTAINS(shown, "time_zone = \"Europe/Berlin\"");
  EXPECT_CONTAINS(shown, "recorded_at = 2026-07-08");
  EXPECT_CONTAINS(shown, "22:15:00");
}

TEST(InitOptions, OrderAndSilence_AreWrittenForEveryTypeOfSourceAndTarget) {
  const Shell shell;
  int boxes = 0;
  for (const std::string ends : {"--to out", "--from ./drop --to postgres://u@db.example/plant",
                                 "--from mqtt://127.0.0.1:1 --to https://api.example/in",
                                 "--from ./both --listen 127.0.0.1:1 --to mqtts://broker.example"}) {
    const std::string box = fmt::format("box{}", ++boxes);
    const std::string output = shell.init(fmt::format("{} --keep-order --expect-every 10m {}", box, ends));
    EXPECT_EQ(output.find("--keep-order"), std::string::npos) << output;
    EXPECT_EQ(output.find("--expect-every"), std::string::npos) << output;
    const Config config = load_config(shell / box + "/holdfast.toml").config;
    EXPECT_TRUE(config.targets.at(0).keep_order) << ends;
    for (const SourceConfig& source : config.sources) EXPECT_EQ(source.expect_every, std::chrono::minutes(10)) << ends;
  }
}

TEST(InitOptions, Topic_IsUsedByTheTargetAndByThePrintedCommand) {
  const Shell shell;
  shell.ok("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout k -out ca.pem");
  const std::string output =
      shell.init("box --site van --to mqtts://broker.example --tls-ca ca.pem --topic 'fleet/{site}/{topic}'");
  EXPECT_CONTAINS(output, "-t fleet/van/pump/7\n");
  EXPECT_CONTAINS(output, "--cafile " + fs::canonical(shell / "ca.pem").string());
  EXPECT_CONTAINS(shell.ok("echo 1 | holdfast preview pump.7 -c box"), "destination fleet/van/pump/7");
  const std::string other = shell.init("other --to mqtts://broker.example --topic 'a/{2}/b'");
  EXPECT_CONTAINS(other, "--capath");
  EXPECT_CONTAINS(other, "-t 'a/#'");
}

TEST(InitOptions, Ignore_TakesSubjectsAndMqttFilters_AndDeliversTheRest) {
  Shell shell;
  shell.init("box --to out --ignore 'tele.*.STATE,bridge/#'");
  shell.expect_clean_check();
  shell.start();
  for (const char* subject : {"tele.a.STATE", "bridge", "bridge.log.x"})
    EXPECT_CONTAINS(shell.ok(fmt::format("printf 1 | holdfast send {} -c box", subject)), "ignored by a route");
  shell.ok("printf 2 | holdfast send tele.a.SENSOR -c box");
  shell.expect_delivered({"2"});
}

TEST(InitOptions, MqttSubscriber_GetsTheBrokersSettings) {
  const Shell shell;
  EXPECT_CONTAINS(shell.init("box --from mqtt://127.0.0.1:1 --to out"), "\n  upgrade_outgoing_qos true\n");
  EXPECT_EQ(shell.init("plain --to out2").find("upgrade_outgoing_qos"), std::string::npos);
}

TEST(InitOptions, MqttTarget_GetsTheBrokersSettings_AndAnExampleBelowTheDefaultPace) {
  const Shell shell;
  for (const std::string command : {"init box", "gateway init hub"})
    EXPECT_CONTAINS(shell.ok("holdfast " + command + " --to mqtt://127.0.0.1:1"),
                    "\n  autosave_interval 60\n  max_queued_messages 1000000\n");
  EXPECT_CONTAINS(file_text(shell / "box/holdfast.toml"), "#records_per_second = 50 ");
}

TEST(InitOptions, GatewayToABroker_GivesEachSiteItsTopics_UnlessAReplacedTargetHadOthers) {
  const Shell shell;
  const auto config = [&] { return file_text(shell / "hub/gateway.toml"); };
  const std::string own_topics = "\ntopic = \"{site}/{topic}\"";
  shell.ok("holdfast gateway init hub --to mqtt://127.0.0.1:1");
  EXPECT_CONTAINS(config(), own_topics);
  shell.ok("holdfast add -c hub --replace cloud --to mqtt://127.0.0.1:2");
  EXPECT_CONTAINS(config(), own_topics);
  shell.ok("sed -i /^topic/d hub/gateway.toml && holdfast add -c hub --replace cloud --to mqtt://127.0.0.1:3");
  EXPECT_EQ(config().find(own_topics), std::string::npos);
  shell.ok("holdfast add -c hub --to mqtt://127.0.0.1:4");
  EXPECT_CONTAINS(config(), own_topics);
}

TEST(InitOptions, GatewayToThingsBoard_NamesEachValuesSite_UnlessAReplacedTargetDidNot) {
  const Shell shell;
  const auto config = [&] { return file_text(shell / "hub/gateway.toml"); };
  const std::string to = " --preset thingsboard --to mqtt://TOKEN@127.0.0.1:";
  shell.ok("holdfast gateway init hub" + to + "1");
  EXPECT_CONTAINS(config(), "site_prefix = true");
  shell.ok("holdfast add -c hub --replace cloud" + to + "2");
  EXPECT_CONTAINS(config(), "site_prefix = true");
  shell.ok("sed -i 's/, site_prefix = true//' hub/gateway.toml && holdfast add -c hub --replace cloud" + to + "3");
  EXPECT_CONTAINS(config(), R"(wrap = "values", plain_subject = )");
}

TEST(InitOptions, Assumptions_EndTheOutput_InLinesThatNameOptions) {
  const Shell shell;
  const std::string text = assumptions_in(shell.init("box --from ./drop --split csv --to https://api.example/in"));
  std::istringstream lines(text.substr(text.find('\n') + 1));
  const std::string help = shell.ok("holdfast init --help");
  int count = 0;
  for (std::string line; std::getline(lines, line); ++count) {
    const std::size_t option = line.find("(--");
    ASSERT_NE(option, std::string::npos) << line;
    EXPECT_CONTAINS(help, line.substr(option + 1, line.find_first_of(" )", option) - option - 1));
  }
  EXPECT_GE(count, 1) << text;
  EXPECT_EQ(assumptions_in(shell.init("plain --to out")), "");
  for (const char* heading : {"\nSource:\n", "\nTarget:\n", "\nMonitoring:\n"}) EXPECT_CONTAINS(help, heading);
}

TEST(InitOptions, OptionThatCannotApply_IsNamed_AndLeavesNothing) {
  const Shell shell;
  for (const auto& [options, complaint] : Replacements{
           {"init box --to out --time-zone UTC", "--time-zone applies to"},
           {std::string("init box --time-zone Mars/Gale") + kPlugTable, "--time-zone cannot be used"},
           {"init box --to out --from ./in --split csv --time-column t --time-zone Gale", "--time-zone cannot be used"},
           {"init box --to out --time-column t", "--time-column names"},
           {"init box --to out --from ./in --split csv --time-format %Y", "needs --time-column"},
           {"init box --to out --topic a", "--topic names"},
           {"init box --to mqtts://broker.example --topic 'a/#'", "--topic cannot be used"},
           {"init box --to out --expect-every often", "--expect-every cannot be used"},
           {"init box --to out --ignore 'a..b'", "--ignore must be"},
           {"init box --to out --ignore 'a/*'", "--ignore must be"},
           {"gateway init hub --to out --keep-order", "--keep-order cannot be used"},
           {"gateway init hub --to out --ignore a", "--spool"},
       }) {
    const ProgramAnswer answer = shell.run("holdfast " + options);
    EXPECT_EQ(answer.code, 2) << options;
    EXPECT_CONTAINS(answer.err, complaint);
    EXPECT_TRUE(fs::is_empty(shell.home())) << options;
  }
}

TEST(InitOptions, FollowedFileBesideTheInstallation_IsTheOnlyOneRead) {
  for (const std::string box : {"box", "."}) {
    const Shell shell;
    shell.ok(
        R"(mkdir copy && printf 'n,v\n1,0\n' > level.csv && printf 'n,v\n8,0\n' | tee other.csv > copy/level.csv)");
    shell.init(box + " --from level.csv --follow --to out");
    shell.expect_clean_check(box);
    shell.ok("holdfast sync -c " + box);
    shell.ok(R"(echo 2,0 >> level.csv && mv level.csv level.csv.1 && printf 'n,v\n3,0\n' > level.csv)");
    shell.ok("holdfast sync -c " + box);
    EXPECT_EQ(files_below(shell / "out"), (Texts{R"({"n":1,"v":0})", R"({"n":2,"v":0})", R"({"n":3,"v":0})"}));
  }
}

TEST(InitOptions, FollowedFileElsewhere_IsFoundAfterARotationIntoASubdirectory_ButANamesakeIsNotRead) {
  const Shell shell;
  shell.ok(
      R"(mkdir -p logs/old logs/b && printf 'n,v\n1,0\n' > logs/level.csv && printf 'm,v\n8,0\n' > logs/b/level.csv)");
  shell.init("box --from logs/level.csv --follow --to out");
  shell.ok("holdfast sync -c box");
  shell.ok(R"(cd logs && echo 2,0 >> level.csv && mv level.csv old/level.csv.1 && printf 'n,v\n3,0\n' > level.csv)");
  shell.ok("holdfast sync -c box");
  EXPECT_EQ(files_below(shell / "out"), (Texts{R"({"n":1,"v":0})", R"({"n":2,"v":0})", R"({"n":3,"v":0})"}));
}

TEST(InitOptions, Loggers_DecidesWhetherAnEqualFileIsACopy) {
  const std::string row = R"({"Time":"2026-03-02 10:00:00","Rain":0})";
  for (const std::string loggers : {"one", "several"}) {
    const Shell shell;
    shell.ok(R"(mkdir -p logs/a logs/b && printf 'Time,Rain\n2026-03-02 10:00:00,0\n' > logs/a/rain.csv)");
    shell.init("box --from ./logs --follow --to out --loggers " + loggers);
    shell.expect_clean_check();
    shell.ok("touch -d '1 hour ago' logs/a/rain.csv && holdfast sync -c box && cp logs/a/rain.csv logs/b");
    shell.ok("rm logs/a/rain.csv");
    // With several, the first may have lost rows, because it was removed during a stop.
    const ProgramAnswer answer = shell.run("holdfast sync -c box");
    EXPECT_EQ((answer.out + answer.err).find("`loggers = "), std::string::npos);
    EXPECT_EQ(files_below(shell / "out"), (loggers == "one" ? Texts{row} : Texts{row, row}));
  }
  const Shell shell;
  EXPECT_CONTAINS(shell.run("holdfast init box --to out --loggers one").err, "add --from DIRECTORY");
  EXPECT_CONTAINS(shell.run("holdfast init box --from ./a --follow --to out --loggers 2").err, "one or several");
}

TEST(InitOptions, SourceBesideTheInstallation_IsRefusedIfItCouldReadOrDeleteOtherFiles) {
  const Shell shell;
  shell.init(". --from level.csv --follow --to out");
  for (const char* edit : {"/^follow/d", "/^subdirectories/d", "/^include/d", "s,./level.csv,*.csv,",
                           "s,./level.csv,spool.key,", R"(/^type = "dir/{n;s,"$,/state/spool",})"}) {
    const ProgramAnswer answer =
        shell.run(fmt::format("sed '{}' holdfast.toml > edited.toml && holdfast check -c edited.toml", edit));
    EXPECT_EQ(answer.code, 2) << edit;
    EXPECT_CONTAINS(answer.err, "source.directory");
  }
}

}  // namespace
}  // namespace holdfast
