// `--create-table`, `--batch` and `--keep-delivered`, and the test message that the set-up commands print.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>
#include <numeric>

#include "tests/integration/shell.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class CreateTable : public testing::TestWithParam<DatabaseKind> {
 protected:
  void SetUp() override {
    if (const std::string why = DatabaseServer::why_none(GetParam()); !why.empty()) GTEST_SKIP() << why;
    query("DROP TABLE IF EXISTS inbox, levels, power");
  }
  static bool is_postgres() { return GetParam() == DatabaseKind::postgres; }
  static std::string query(const std::string& statements) { return shared_server(GetParam()).query(statements); }
  static std::string to(const std::string& login = "box:stay%20afloat") {
    return fmt::format(" --table levels --to {}://{}@127.0.0.1:{}/{}", is_postgres() ? "postgres" : "mysql", login,
                       shared_server(GetParam()).port(), DatabaseServer::kDatabase);
  }
  static std::string tables() {
    return query(
        "SELECT table_name FROM information_schema.tables WHERE table_name IN ('inbox', 'levels', 'power') ORDER BY 1");
  }
  static bool has_index() {
    return !query(is_postgres() ? "SELECT 1 FROM pg_indexes WHERE indexname = 'levels_by_record'"
                                : "SELECT 1 FROM information_schema.statistics WHERE index_name = 'levels_by_record'")
                .empty();
  }
  static void expect_rows(const std::string& select, const std::string& rows) {
    eventually([&] { return query(select) == rows; }, kLimit, kPause);
    EXPECT_EQ(query(select), rows);
  }

  Shell shell_;
};
INSTANTIATE_TEST_SUITE_P(Servers, CreateTable, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql));

TEST_P(CreateTable, InitAndAdd_CreateTablesThatTakeThePrintedMessage) {
  const std::string output = shell_.init("box --create-table --column at:timestamptz --column n:real" + to());
  EXPECT_CONTAINS(output, "Created table inbox.\nCreated table levels.\n");
  EXPECT_EQ(output.find("schema"), std::string::npos) << output;
  EXPECT_TRUE(has_index());
  shell_.follow(printed_commands(output));
  expect_rows("SELECT n FROM levels", "21\n");
  const std::string added =
      shell_.ok("holdfast add -c box --table power --subjects 'p.>' --column w:int --create-table");
  EXPECT_CONTAINS(added, "Created table power.\n");
  shell_.ok(R"(echo '{"w":7}' | holdfast send p.1 -c box)");
  expect_rows("SELECT w FROM power", "7\n");
}

TEST_P(CreateTable, TypesOfEitherServer_Work) {
  shell_.init(
      "box --create-table --time-zone Europe/Berlin --column a:timestamptz --column 'b:timestamp(3) with time zone' "
      "--column 'c:datetime(6)' --column d:jsonb --column e:bytea --column f:varchar --column 'g:varchar(3) NOT NULL' "
      "--column h:double --column 'i:double precision' --column j:timestamp" +
      to());
  shell_.start();
  shell_.ok(R"(echo '{"a":"2040-01-04T13:01:00.25","d":[1],"f":"x","g":"y","h":0.4}' | holdfast send a -c box)");
  expect_rows(
      fmt::format("SELECT d, f, g, h FROM levels WHERE a = '2040-01-04 12:01:00.25{}'", is_postgres() ? "Z" : ""),
      "[1]|x|y|0.4\n");
}

TEST_P(CreateTable, ExistingTable_IsNeverAltered_AndNamedIfItDoesNotFit) {
  query("CREATE TABLE levels (site text, subject text, recorded_at timestamp NULL, n int)");
  const std::string output = shell_.init("box --create-table --column n:real --column depth:real" + to());
  EXPECT_CONTAINS(output, "table levels does not fit");
  EXPECT_CONTAINS(output, "lacks these columns: depth\n");
  EXPECT_EQ(query("SELECT count(*) FROM information_schema.columns WHERE table_name = 'levels'"), "4\n");
  EXPECT_FALSE(has_index());
  const std::string fitting = shell_.init("other --create-table --column n:real" + to());
  for (const char* word : {"Created table", "does not fit", "schema"})
    EXPECT_EQ(fitting.find(word), std::string::npos) << fitting;
}

TEST_P(CreateTable, KeysOfAFormerTable_AreNamed) {
  shell_.init("box --create-table" + to());
  query("INSERT INTO inbox (message_id, holdfast_table) VALUES ('k', 'levels'); DROP TABLE levels");
  const std::string output = shell_.ok("holdfast add -c box --create-table");
  const std::size_t at = output.find("DELETE");
  ASSERT_NE(at, std::string::npos) << output;
  EXPECT_EQ(query("SELECT count(*) FROM inbox"), "1\n");
  query(output.substr(at));
  EXPECT_EQ(query("SELECT count(*) FROM inbox"), "0\n");
}

