// Export, filters, confirmation, progress, help and completion, as an operator uses them: in scripts and on a terminal.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "crypto/text.h"
#include "tests/integration/commands/pseudo_terminal.h"
#include "tests/integration/scene.h"
#include "tests/support/pattern.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using Words = std::vector<std::string>;

testing::AssertionResult has(const std::string& text, const std::string& part) {
  if (text.find(part) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "no \"" << part << "\" in:\n" << text;
}

ProgramAnswer run_holdfast(Words words) {
  words.insert(words.begin(), holdfast_binary());
  return run_program(words);
}

Json::List json_lines(const std::string& text) {
  Json::List values;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) values.push_back(parse_json(line).value_or(Json()));
  return values;
}

std::string payload_of(const Json& record) {
  if (!record["payload_text"].is_null()) return record["payload_text"].text();
  return std::string(as_text(from_base64(record["payload_base64"].text()).value_or(Bytes())));
}

// A running service whose target is paused, with four queued records and one in quarantine.
class Backlog : public testing::Test {
 protected:
  void SetUp() override {
    JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>", "odd.>"});
    box.start();
    ASSERT_EQ(box.command({"target", "hold", "disk"}).code, 0);
    for (int byte = 0; byte < 256; ++byte) payloads[1].push_back(static_cast<char>(byte));
    JetStreamClient publisher(edge.url());
    for (std::size_t at = 0; at < payloads.size(); ++at)
      publisher.publish("telemetry." + std::to_string(at), payloads[at]);
    publisher.publish("odd.one", "unrouted");
    ASSERT_TRUE(eventually([&] { return queued() == 4 && quarantine_reasons(box).size() == 1; }, kPatience));
  }

  std::uint64_t queued() { return box.status()["backlog"]["records"].count(); }
  std::string id_of(std::size_t at) { return box.ask("spool list")["records"].list().at(at)["id"].text(); }

  Words line(Words words) const {
    words.insert(words.begin(), {holdfast_binary(), "-c", box.config_file()});
    return words;
  }

  // `script` runs with the command as "$@".
  Words in_shell(const std::string& script, const Words& words) const {
    Words all = line(words);
    all.insert(all.begin(), {"sh", "-c", script, "sh"});
    return all;
  }

