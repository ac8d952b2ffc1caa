// `holdfast add`, for a device and for a gateway. tests/packaging/check_add.sh has the installed service.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/file.h>

#include <mutex>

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

TEST_F(AddCommand, Replace_KeepsADatabasesTables_UnlessTheFormIsToChange) {
  shell_.init(fmt::format("box --to {} --table readings --column n:real", kDatabaseUrl));
  add("--table power --subjects 'a.>' --column w:real");
  for (const char* options : {"u:new@db.example/plant", "u:new@other.example/plant --name moved"}) {
    add(std::string("--replace db --to postgres://") + options);
    EXPECT_CONTAINS(destinations("a.b"), "/power");
    EXPECT_CONTAINS(destinations("pump.7"), "/readings");
  }
  const std::string to_api = "--replace moved --to https://api.example/in --add-time at";
  EXPECT_CONTAINS(refused(to_api, 2).err, "lacks table power (--table), table readings (--table).");
  add(to_api + " --new-form");
  add("--replace moved --to https://api.example/other");
  EXPECT_CONTAINS(shell_.ok("printf {} | holdfast preview a -c box"), R"({"at":"20)");
}

TEST_F(AddCommand, Replace_ThatWouldChangeTheForm_NamesTheOption_AndWorksWithIt) {
  struct Change {
    std::string url, options, fewer_options, complaint;
  };
  const std::string table = "--table t --column a:real --column b:real", rows = table + " --rows list";
  for (const auto& [url, options, fewer_options, complaint] : std::vector<Change>{
           {"https://{}", "--relay", "", "{path}{query} in url (--relay)"},
           {"https://{}/write?db=farm", "--preset influxdb", "", "(--preset influxdb)"},
           {"https://{}/write?db=farm", "--preset influxdb", "--relay", "body (--preset influxdb)"},
           {"https://{}", "--preset otlp", "", "{path} in url"},
           {"postgres://u@{}/plant", table, "--time-zone UTC", "table t (--table)"},
           {"postgres://u@{}/plant", table, "--table t --column a:real", "column b (--column)"},
           {"postgres://u@{}/plant", rows, table, "rows (--rows)"},
       }) {
    shell_.ok("rm -rf box");
    const auto to = [&url](const char* host) { return " --to " + shell_word(replaced(url, {{"{}", host}})) + ' '; };
    shell_.init(fmt::format("box{}{}", to("old.example"), options));
    const std::string replace = (url.starts_with('p') ? "--replace db" : "--replace api") + to("new.example");
    EXPECT_CONTAINS(refused(replace + fewer_options, 2).err, complaint);
    add(replace + options);
  }
}

TEST_F(AddCommand, Replace_OfARelay_SendsTheBacklogAsItCame) {
  std::mutex mutex;
  Lines seen;
  const HttpStub api([&](const StubRequest& request) {
    const std::scoped_lock lock(mutex);
    if (request.path.starts_with("/items"))
      seen.push_back(fmt::format("{} {} {}", request.method, request.path, request.header("authorization")));
    return StubAnswer();
  });
  const std::string listen = free_address(), url = fmt::format("http://127.0.0.1:{}", api.port());
  shell_.init(fmt::format("box --relay --listen {} --to http://{}", listen, free_address()));
  shell_.start();
  Lines sent;
  for (const char* method : {"POST", "PUT", "PATCH", "DELETE"}) {
    shell_.ok(fmt::format("curl -fsS -X {} -H 'Authorization: Bearer t' -d 1 http://{}/items/7", method, listen));
    sent.push_back(fmt::format("{} /items/7 Bearer t", method));
  }
  EXPECT_CONTAINS(refused("--replace api --to out", 2).err, "relay (--relay)");
  EXPECT_CONTAINS(refused("--replace api --to " + url, 2).err, "(--relay)");
  add("--replace api --relay --to " + url);
  const auto arrived = [&] {
    const std::scoped_lock lock(mutex);
    return seen;
  };
  eventually([&] { return arrived().size() >= sent.size(); }, kLimit, kPause);
  EXPECT_EQ(arrived(), sent);
}

TEST_F(AddCommand, Replace_KeepsEditedKeys_AndTheFormerDefaults) {
  shell_.init("box --site s --to old");
  edit(replaced(config(), {{"\nformat = ", "\n#format = "}, {"\nlayout = \"subject\"", "\nlayout = \"flat\""}}));
  add("--replace out --to out");
  shell_.start();
  send("1");
  shell_.ok("holdfast sync -c box");
  EXPECT_CONTAINS(shell_.ok("cat out/*.json"), R"("subject":"pump.7")");
  shell_.stop();

  shell_.ok("rm -rf box");
  const std::string influx = " --preset influxdb --to https://{}?db=a";
  shell_.init("box" + replaced(influx, {{"{}", "old.example"}}));
  edit(replaced(config(), {{"\n# The read-only status", "[target.point]\nmeasurement = 'barn'\n\n# The status"}}));
  const std::string replace = "--replace api" + replaced(influx, {{"{}", "new.example"}});
  EXPECT_CONTAINS(refused(replace + " --time-field t", 2).err, "point.measurement");
  add(replace);
  EXPECT_CONTAINS(shell_.ok(R"(printf '{"v":1}' | holdfast preview a -c box)"), "barn,");
}