TEST_P(CreateTable, ServerThatRefuses_LeavesTheConfigurationAndSqlThatWorks) {
  query(
      is_postgres()
          ? "DROP ROLE IF EXISTS weak; CREATE ROLE weak LOGIN PASSWORD 'w'; REVOKE CREATE ON SCHEMA public FROM PUBLIC"
          : "CREATE USER IF NOT EXISTS weak IDENTIFIED BY 'w'; GRANT SELECT ON upstream.* TO weak");
  const std::string output = shell_.init("box --create-table --keep-delivered 1d" + to("weak:w"));
  EXPECT_CONTAINS(output, "the server refused");
  EXPECT_EQ(tables(), "");
  const std::string schema = shell_.ok("holdfast target schema db -c box");
  EXPECT_CONTAINS(output, schema);
  query(schema);
  EXPECT_TRUE(has_index());
  shell_.start();
  shell_.ok("printf 1 | holdfast send a -c box");
  expect_rows("SELECT payload FROM levels", "1\n");
}

TEST_P(CreateTable, WrongPassword_IsNamed_AlsoByAGateway_AndAddCreatesTheTablesLater) {
  const std::string output = shell_.ok(fmt::format("holdfast gateway init hub --create-table --listen {} --web {}{}",
                                                   free_address(), free_address(), to("box:no")));
  EXPECT_CONTAINS(output, "authentication failed");
  EXPECT_CONTAINS(output, "CREATE TABLE");
  EXPECT_EQ(shell_.run("holdfast add -c hub --create-table").code, 1);
  shell_.start("holdfast gateway -c hub/gateway.toml");
  const auto status = [&] { return shell_.run("holdfast status -c hub --json").out; };
  EXPECT_TRUE(eventually([&] { return status().find("authentication failed") != std::string::npos; }, kLimit, kPause));
  shell_.ok("echo stay afloat > hub/db.password && holdfast add -c hub --create-table");
  EXPECT_EQ(tables(), "inbox\nlevels\n");
}

TEST_P(CreateTable, WithoutTheOption_OnlyATerminalsConsentCreatesThem) {
  shell_.init("script" + to());
  const auto on_terminal = [&](const std::string& answer, const std::string& directory) {
    return shell_.ok(fmt::format("echo {} | script -qec 'holdfast init {} --listen {} --web {}{}' /dev/null", answer,
                                 directory, free_address(), free_address(), to()));
  };
  EXPECT_CONTAINS(on_terminal("n", "declined"), "target schema db");
  EXPECT_EQ(tables(), "");
  EXPECT_CONTAINS(on_terminal("y", "box"), "Create the tables inbox, levels at 127.0.0.1");
  EXPECT_EQ(tables(), "inbox\nlevels\n");
  EXPECT_EQ(on_terminal("y", "second").find("Create the tables"), std::string::npos);
}

TEST_P(CreateTable, Gateway_PrintsAMessageThatSuitsItsColumns_AndADevicePrintsNone) {
  const std::string address = free_address();
  const Lines at_hub = printed_commands(
      shell_.ok(fmt::format("holdfast gateway init hub --create-table --column n:real --listen {} --web {}{}",
                            free_address(), free_address(), to())));
  ASSERT_EQ(at_hub.size(), 3U);
  const Lines on_device =
      printed_commands(shell_.ok(fmt::format("{} --listen {} --web {}", at_hub[1], address, free_address())));
  ASSERT_EQ(on_device.size(), 3U);
  shell_.follow(
      {on_device[0] + " -c hub", at_hub[0], on_device[1], replaced(at_hub[2], {{"127.0.0.1:8080", address}})});
  shell_.ok("holdfast sync -c box");
  EXPECT_EQ(query("SELECT n FROM levels"), "21\n");
}

TEST(TargetOptions, ServerThatIsAway_IsNoFailure) {
  const Shell shell;
  const std::string output = shell.init("box --create-table --to postgres://u@" + free_address() + "/plant");
  EXPECT_CONTAINS(output, "CREATE TABLE \"records\"");
  EXPECT_CONTAINS(output, "add --create-table");
  shell.expect_clean_check();
}

TEST(TargetOptions, KeepDelivered_AppliesToARunningService_AndMakesTheIndexAStatement) {
  Shell shell;
  shell.init("box --to out");
  shell.start();
  shell.ok("holdfast add -c box --keep-delivered 30d && printf 1 | holdfast send a -c box && holdfast sync -c box");
  EXPECT_CONTAINS(shell.ok("holdfast add -c box --keep-delivered 30d"), "has these settings already");
  shell.ok(
      "holdfast add -c box --keep-delivered 7d && rm -r out/* && holdfast refill start --target out --since 1h -c box");
  shell.expect_delivered({"1"});

  shell.init("sql --to postgres://u@" + free_address() + "/plant");
  EXPECT_CONTAINS(shell.ok("holdfast target schema db -c sql"), "\n-- CREATE INDEX");
  EXPECT_CONTAINS(shell.ok("holdfast add -c sql --keep-delivered 1d"), "CREATE INDEX");
  EXPECT_CONTAINS(shell.ok("holdfast target schema db -c sql"), "\nCREATE INDEX");
}