  Words payloads = {"21.5 \xc2\x9b", "", "", std::string(100'000, 'x')};
  TemporaryDirectory out;
  NatsServer edge;
  Appliance box{
      holdfast_binary(),
      {nats_source(edge.url(), kEdgeStream) + file_target("disk", out.path()) + route({"telemetry.>"}, {"disk"})}};
};

TEST_F(Backlog, ExportAndRawShow_GiveExactPayloads_WithAndWithoutTheService) {
  const Words ids = {id_of(0), id_of(1), id_of(2), id_of(3)};
  for (const bool running : {true, false}) {
    SCOPED_TRACE(running ? "running" : "stopped");
    const std::string file = out / (running ? "running.ndjson" : "stopped.ndjson");
    const ProgramAnswer exported = box.command({"spool", "export", "-o", file});
    ASSERT_EQ(exported.code, 0) << exported.err;
    EXPECT_TRUE(has(exported.err, "4 records exported"));
    EXPECT_EQ(std::filesystem::status(file).permissions(), std::filesystem::perms{0600});
    const std::string text = file_text(file);
    EXPECT_FALSE(has(text, "\xc2\x9b"));
    const Json::List records = json_lines(text);
    ASSERT_EQ(records.size(), payloads.size());
    for (std::size_t at = 0; at < payloads.size(); ++at) {
      EXPECT_EQ(records[at]["subject"].text(), "telemetry." + std::to_string(at));
      EXPECT_TRUE(payload_of(records[at]) == payloads[at]) << at;
      EXPECT_TRUE(box.command({"spool", "show", ids[at], "--raw"}).out == payloads[at]) << at;
    }
    EXPECT_EQ(box.command({"spool", "export", "all", "-o", file}).code, 1) << "an export is never overwritten";
    EXPECT_TRUE(file_text(file) == text);
    EXPECT_EQ(json_lines(box.command({"spool", "export", "subject=*.1"}).out).size(), 1u);
    EXPECT_EQ(box.command({"spool", "export", "id=ffffffffffff"}).code, 1);

    const ProgramAnswer listed = box.command({"spool", "list", "subject=*.1"});
    EXPECT_TRUE(has(listed.out, ids[1]));
    EXPECT_FALSE(has(listed.out, ids[0]));
    EXPECT_TRUE(has(box.command({"spool", "list"}).out, "subject: telemetry.3\n"));
    EXPECT_TRUE(has(box.command({"quarantine", "list"}).out, "subject: odd.one\n"));
    for (const char* place : {"spool", "quarantine"}) {
      const std::string polled = box.command({place, "list", "--json"}).out;
      EXPECT_TRUE(has(polled, "\"sequence\"")) << polled;
      EXPECT_FALSE(has(polled, "\"subject\"")) << "--json decrypts nothing";
    }
    const Json aside = json_lines(box.command({"quarantine", "export", "reason=no_route"}).out).at(0);
    EXPECT_EQ(box.command({"quarantine", "show", "--raw", aside["id"].text()}).out, "unrouted");
    const Json target =
        parse_json(box.command({"target", "list", "--json"}).out).value_or(Json())["targets"].list().at(0);
    EXPECT_EQ(target["type"].text(), "file");
    EXPECT_TRUE(has(box.command({"target", "list"}).out, running ? "paused                    4" : "stopped"));
    if (running) {
      ASSERT_EQ(box.terminate(), 0);
    }
  }
  const ProgramAnswer full = run_program(in_shell("\"$@\" >/dev/full", {"spool", "export"}));
  EXPECT_EQ(full.code, 1);
  EXPECT_TRUE(has(full.err, "No space left"));
  EXPECT_FALSE(has(run_program(in_shell("\"$@\" | head -c 1", {"spool", "export"})).err, "cannot"));
}

TEST_F(Backlog, Export_ContinuesAcrossPages) {
  JetStreamClient(edge.url()).publish_many(kSubject, 1, 1100, 20);
  ASSERT_TRUE(taken(box, 1105));
  const Json::List records = json_lines(box.command({"spool", "export", "subject=telemetry.a"}).out);
  ASSERT_EQ(records.size(), 1100u);
  for (std::size_t at = 0; at < records.size(); ++at) ASSERT_EQ(records[at]["stream_sequence"].count(), at + 6);
}

TEST_F(Backlog, Deleting_AsksOnlyOnATerminal) {
  for (const char* reply : {"\n", "no\n", "\x04"}) {
    PseudoTerminal terminal(line({"spool", "discard", "all", "--reason", "test"}));
    ASSERT_TRUE(terminal.shows("Permanently delete 4 records from the queue? [y/N] ")) << terminal.output();
    terminal.type(reply);
    EXPECT_EQ(terminal.end(), 1);
  }
  EXPECT_EQ(PseudoTerminal(line({"spool", "discard", "all", "--reason", "test", "--dry-run"})).end(), 0);
  EXPECT_EQ(queued(), 4u);
  EXPECT_EQ(PseudoTerminal(line({"spool", "discard", id_of(0), "--reason", "test", "--yes"})).end(), 0);
  EXPECT_EQ(box.command({"spool", "discard", id_of(0), "--reason", "test"}).code, 0);

  PseudoTerminal terminal(line({"spool", "discard", "all", "--reason", "test"}));
  ASSERT_TRUE(terminal.shows("delete 2 records")) << terminal.output();
  JetStreamClient(edge.url()).publish(kSubject, "arrives while the question is open");
  ASSERT_TRUE(taken(box, 6));
  terminal.type("Y\n");
  EXPECT_EQ(terminal.end(), 0);
  EXPECT_TRUE(terminal.shows("2 records discarded"));
  EXPECT_EQ(queued(), 1u);

  PseudoTerminal quiet(in_shell("\"$@\" 2>/dev/null", {"quarantine", "drop", "all"}));
  ASSERT_TRUE(quiet.shows("1 record from the quarantine?")) << quiet.output();
  quiet.type("yes\n");
  EXPECT_EQ(quiet.end(), 0);
  EXPECT_TRUE(quarantine_reasons(box).empty());
}

TEST_F(Backlog, ProgressBarsAndBinaryData_DependOnATerminal) {
  const std::vector<std::pair<Words, std::string>> commands = {
      {{"spool", "verify"}, "Verifying [####################] 100%  4 of 4"},
      {{"spool", "export", "-o", "/dev/null"}, "Exporting [####################] 100%  4 of 4"},
      {{"audit"}, "Auditing ["},
      {{"spool", "discard", "subject=none", "--reason", "test", "--yes"}, "Deleting ["},
      {{"quarantine", "requeue", "reason=conflict"}, "Requeuing ["}};
  for (const auto& [words, bar] : commands) {
    PseudoTerminal terminal(line(words));
    EXPECT_EQ(terminal.end(), 0) << terminal.output();
    ASSERT_TRUE(has(terminal.output(), bar));
    EXPECT_TRUE(terminal.shows(bar) && terminal.shows("\r\x1b[K")) << "the bar is erased";
    const ProgramAnswer piped = box.command(words);
    EXPECT_EQ((piped.out + piped.err).find_first_of("\r\x1b["), std::string::npos) << piped.err;
  }
  EXPECT_TRUE(has(box.command({"spool", "verify"}).err, "4 records verified"));
  PseudoTerminal raw(line({"spool", "show", "--raw", id_of(1)}));
  EXPECT_EQ(raw.end(), 2);
  EXPECT_TRUE(has(raw.output(), "redirect"));
  EXPECT_TRUE(has(box.command({"spool", "show", id_of(0)}).out, "21.5 \\u009b\n"));
}

TEST_F(Backlog, StatusWatch_FollowsTheServiceThroughARestart) {
  PseudoTerminal screen(line({"status", "--watch", "--interval", "100ms"}));
  PseudoTerminal lines(in_shell("\"$@\" | head -n 2", {"status", "--watch", "--json", "--interval", "100ms"}));
  ASSERT_EQ(lines.end(), 0);
  ASSERT_EQ(json_lines(lines.output()).size(), 2u) << lines.output();
  EXPECT_EQ(json_lines(lines.output())[1]["backlog"]["records"].count(), 4u);
  EXPECT_TRUE(screen.shows("\x1b[Hholdfast at test") && screen.shows("backlog     4 records")) << screen.output();
  ASSERT_EQ(box.terminate(), 0);
  EXPECT_TRUE(screen.shows("the service is not running"));
  box.start();
  EXPECT_TRUE(screen.shows("backlog     empty"));
  EXPECT_EQ(box.status()["life"].count(), 2u) << "watching must not open the spool";
  screen.type("\x03");
  EXPECT_EQ(screen.end(), 0);
  EXPECT_EQ(box.command({"status", "--watch", "--interval", "0s"}).code, 2);
}

TEST_F(Backlog, StatusWatch_EndsOnQ_AndRestoresTheTerminal) {
  for (const char* keys : {"xq", "\x03"}) {
    PseudoTerminal screen(in_shell("trap : INT; before=$(stty -g); \"$@\" && test \"$(stty -g)\" = \"$before\"",
                                   {"status", "--watch", "--interval", "1h"}));
    ASSERT_TRUE(screen.shows("Press q")) << screen.output();
    screen.type(keys);
    EXPECT_EQ(screen.end(), 0) << screen.output();
  }
}

TEST_F(Backlog, MistakeInTheConfiguration_StopsCommandsOnlyWithoutTheService) {
  const std::string good = file_text(box.config_file());
  for (const char* mistake : {"colour = \"red\"\n", "site = truck-07\n", "[appliance\n"}) {
    std::ofstream(box.config_file()) << mistake << good;
    const ProgramAnswer status = box.command({"status"});
    EXPECT_EQ(status.code, 1) << "the target is paused";
    EXPECT_TRUE(has(status.out, "backlog     4 records"));
    EXPECT_TRUE(has(status.err, box.config_file() + ":1"));
    EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  }
  std::ofstream(box.config_file()) << good << "\nlog_level = \"debug\"\n";
  EXPECT_EQ(box.command({"status"}).code, 1) << "a key appended to [control]";
  ASSERT_EQ(box.terminate(), 0);
  EXPECT_EQ(box.command({"status"}).code, 2);
}

TEST_F(Backlog, UnsetVariable_IsReportedWhenACommandOpensTheSpoolItself) {
  const std::string target = file_target("shelf", "/media/${HOLDFAST_TEST_UNSET}", "required = false");
  std::ofstream(box.config_file(), std::ios::app) << '\n' << target;
  EXPECT_FALSE(has(box.command({"spool", "list"}).err, "is not set"));
  ASSERT_EQ(box.terminate(), 0);
  EXPECT_TRUE(has(box.command({"spool", "list"}).err, "HOLDFAST_TEST_UNSET is not set"));
}

TEST(CommandLine, Configuration_IsNamedByOptionArgumentOrEnvironment) {
  const Appliance box(holdfast_binary(),
                      {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("hub", "nats://127.0.0.1:2")});
  const std::string file = box.config_file();
  EXPECT_EQ(run_holdfast({"check", file}).code, 0);
  EXPECT_EQ(run_holdfast({"check", "-c", file}).code, 0);
  EXPECT_EQ(run_program({"env", "HOLDFAST_CONFIG=" + file, holdfast_binary(), "check"}).code, 0);
  EXPECT_EQ(run_program({"env", "HOLDFAST_CONFIG=" + file + ".none", holdfast_binary(), "check", "-c", file}).code, 0);
  const ProgramAnswer status = box.command({"status"});
  EXPECT_EQ(status.code, 75);
  const std::string source =
      "Not in the spool yet: source edge cannot be reached: cannot connect to nats://127.0.0.1:1: connection refused "
      "or host unreachable; check the URL and that the server is running.\n";
  EXPECT_EQ(status.err, source + "holdfast: there is no spool at " + box.spool() +
                            " yet; start the service, or mount the disk that has it\n");
  EXPECT_TRUE(has(box.command({"target", "list"}).out, "hub   nats"));
}

TEST(CommandLine, Configuration_IsFoundInANamedOrTheCurrentDirectory) {
  const Appliance box(holdfast_binary(),
                      {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("hub", "nats://127.0.0.1:2")});
  EXPECT_TRUE(has(run_holdfast({"check", box.directory()}).out, box.config_file() + ": valid"));
  EXPECT_TRUE(has(run_holdfast({"target", "-c", box.directory(), "list"}).out, "hub   nats"));
  std::ofstream(box.directory() + "/gateway.toml") << "[gateway\n";
  EXPECT_EQ(run_holdfast({"check", "-c", box.directory()}).code, 0);
  EXPECT_TRUE(has(run_holdfast({"fleet", "-c", box.directory()}).err, "/gateway.toml:1"));

  const auto inside = [&](Words words) {
    words.insert(words.begin(), {"env", "-C", box.directory(), "HOLDFAST_CONFIG=", holdfast_binary()});
    return run_program(words);
  };
  EXPECT_EQ(inside({"version"}).err, "");
  EXPECT_EQ(inside({"check", "-c", ""}).code, 2);
  if (std::filesystem::exists("/etc/holdfast/holdfast.toml")) GTEST_SKIP() << "this host has a configuration";
  const ProgramAnswer checked = inside({"check"});
  EXPECT_EQ(checked.code, 0);
  EXPECT_TRUE(has(checked.err, "using ./holdfast.toml"));
  EXPECT_EQ(inside({"check", "-c", "/etc/holdfast/holdfast.toml"}).code, 2);
}

TEST(CommandLine, HelpAndVersion_AreCommands) {
  const ProgramAnswer help = run_holdfast({"help", "spool", "export"});
  EXPECT_EQ(help.code, 0);
  EXPECT_TRUE(has(help.out, "Usage: holdfast spool export"));
  EXPECT_EQ(help.out, run_holdfast({"spool", "export", "--help"}).out);
  EXPECT_TRUE(run_holdfast({"version"}).out.starts_with("holdfast "));
  EXPECT_EQ(run_holdfast({"version"}).out, run_holdfast({"--version"}).out);
}

TEST(CommandLine, HelpOption_ListsOnlyTheFirstCommands_AndNamesTheFullList) {
  const std::string first = run_holdfast({"--help"}).out, all = run_holdfast({"help"}).out;
  for (const std::string line : {"\n  status ", "\n  tail ", "\n  init ", "\n  quarantine "})
    EXPECT_TRUE(has(first, line) && has(all, line)) << line;
  for (const std::string line : {"\n  fleet ", "\n  carry ", "\n  keygen ", "\n  completion "})
    EXPECT_TRUE(!has(first, line) && has(all, line)) << line;
  EXPECT_TRUE(has(first, "`holdfast help` for all commands"));
}

TEST(CommandLine, Help_GroupsTheCommands_WithTheDailyOnesFirst) {
  const std::string help = run_holdfast({"help"}).out;
  EXPECT_EQ(help.find(" commands:\n"), help.find(" commands:\n  status "));
  const std::size_t others = help.find("Other commands:\n");
  ASSERT_NE(others, std::string::npos);
  const std::string last_group = help.substr(others, help.find("\n\n", others) - others);
  EXPECT_EQ(std::ranges::count(last_group, '\n'), 3) << "a new command needs a group\n" << last_group;
}

TEST(CommandLine, EveryCommand_HasOneDescriptionInHelpAndCompletion_AndAnExample) {
  std::vector<Words> pending{Words{"help"}};
  std::size_t commands = 0;
  for (; !pending.empty(); ++commands) {
    const Words words = pending.back();
    pending.pop_back();
    const std::string help = run_holdfast(words).out;
    Words typed = words;
    typed.insert(typed.begin(), "__complete");
    typed.emplace_back();
    const std::string offered = run_holdfast(typed).out;
    ASSERT_TRUE(offered.starts_with("words\n"));
    EXPECT_TRUE(has(help, offered == "words\n" ? "Examples:" : "Usage:"));
    std::istringstream lines(offered.substr(offered.find('\n') + 1));
    for (std::string name, description; std::getline(lines, name, '\t') && std::getline(lines, description);) {
      EXPECT_TRUE(has(help, description));
      pending.emplace_back(words).push_back(name);
    }
  }
  EXPECT_GT(commands, 60U);
}

TEST(CommandLine, Version_NamesTheReleaseOfTheChangelogAndTheCommit) {
  const Json fields = parse_json(run_holdfast({"version", "--json"}).out).value_or(Json());
  const std::string version = fields["version"].text();
  const std::string commit = fields["commit"].text();
  EXPECT_EQ(run_holdfast({"version"}).out, "holdfast " + version + " (commit " + commit + ")\n");
  const std::string changelog = file_text(source_dir() + "/CHANGELOG.md");
  EXPECT_EQ(changelog.substr(changelog.find("\n## ") + 4, version.size() + 1), version + ' ');
  const ProgramAnswer found = run_program({"git", "-C", source_dir(), "cat-file", "-t", "HEAD"});
  if (found.code != 0) GTEST_SKIP() << "the source tree is not a git repository";
  const std::string id = commit.substr(0, commit.find("-dirty"));
  EXPECT_EQ(run_program({"git", "-C", source_dir(), "cat-file", "-t", id}).out, "commit\n") << commit;
}

TEST(CommandLine, UnknownWord_GetsASuggestion) {
  const std::vector<std::pair<Words, std::string>> cases = {
      {{"stauts", "--config", "F"}, "unknown command \"stauts\". Did you mean `holdfast status`?"},
      {{"spool", "lsit", "--config", "F"}, "Did you mean `holdfast spool list`?"},
      {{"export"}, "`holdfast spool export` or `holdfast quarantine export`?"},
      {{"help", "quarantin"}, "Did you mean `holdfast quarantine`?"},
      {{"status", "--jsno"}, "unknown option --jsno for `holdfast status`. Did you mean --json?"},
      {{"spool", "discard", "all", "--raeson=x"}, "Did you mean --reason?"},
      {{"audit", "one", "two"}, "unexpected argument \"one\""},
      {{"uplink", "-c", "F"}, "`holdfast uplink` needs one of the subcommands"},
      {{"xyzzy"}, "Run `holdfast --help`"},
      {{"completion", "fish"}, "bash"}};
  for (const auto& [words, text] : cases) {
    const ProgramAnswer answer = run_holdfast(words);
    EXPECT_EQ(answer.code, 2) << text;
    EXPECT_TRUE(has(answer.err, text));
  }
}

TEST(CommandLine, OptionWithoutItsValue_IsNamed) {
  const std::vector<std::pair<Words, std::string>> cases = {
      {{"fleet", "--complete", "-c", "hub"}, "--complete is missing its value (TIME). Run `holdfast fleet --help`"},
      {{"fleet", "-c", "hub", "--complete"}, "--complete is missing its value (TIME)"},
      {{"fleet", "--complete=", "--config=hub"}, "--complete is missing its value (TIME)"},
      {{"fleet", "--site", "--json", "-c", "hub"}, "--site is missing its value (PATTERN)"},
      {{"status", "-c", "--json"}, "--config is missing its value (FILE)"},
      {{"-c", "F", "spool", "discard", "all", "--reason", "--dry-run"}, "--reason is missing its value. Run"},
      {{"spool", "discard", "all", "-yc", "--json"}, "--config is missing its value"},
      {{"spool", "list", "--limit", "--json", "-c", "F"}, "--limit is missing its value. Run"}};
  for (const auto& [words, text] : cases) {
    const ProgramAnswer answer = run_holdfast(words);
    EXPECT_EQ(answer.code, 2) << text;
    EXPECT_TRUE(has(answer.err, text)) << answer.err;
  }
}

TEST(CommandLine, ValueThatBeginsWithAHyphen_IsAccepted) {
  const TemporaryDirectory out;
  Appliance box(holdfast_binary(), {nats_source("nats://127.0.0.1:1", kEdgeStream) + file_target("disk", out.path())});
  box.start();
  for (const Words& reason : std::vector<Words>{{"--reason", "-"},
                                                {"--reason", "-04:00"},
                                                {"--reason", "-cold room"},
                                                {"--reason", "--old--"},
                                                {"--reason", "list"},
                                                {"--reason=--json"},
                                                {"--reason=a="}}) {
    Words words{"spool", "discard", "all", "--dry-run"};
    words.insert(words.end(), reason.begin(), reason.end());
    const ProgramAnswer answer = box.command(words);
    EXPECT_EQ(answer.code, 0) << reason.back() << ": " << answer.err;
  }
}

TEST(CommandLine, Certify_CountsItsSteps) {
  const TemporaryDirectory out;
  const Appliance box(holdfast_binary(),
                      {nats_source("nats://127.0.0.1:1", kEdgeStream) + file_target("disk", out.path())});
  const std::string said = box.command({"certify", "--target", "disk", "--subject", kSubject}).err;
  const std::string step(R"(checking: \w+ \((\d+) of (\d+)\))");
  int steps = 0, total = 0;
  for (const PatternMatch& match : all_matches(said, step)) {
    EXPECT_EQ(std::stoi(match[1]), ++steps) << said;
    total = std::stoi(match[2]);
  }
  EXPECT_GT(steps, 5) << said;
  EXPECT_EQ(steps, total);
}

// Presses Tab in an interactive shell, and then has the shell print the words of the completed line.
void expect_completions(const Words& shell, const std::string& load) {
  const Appliance box(holdfast_binary(),
                      {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("shore", "nats://127.0.0.1:2")});
  std::filesystem::create_symlink(holdfast_binary(), box.directory() + "/holdfast");
  Words argv = {"HOME=" + box.directory(), "INPUTRC=/dev/null", "PS1=ready>"};
  argv.insert(argv.end(), shell.begin(), shell.end());
  PseudoTerminal terminal(argv);
  ASSERT_TRUE(terminal.shows("ready>")) << terminal.output();
  terminal.type("cd; PATH=$HOME:$PATH; " + load + "; echo loaded$?\n");
  ASSERT_TRUE(terminal.shows("loaded0")) << terminal.output();
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"stat\t--wa\t", "status,--watch,"},
      {"spo\texp\tsubj\tx", "spool,export,subject=x,"},
      {"quarantine drop rea\tno_ro\t--dry\t", "quarantine,drop,reason=no_route,--dry-run,"},
      {"check -c holdfast.to\t", "check,-c,holdfast.toml,"},
      {"check --config=holdfast.to\t", "check,--config=holdfast.toml,"},
      {"-c holdfast.toml target hold \t", "-c,holdfast.toml,target,hold,shore,"},
      {"spool list --config=holdfast.toml target=\t", "spool,list,--config=holdfast.toml,target=shore,"},
      {"help tar\tki\t", "help,target,kick,"},
      {"completion z\t", "completion,zsh,"}};
  for (const auto& [keys, words] : cases) {
    ASSERT_TRUE(terminal.shows("ready>")) << terminal.output();
    terminal.type("holdfast " + keys + "\x01printf %s, \x05 end\n");
    ASSERT_TRUE(terminal.shows(",end,")) << terminal.output();
    EXPECT_TRUE(has(terminal.output(), "holdfast," + words + "end,"));
  }
}

TEST(Completion, WorksInBash) {
  expect_completions({"bash", "--norc", "-i"}, "eval \"$(holdfast completion bash)\"");
}

TEST(Completion, WorksInZsh_SourcedOrAutoloaded) {
  if (run_program({"zsh", "-fc", "true"}).code != 0) GTEST_SKIP() << "zsh is not installed";
  const std::string init = "bindkey -e; autoload -U compinit; compinit -u -D";
  expect_completions({"zsh", "-f", "-i"}, init + "; eval \"$(holdfast completion zsh)\"");
  expect_completions({"zsh", "-f", "-i"}, "holdfast completion zsh >_holdfast; fpath=($HOME $fpath); " + init);
}

}  // namespace
}  // namespace holdfast
