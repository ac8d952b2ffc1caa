// `holdfast add`, for a device and for a gateway. tests/packaging/check_add.sh has the installed service.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "appliance/base/json.h"
#include "appliance/service/config/config_file.h"
#include "tests/integration/shell.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

constexpr const char* kDatabaseUrl = "postgres://u:secret@db.example/plant";

class AddCommand : public testing::Test {
 protected:
  std::string config() const { return file_text(shell_ / "box/holdfast.toml"); }
  void edit(const std::string& text) const { std::ofstream(shell_ / "box/holdfast.toml", std::ios::binary) << text; }
  // Without the state and the delivered files, which a running service changes.
  std::string snapshot() const {
    return shell_.ok(
        "ls -A; find . -name state -prune -o \\( -path './box/*' -o -path './hub/*' \\) "
        "-printf '%p %m\\n' -type f -exec cksum {} + | sort");
  }

  // Also checks that a dry run predicts the result, and that a repeat changes nothing.
  std::string add(const std::string& options, const std::string& file = "box/holdfast.toml") const {
    const std::string command = fmt::format("holdfast add -c {} {}", file, options);
    const std::string before = snapshot();
    const std::string difference = shell_.ok(command + " --dry-run");
    EXPECT_EQ(snapshot(), before);
    std::ofstream(scratch_ / "difference", std::ios::binary) << difference;
    shell_.ok(fmt::format("patch -s --binary -o {} {} {}", scratch_ / "predicted", file, scratch_ / "difference"));
    std::string output = shell_.ok(command);
    EXPECT_EQ(file_text(shell_ / file), file_text(scratch_ / "predicted"));
    const std::string after = snapshot();
    EXPECT_CONTAINS(shell_.ok(command), "has these settings already");
    EXPECT_EQ(snapshot(), after);
    shell_.ok("holdfast check -c " + file);
    return output;
  }

  ProgramAnswer refused(const std::string& options, int code) const {
    const std::string before = snapshot();
    ProgramAnswer answer = shell_.run("holdfast add -c box " + options);
    EXPECT_EQ(answer.code, code) << options << '\n' << answer.out << answer.err;
    EXPECT_EQ(snapshot(), before) << options;
    return answer;
  }

  // Where a message would go, such as "db/levels out".
  std::string destinations(const std::string& arguments, const std::string& payload = "{\"n\":1}\n") const {
    const ProgramAnswer answer =
        shell_.run(fmt::format("printf %s {} | holdfast preview -c box --json {}", shell_word(payload), arguments));
    const Json report = parse_json(answer.out).value_or(Json());
    if (report["messages"].list().empty()) return answer.err;
    std::string text;
    for (const Json& target : report["messages"].list().front()["targets"].list()) {
      text.append(text.empty() ? "" : " ").append(target["name"].text());
      if (!target["table"].is_null()) text.append("/").append(target["table"].text());
    }
    return text;
  }

  void send(const std::string& payload, const std::string& options = "") const {
    shell_.ok(fmt::format("printf {} | holdfast send pump.7 -c box {}", payload, options));
  }
  void start_hub() {
    shell_.start("holdfast gateway -c hub/gateway.toml");
    EXPECT_TRUE(eventually([&] { return shell_.run("holdfast reload -c hub").code == 0; }, kLimit, kPause));
  }
  void expect_files(const std::string& directory, const Texts& payloads) const {
    eventually([&] { return files_below(shell_ / directory) == payloads; }, kLimit, kPause);
    EXPECT_EQ(files_below(shell_ / directory), payloads) << directory;
  }

  Shell shell_;
  const TemporaryDirectory scratch_;
};

TEST_F(AddCommand, TargetAndSources_TakeEffectInTheRunningService) {
  shell_.init("box --to out");
  shell_.start();
  send("1");
  expect_files("out", {"1"});
  EXPECT_CONTAINS(add("--to copy"), "Reloaded the service");
  add("--name second --listen " + free_address());
  add("--name private --to own --listen " + free_address());
  send("2", "--source devices");
  send("3", "--source second");
  send("4", "--source private");
  expect_files("own", {"4"});
  expect_files("copy", {"2", "3"});
  expect_files("out", {"1", "2", "3"});
}