TEST(TargetOptions, Batch_PutsLinesAndQueriesIntoOneFile_AlsoAfterAReplacement) {
  Shell shell;
  const std::string address = free_address();
  shell.init("box --to out --batch --listen " + address);
  shell.expect_clean_check();
  shell.ok("holdfast add -c box --replace out --to lake");
  shell.start();
  shell.ok(fmt::format("seq 9 | holdfast send n --lines -c box && curl -d x 'http://{}/a?id=7' && holdfast sync -c box",
                       address));
  EXPECT_EQ(shell.ok("ls lake/*/*.ndjson.gz | wc -l; zcat lake/*/*.gz | wc -l; zcat lake/*/*.gz | grep -c id=7"),
            "1\n10\n1\n");

  shell.init("plain --to single");
  shell.ok("holdfast add -c plain --replace out --to single --batch 50");
  shell.expect_clean_check("plain");
  EXPECT_CONTAINS(shell.ok("echo 1 | holdfast preview a -c plain"), ".ndjson.gz");
  shell.init("bucket --batch --to s3://id:secret@lake --endpoint http://" + free_address());
  EXPECT_CONTAINS(shell.ok("echo 1 | holdfast preview a -c bucket"), ".ndjson.gz");
}

TEST(TargetOptions, Batch_SendsEnvelopesToAnHttpTarget) {
  std::mutex mutex;
  std::vector<std::ptrdiff_t> sizes;
  const HttpStub api([&](const StubRequest& request) {
    const std::lock_guard lock(mutex);
    if (request.header("content-type") == "application/x-ndjson")
      sizes.push_back(std::ranges::count(request.body, '\n'));
    return StubAnswer{};
  });
  const Shell shell;
  shell.ok("mkdir in && seq 12 > in/a.log");
  shell.init("box --from ./in --follow --batch 6 --to " + api.url());
  shell.expect_clean_check();
  shell.ok("holdfast sync -c box");
  shell.init("large --batch 5000 --to " + api.url());
  shell.expect_clean_check("large");
  const std::lock_guard lock(mutex);
  ASSERT_EQ(std::reduce(sizes.begin(), sizes.end()), 12);
  EXPECT_LT(sizes.size(), 12U);
  EXPECT_LE(std::ranges::max(sizes), 6);
}

TEST(TargetOptions, Points_GetAnObjectAsTheirTestMessage) {
  const Shell shell;
  const std::string to = fmt::format(" --preset influxdb --to 'http://{}?db=farm'", free_address());
  EXPECT_CONTAINS(shell.init("box --batch 20 --from mqtt://" + free_address() + to), R"(echo '{"test":21.5}' |)");
  shell.expect_clean_check();
  EXPECT_CONTAINS(shell.ok(R"(echo '{"test":21.5}' | holdfast preview a -c box)"), " test=21.5 ");
}

TEST(TargetOptions, ReplacedTarget_IsNotSaidToDateRowsThatHaveATime) {
  const Shell shell;
  const std::string to = " --to postgres://u@" + free_address();
  shell.init("box --from logs/a.csv --follow --time-column Time --time-zone UTC" + to + "/a");
  EXPECT_EQ(shell.ok("holdfast add -c box --replace db" + to + "/b").find("Assumed"), std::string::npos);
}

TEST(TargetOptions, OptionThatCannotApply_IsNamed) {
  const Shell shell;
  shell.init("box --to out");
  shell.ok("holdfast gateway init hub --to out");
  for (const auto& [command, complaint] : Replacements{
           {"init a --to out --create-table", "--create-table needs"},
           {"add -c box --create-table", "--create-table needs"},
           {"add -c box --from ./in --batch", "--batch needs"},
           {"add -c box --keep-delivered soon", "--keep-delivered"},
           {"add -c hub --keep-delivered 1d", "needs a spool"},
           {"init a --to out --batch 0", "--batch"},
           {"init a --to out --from ./in --batch", "not for whole files"},
           {"init a --to https://api.example --batch 20000", "--batch cannot be used"},
           {"init a --to https://api.example --relay --batch", "--batch cannot join"},
           {"init a --to https://api.example --add-time t --batch", "leave out --add-time"},
           {"gateway init a --to out --batch", "with a spool"},
       }) {
    const ProgramAnswer answer = shell.run("holdfast " + command);
    EXPECT_EQ(answer.code, 2) << command;
    EXPECT_CONTAINS(answer.err, complaint);
    EXPECT_FALSE(fs::exists(shell / "a")) << command;
  }
}

}  // namespace
}  // namespace holdfast