TEST_F(AddCommand, Replace_IsRefused_WhileItWouldDivideADeletedFile) {
  shell_.ok("mkdir card && head -c 20000000 /dev/urandom >film");
  shell_.init("box --site s --from card --to first");
  edit(replaced(config(), {{"#ready", "keep_free = '1000TiB'\nready"}, {"\"64MiB\"  ", "\"8MiB\"  "}}));
  shell_.start();
  shell_.ok("holdfast target hold out -c box && cp -p film copy && mv copy card/film");
  ASSERT_TRUE(eventually([&] { return shell_.run("find card -name film").out.empty(); }, kLimit, kPause));
  shell_.stop();
  shell_.ok("holdfast add -c box --replace out --to second");
  shell_.run("holdfast sync -c box --max-records 1");
  EXPECT_CONTAINS(refused("--replace out --to third", 1).err, "some pieces of film");
  shell_.ok("holdfast add -c box --replace out --to second --name moved");
  shell_.ok("holdfast sync -c box && cmp film second/s/film");
  shell_.ok("holdfast add -c box --replace moved --to third");
}

TEST_F(AddCommand, ConfigurationThatMayShowASecret_IsHiddenFromOtherUsers) {
  const auto mode_of = [&](const char* file) { return shell_.ok(std::string("stat -c %a ") + file); };
  for (const auto& [to, mode] : Replacements{
           {"'https://api.example/update?api_key=KEY'", "640\n"},
           {"https://api.example/v1/A1b2C3d4E5f6G7h8I9j0/telemetry", "640\n"},
           {"mqtts://TOKEN@broker.example", "640\n"},
           {"mqtts://broker.example --topic channels/7/publish/A1B2C3D4E5F6G7H8", "640\n"},
           {"https://u:p@a-rather-long-host-name.example/v1/events", "644\n"},
       }) {
    shell_.ok(
        fmt::format("rm -rf box hub own && umask 022 && holdfast init box --to out && holdfast init own --to {0} "
                    "&& holdfast gateway init hub --to {0}",
                    to));
    EXPECT_EQ(mode_of("own/holdfast.toml"), mode) << to;
    EXPECT_EQ(mode_of("hub/gateway.toml"), mode) << to;
    refused("--name b --listen 127.0.0.1:8080 --to " + to, 2);
    add("--to " + to);
    EXPECT_EQ(mode_of("box/holdfast.toml"), mode) << to;
  }
}

// The lock on its directory holds the command up.
TEST_F(AddCommand, SecretArguments_AreOverwritten_WhileItRuns) {
  shell_.init("box --to out");
  const Descriptor lock(::open((shell_ / "box").c_str(), O_RDONLY | O_CLOEXEC));
  ASSERT_EQ(::flock(lock.get(), LOCK_EX), 0);
  Program command;
  command.start({holdfast_binary(), "add", "-c", shell_ / "box", "--to=https://me:SECRET@api.example", "--from",
                 "me:SECRET@127.0.0.1:1", "--notify", "https://ntfy.example/SECRET", "--stream", "T"},
                {scratch_ / "log", scratch_ / "log"});
  const auto shown = [&] { return file_text(fmt::format("/proc/{}/cmdline", command.pid())); };
  EXPECT_TRUE(eventually([&] {
    const std::string words = shown();
    return words.find("--stream") != std::string::npos && words.find("SECRET") == std::string::npos;
  })) << shown();
  EXPECT_CONTAINS(shown(), shell_ / "box");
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

TEST_F(AddCommand, BrokerAtAGatewayWithoutASpool_NeedsAChoice) {
  for (const char* hub : {"hub", "stateless"}) {
    shell_.ok(
        fmt::format("holdfast gateway init {} --listen {} --web {} --to out", hub, free_address(), free_address()));
  }
  const std::string to = "--to mqtt://" + free_address(), before = snapshot();
  const ProgramAnswer answer = shell_.run("holdfast add -c hub " + to);
  EXPECT_EQ(answer.code, 2);
  EXPECT_CONTAINS(answer.err, "add --spool, or --no-spool");
  EXPECT_EQ(snapshot(), before);

  start_hub();
  EXPECT_CONTAINS(shell_.ok("holdfast add -c hub --spool " + to), "restart the gateway");
  shell_.stop();
  start_hub();
  EXPECT_CONTAINS(shell_.ok("holdfast check -c hub"), "with a spool");
  EXPECT_CONTAINS(shell_.ok("holdfast add -c hub --spool " + to), "has these settings already");

  shell_.ok("holdfast add -c stateless --no-spool " + to);
  shell_.ok("holdfast add -c stateless --replace cloud --to mqtt://" + free_address());
  EXPECT_EQ(file_text(shell_ / "stateless/gateway.toml").find("[spool]"), std::string::npos);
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