TEST_F(AddCommand, Target_JoinsEveryRouteThatDelivers) {
  shell_.init("box --to out");
  edit(config() +
       "[[route]]\nsubjects = ['noise']\nignore = true\n"
       "[[route]]\nsubjects = 'a'\ntargets = 'out'  # one\npriority = 'high'\n"
       "[[ route ]]\nsubjects = ['>']\n\"targets\" = [\n  \"out\",  # ]\n]");
  add("--to copy --name copy");
  EXPECT_EQ(destinations("a"), "out copy");
  EXPECT_EQ(destinations("b"), "out copy");
  EXPECT_EQ(destinations("noise"), "");
  EXPECT_CONTAINS(config(), "targets = ['out', \"copy\"]  # one\n");
  EXPECT_CONTAINS(config(), "  \"out\", \"copy\",  # ]\n]");
}

TEST_F(AddCommand, CommentsLineEndsInlineTablesAndMode_Survive) {
  shell_.init(std::string("box --column n:int --to ") + kDatabaseUrl);
  const std::string original = "\xef\xbb\xbf" + replaced(config(), {{"\n", "\r\n"}}) + "# caf\xc3\xa9 [[target]] '";
  edit(original);
  shell_.ok("chmod 604 box/holdfast.toml && mv box/holdfast.toml real.toml && ln -s ../real.toml box/holdfast.toml");
  shell_.ok("holdfast add -c box --to out && holdfast add -c box --from ./logs --follow --table levels");
  const std::string edited = config();
  std::size_t at = 0;
  std::istringstream lines(original);
  for (std::string line; std::getline(lines, line); at += line.size()) {
    at = edited.find(line, at);
    ASSERT_NE(at, std::string::npos) << line << edited;
  }
  EXPECT_EQ(replaced(edited, {{"\r\n", ""}}).find('\n'), std::string::npos);
  EXPECT_EQ(shell_.ok("stat -c %a real.toml; readlink box/holdfast.toml"), "604\n../real.toml\n");
  shell_.expect_clean_check();
}

TEST_F(AddCommand, LastLineWithoutALineEnd_IsEndedFirst) {
  shell_.init("box --to out");
  edit(config() + "[[target]]\nname = 'b'\ntype = 'file'\ndirectory = '../b'");
  add("--name c --to c --listen " + free_address());
  EXPECT_EQ(destinations("a --source c"), "c");
  EXPECT_EQ(destinations("a --source devices"), "out b");
}

TEST_F(AddCommand, FilesWithATable_GoOnlyThere_AndItsSqlIsPrinted) {
  shell_.init(std::string("box --from mqtt://127.0.0.1:1 --to ") + kDatabaseUrl);
  add("--to out");
  const std::string output = add("--from ./logs --follow --split lines --table levels --column n:int");
  EXPECT_CONTAINS(output, "target schema db --table levels -c box/holdfast.toml | psql -h db.example");
  EXPECT_EQ(output.find("upgrade_outgoing_qos"), std::string::npos) << output;
  EXPECT_EQ(destinations("files.drop"), "db/levels");
  EXPECT_EQ(destinations("tele.plug --source broker"), "db/records out");

  EXPECT_EQ(add("--from ./more --follow --split lines --table levels").find("schema"), std::string::npos);
  EXPECT_EQ(destinations("files.drop-2"), "db/levels");
  EXPECT_CONTAINS(shell_.ok(R"(echo '{"n":7}' | holdfast preview files.drop-2 -c box)"), " n = 7");
}

TEST_F(AddCommand, SourceWhoseSubjectsOverlap_GetsItsTableInATargetOfItsOwn) {
  shell_.init(std::string("box --to ") + kDatabaseUrl);
  EXPECT_CONTAINS(add("--table doors --listen " + free_address()), "target schema db-2 -c");
  add("--table plugs --from mqtt://127.0.0.1:1 --topics 'tele/#'");
  EXPECT_EQ(destinations("tele.a --source devices"), "db/records");
  EXPECT_EQ(destinations("tele.a --source devices-2"), "db-2/doors");
  EXPECT_EQ(destinations("tele.a --source broker"), "db-3/plugs");
  EXPECT_CONTAINS(shell_.ok("holdfast target schema db-2 -c box"), "inbox_db_2");
  shell_.expect_clean_check();
}

TEST_F(AddCommand, TableWithSubjects_TakesOnlyThose_AlsoAtAGateway) {
  shell_.ok(fmt::format("holdfast gateway init box --web {} --to {}", free_address(), kDatabaseUrl));
  add("--table power --subjects 'tele/+/ENERGY' --column n:int", "box/gateway.toml");
  EXPECT_EQ(destinations("tele.a.ENERGY"), "db/power");
  EXPECT_EQ(destinations("tele.a.STATE"), "db/records");
  EXPECT_CONTAINS(refused("--from ./drop", 2).err, "takes no source");
}

TEST_F(AddCommand, Table_HidesNoOtherTable) {
  shell_.init(fmt::format("box --to {}", kDatabaseUrl));
  add("--table power --subjects 'tele/+/ENERGY' --column w:real");
  EXPECT_CONTAINS(refused("--table power --subjects 'tele/+/ENERGY' --column v:real", 1).err, "table power takes");
  EXPECT_CONTAINS(refused("--table all --subjects '>'", 1).err, "table records takes");
  add("--table rest --subjects 'tele/#'");
  EXPECT_EQ(destinations("tele.a.ENERGY"), "db/power");
  EXPECT_EQ(destinations("tele.a.STATE"), "db/rest");
  EXPECT_EQ(destinations("pump.7"), "db/records");
}

TEST_F(AddCommand, TimeZone_IsSaidOnce_UnlessTheFileHasSeveral) {
  shell_.init(fmt::format("box --to {} --time-zone Europe/Berlin", kDatabaseUrl));
  const auto time_in = [&](const std::string& table, const std::string& options = "") {
    const std::string output =
        add(fmt::format("--table {0} --subjects {0} --column at:timestamptz=field:Time {1}", table, options));
    return output + shell_.ok(R"(printf '{"Time":"2027-01-04T13:01:00"}' | holdfast preview -c box )" + table);
  };
  const std::string inherited = time_in("a");
  EXPECT_CONTAINS(inherited, "are in Europe/Berlin, as elsewhere");
  EXPECT_CONTAINS(inherited, "12:01:00");
  EXPECT_CONTAINS(time_in("b", "--time-zone Asia/Tokyo"), "04:01:00");
  EXPECT_CONTAINS(add("--table c --subjects c --column at:timestamptz=field:Time"), "their zone is set (--time-zone)");
}

TEST_F(AddCommand, Directory_GivesItsTableAColumnForTheFile_UnlessItHasOneLogger) {
  shell_.init(fmt::format("box --to {} --column file:text", kDatabaseUrl));
  EXPECT_EQ(add("--from ./single --split csv --loggers one").find("ALTER TABLE"), std::string::npos);
  EXPECT_CONTAINS(add("--from ./wells --split csv"), "ALTER TABLE records ADD COLUMN holdfast_file text;");
  EXPECT_EQ(add("--from ./gauges --split csv").find("ALTER TABLE"), std::string::npos);
  EXPECT_CONTAINS(shell_.ok("holdfast target schema db -c box"), "holdfast_file");
  add("--from ./ponds --split csv --table levels --column level:real");
  EXPECT_CONTAINS(file_text(shell_ / "box/holdfast.toml"), R"(level = "field:level", file = "file" })");
}

TEST_F(AddCommand, TimeFieldWithoutASource_GoesToTheTable_OrIsRefused) {
  shell_.init("box --to out");
  EXPECT_CONTAINS(refused("--to ./other --time-field t", 2).err, R"(time = "field:NAME")");
  add(fmt::format("--to {} --time-field t --time-format '%d.%m.%Y %H:%M' --time-zone Europe/Berlin", kDatabaseUrl));
  EXPECT_CONTAINS(shell_.ok(R"(printf '{"t":"4.1.2027 13:01"}' | holdfast preview a -c box)"),
                  "recorded_at = 2027-01-04 12:01:00");
  const std::string output = add("--replace db --to postgres://u:new@other.example/plant");
  EXPECT_EQ(output.find("receipt"), std::string::npos) << output;
}

TEST_F(AddCommand, Replace_KeepsADatabasesTables_OrNamesWhatItDrops) {
  shell_.init(fmt::format("box --to {} --table readings --column n:real", kDatabaseUrl));
  add("--table power --subjects 'a.>' --column w:real");
  for (const char* options : {"u:new@db.example/plant", "u:new@other.example/plant --name moved"}) {
    EXPECT_EQ(add(std::string("--replace db --to postgres://") + options).find("It lacks"), std::string::npos);
    EXPECT_CONTAINS(destinations("a.b"), "/power");
    EXPECT_CONTAINS(destinations("pump.7"), "/readings");
  }
  EXPECT_CONTAINS(add("--replace moved --to https://api.example/in --add-time at"), "table power, table readings.");
  EXPECT_CONTAINS(add("--replace moved --to https://api.example/other"), "former target: add_time.");
}

TEST_F(AddCommand, TargetOfOneSource_CanBeGivenAllMessages) {
  shell_.init("box --to out");
  add(fmt::format("--listen {} --to https://api.example/in", free_address()));
  EXPECT_EQ(destinations("--source devices pump.7"), "out");
  add("--to https://api.example/in");
  EXPECT_EQ(destinations("--source devices pump.7"), "out api");
  EXPECT_EQ(destinations("--source devices-2 pump.7"), "api");
}

TEST_F(AddCommand, TargetAtASourcesBroker_GetsOtherTopics) {
  shell_.init("box --from mqtt://127.0.0.1:1 --topics 'tele/#' --to out");
  add("--to mqtt://127.0.0.1:2");
  EXPECT_EQ(config().find("forwarded/"), std::string::npos);
  add("--to mqtt://127.0.0.1:1");
  EXPECT_CONTAINS(config(), "\ntopic = \"forwarded/{topic}\"");
}

TEST_F(AddCommand, Ignore_AppliesToAllSources_OrToTheNewOne) {
  shell_.init("box --to out");
  add("--ignore 'noise.>'");
  add("--name b --ignore debug --listen " + free_address());
  EXPECT_EQ(destinations("noise.a --source b"), "");
  EXPECT_EQ(destinations("debug --source b"), "");
  EXPECT_EQ(destinations("debug --source devices"), "out");
}

TEST_F(AddCommand, SecondFollowedFileInOneDirectory_IsItsOwnSource) {
  shell_.ok(R"(printf 'n,v\n1,0\n' > a.csv && printf 'n,v\n2,0\n' > b.csv)");
  shell_.init("box --from a.csv --follow --to out");
  add("--from b.csv --follow");
  shell_.ok("holdfast sync -c box");
  EXPECT_EQ(files_below(shell_ / "out"), (Texts{R"({"n":1,"v":0})", R"({"n":2,"v":0})"}));
}

TEST_F(AddCommand, Logins_GoToPrivateFiles_AndOverwriteNone) {
  shell_.init("box --to https://u:first@api.example/a");
  shell_.ok("echo mine > box/api-2.login");
  const std::string output = add("--to https://u:second@api.example/b");
  EXPECT_EQ(shell_.ok("cd box && cat api.login api-2.login api-2-2.login && stat -c %a api-2-2.login"),
            "u:first\nmine\nu:second\n600\n");
  EXPECT_EQ((output + config()).find("u:second"), std::string::npos);
  add("--replace api --to https://u:third@api.example/a");
  EXPECT_EQ(shell_.ok("cd box && cat api.login api-3.login"), "u:first\nu:third\n");
}

TEST_F(AddCommand, Replace_TakesOverRoutesDeliveryKeysAndBacklog_WhetherOrNotTheServiceRuns) {
  for (const bool renames : {false, true}) {
    for (const bool runs : {false, true}) {
      SCOPED_TRACE(fmt::format("renames {}, runs {}", renames, runs));
      shell_.ok("rm -rf box out");
      shell_.init(fmt::format("box --keep-order --ignore noise --to http://{}/in", free_address()));
      edit(replaced(config(), {{"\nkeep_order = true", "\norder = 'priority'\nkeep_order = true"}}));
      shell_.start();
      send("1");
      send("2");
      if (!runs) shell_.stop();
      add(std::string("--replace api --to out") + (renames ? " --name disk" : ""));
      if (!runs) shell_.start();
      send("3");
      expect_files("out", {"1", "2", "3"});
      const Config loaded = load_config(shell_ / "box/holdfast.toml").config;
      ASSERT_EQ(loaded.targets.size(), 1U);
      EXPECT_EQ(loaded.targets[0].name, renames ? "disk" : "api");
      EXPECT_TRUE(loaded.targets[0].keep_order && loaded.targets[0].order == Drain::priority);
      shell_.stop();
    }
  }
}

TEST_F(AddCommand, MoveToAGateway_DeliversTheBacklog_AndTheHubGetsASecondTarget) {
  const std::string hub = free_address();
  shell_.ok(fmt::format("holdfast gateway init hub --spool --listen {} --web {} --to out", hub, free_address()));
  shell_.init(fmt::format("box --to postgres://u:secret@{}/plant", free_address()));
  start_hub();
  shell_.start();
  send("1");
  send("2");
  EXPECT_CONTAINS(add("--to copy", "hub/gateway.toml"), "Reloaded the service");
  const std::string output = add(fmt::format("--replace db --to http://{} --gateway-key hub/gateway.key.pub", hub));
  shell_.ok(printed_commands(output).at(0) + " -c hub/gateway.toml");
  shell_.run("holdfast target kick db -c box");
  expect_files("out", {"1", "2"});
  expect_files("copy", {"1", "2"});
}

TEST_F(AddCommand, GatewayWithoutASpool_IsReloadedWithItsNewTarget) {
  shell_.ok(fmt::format("holdfast gateway init hub --listen {} --web {} --to out", free_address(), free_address()));
  start_hub();
  EXPECT_CONTAINS(add("--replace out --name disk --to copy", "hub/gateway.toml"), "Reloaded the service");
  const Json targets = parse_json(shell_.ok("holdfast target list --json -c hub")).value_or(Json())["targets"];
  ASSERT_EQ(targets.list().size(), 1U);
  EXPECT_EQ(targets.list()[0]["name"].text(), "disk");
}

TEST_F(AddCommand, BadOptions_AreNamed_AndChangeNothing) {
  const std::string listen = free_address();
  shell_.init("box --to https://api.example/in --listen " + listen);
  for (const auto& [options, complaint] : Replacements{
           {"", "give a source"},
           {"--to out --name 'a b'", "--name must"},
           {"--to out --name ../a", "--name must"},
           {"--to out --replace nothing", "the file has api"},
           {"--from ./in --to out --replace api", "takes no source"},
           {"--from ./in --listen 9", "one at a time"},
           {"--to out --ignore a", "applies to all targets"},
           {"--from ./in --keep-order", "needs a new target"},
           {"--to out --expect-every 1m", "needs a new source"},
           {"--table t", "--table needs a new source"},
           {"--table t --subjects a", "exactly one database"},
           {"--from ./box/state/spool", "overlaps"},
           {"--name b --listen " + listen, "--listen cannot be used"},
           {"--from ./new/in --to 'postgres://u:secret@db.example/plant' --column 'a b'", "--column cannot be used"},
       })
    EXPECT_CONTAINS(refused(options, 2).err, complaint);
  EXPECT_CONTAINS(refused("--to out --name api", 1).err, "there is a target api");
  EXPECT_CONTAINS(refused("--to https://u:secret@api.example/in", 1).err, "--replace api");
  EXPECT_CONTAINS(refused("--to out --listen " + listen, 1).err, "source devices exists already");
  edit(config() + "oops\n");
  EXPECT_CONTAINS(refused("--to out", 2).err, "box/holdfast.toml:");
}

TEST_F(AddCommand, RoutesThatCannotBeExtended_GetTheLinesToAdd) {
  shell_.init("box --to out");
  const std::string original = config();
  edit(original + "[[route]]\nsubjects = ['pump.>']\ntargets = ['out']\n");
  const std::string lines = refused("--from ./drop", 1).out;
  edit(config() + replaced(lines, {{"TARGET", "out"}}));
  EXPECT_EQ(destinations("files.drop"), "out");

  edit("route = [{ subjects = ['>'], targets = ['out'] }]\n" + original);
  const ProgramAnswer answer = refused("--to https://u:secret@api.example/in", 1);
  EXPECT_CONTAINS(answer.err, "nothing was changed");
  for (const char* part : {"[[target]]", "Add \"api\" to the targets of each route", "Also create api.login"})
    EXPECT_CONTAINS(answer.out, part);
  EXPECT_EQ(answer.out.find("secret"), std::string::npos);
}

TEST_F(AddCommand, ReloadThatFails_RestoresTheFile_AndTheServiceGoesOn) {
  shell_.init("box --to out");
  shell_.start();
  const HttpStub occupant;
  const ProgramAnswer answer =
      refused(fmt::format("--listen 127.0.0.1:{} --to https://u:p@api.example/in", occupant.port()), 2);
  EXPECT_CONTAINS(answer.err, "nothing was changed");
  // Only the service lacks this variable, so the check passes and the reload fails.
  edit(replaced(config(), {{"#log_level = \"info\"", "log_level = \"${LEVEL:-loud}\""}}));
  const std::string before = snapshot();
  const ProgramAnswer late = shell_.run("LEVEL=info holdfast add -c box --to https://u:p@api.example/in");
  EXPECT_NE(late.code, 0);
  EXPECT_CONTAINS(late.err, "did not reload");
  EXPECT_EQ(snapshot(), before);
  shell_.ok("printf 1 | LEVEL=info holdfast send pump.7 -c box");
  expect_files("out", {"1"});
}

TEST_F(AddCommand, SeveralAtOnce_AllTakeEffect) {
  shell_.init("box --to out");
  shell_.start();
  shell_.ok("for n in 1 2 3 4; do holdfast add -c box --to copy$n & done; wait");
  send("1");
  for (const char* directory : {"copy1", "copy2", "copy3", "copy4"}) expect_files(directory, {"1"});
}

// strace stops the command at the n-th of each system call that changes a file.
class InterruptedAdd : public AddCommand {
 protected:
  void SetUp() override {
    if (shell_.run("strace -o /dev/null true").code != 0) GTEST_SKIP() << "strace is not installed, or may not trace";
    shell_.init("box --ignore noise --to out");
    old_config_ = config();
    shell_.ok("cp -a box pristine && holdfast " + options_);
    new_config_ = config();
  }

  // Returns how many calls were hit.
  int at_each_step(const std::string& fault, const std::function<void(const ProgramAnswer&)>& check) {
    int steps = 0;
    for (const char* call :
         {"mkdir,mkdirat", "write,pwrite64", "fchmod", "fsync", "fdatasync", "rename,renameat,renameat2"}) {
      for (int n = 1; !HasFailure(); ++n, ++steps) {
        SCOPED_TRACE(fmt::format("{} {}", call, n));
        shell_.ok("rm -rf box drop && cp -a pristine box");
        before_ = snapshot();
        const std::string calls = '?' + replaced(call, {{",", ",?"}});
        const ProgramAnswer answer =
            shell_.run(fmt::format("strace -o {} -e 'trace={}' -e 'inject={}:{}:when={}' holdfast {}",
                                   scratch_ / "trace", calls, calls, fault, n, options_));
        const std::string trace = file_text(scratch_ / "trace");
        if (trace.find("INJECTED") == std::string::npos && trace.find("SIGKILL") == std::string::npos) break;
        check(answer);
      }
    }
    return steps;
  }

  const std::string options_ = "add -c box --from ./drop --to https://u:secret@api.example/in";
  std::string old_config_, new_config_, before_;
};

TEST_F(InterruptedAdd, Kill_LeavesTheOldFileOrTheNewOne_AndARepeatFinishes) {
  std::set<std::string> found;
  const int steps = at_each_step("signal=KILL", [&](const ProgramAnswer&) {
    found.insert(config());
    shell_.expect_clean_check();
    shell_.ok("holdfast " + options_);
    // An empty login file may be left, and is not overwritten.
    EXPECT_EQ(replaced(config(), {{"api-2.login", "api.login"}}), new_config_);
    EXPECT_EQ(shell_.ok("cat box/$(sed -n 's/^basic_file = \"\\(.*\\)\"/\\1/p' box/holdfast.toml)"), "u:secret\n");
  });
  EXPECT_GE(steps, 12);
  EXPECT_EQ(found, (std::set{old_config_, new_config_}));
}

TEST_F(InterruptedAdd, FailedCall_ChangesNothing) {
  const int steps = at_each_step("error=EIO", [&](const ProgramAnswer& answer) {
    // Only the report on standard output comes after the change.
    if (file_text(scratch_ / "trace").find("write(1,") != std::string::npos) return;
    EXPECT_EQ(answer.code, 1) << answer.err;
    EXPECT_EQ(snapshot(), before_) << answer.err;
  });
  EXPECT_GE(steps, 12);
}

}  // namespace
}  // namespace holdfast
