// The odbc and oracle targets in the built program: certification, `check`, data sources, and a driver that hangs.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <future>

#include "tests/forwarder/targets/sql/odbc_scene.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"

namespace holdfast {
namespace {

using Names = std::vector<std::string>;

std::string target_with(const std::string& name, const std::string& keys) {
  return fmt::format(
      "[[target]]\nname = \"{0}\"\n{1}\n[[target.table]]\ntable = \"{0}\"\ninbox = \"{0}_inbox\"\n"
      "columns = {{ body = \"payload\" }}\n",
      name, keys);
}

std::string login_to(const SqlServer& server) {
  return fmt::format("user = \"{}\"\npassword_file = \"{}\"\n", server.user, server.password_file);
}

std::string address_of(const SqlServer& server) {
  return fmt::format("host = \"127.0.0.1\"\nport = {}\ndatabase = \"{}\"\n{}", server.port, server.database,
                     login_to(server));
}

std::string oracle_keys() {
  return fmt::format("type = \"oracle\"\ndriver = \"{}\"\n{}", H2Server::driver(),
                     address_of(H2Server::shared().address()));
}

ProgramAnswer holdfast_with(const Configuration& configuration, Names arguments) {
  arguments.insert(arguments.begin(), holdfast_binary());
  arguments.insert(arguments.end(), {"--config", configuration.file()});
  return run_program(arguments);
}

class OdbcProgram : public testing::Test {
 protected:
  void SetUp() override {
    for (const std::string& why :
         {H2Server::why_none(), why_no_odbc(DatabaseKind::postgres), why_no_odbc(DatabaseKind::mysql)}) {
      if (!why.empty()) GTEST_SKIP() << why;
    }
  }
};

// In parallel: most of the time goes to waiting for a server that does not respond.
TEST_F(OdbcProgram, PrintedTables_AreCertifiedAsSafe) {
  const DatabaseServer postgres({.dialect = DatabaseKind::postgres, .syncs = true});
  const DatabaseServer mariadb({.dialect = DatabaseKind::mysql, .syncs = true});
  using Query = std::function<std::string(const std::string&)>;
  const std::vector<std::pair<std::string, Query>> servers{
      {"type = \"odbc\"\ndialect = \"postgres\"\n" + address_of(postgres.address()),
       [&](const std::string& text) { return postgres.query(text); }},
      {"type = \"odbc\"\ndialect = \"mariadb\"\n" + address_of(mariadb.address()),
       [&](const std::string& text) { return mariadb.query(text); }},
      {oracle_keys(), [](const std::string& text) { return H2Server::shared().query(text); }}};
  std::vector<std::future<Certified>> runs;
  for (const auto& [keys, query] : servers) {
    const auto configuration = std::make_shared<Configuration>(target_with("ledger", keys + kShortSqlTimeouts) +
                                                               route({"telemetry.>"}, {"ledger"}));
    query(holdfast_with(*configuration, {"target", "schema", "ledger"}).out);
    runs.push_back(std::async(std::launch::async, [=] { return configuration->certify({"--target", "ledger"}); }));
  }
  for (std::size_t i = 0; i < runs.size(); ++i) {
    const Certified certified = runs[i].get();
    EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
    EXPECT_EQ(certified.with("passed"),
              (Names{"delivery", "content", "repeat", "concurrent", "batch", "lost_answer", "unreachable",
                     "slow_answer", "silence", "in_the_end", "other_content", "removal"}))
        << certified;
    for (const char* table : {"ledger", "ledger_inbox"})
      EXPECT_EQ(servers[i].second(std::string("SELECT count(*) FROM ") + table), "0\n");
  }
}

TEST_F(OdbcProgram, Check_SaysWhatToInstall_AndThatOracleIsExperimental) {
  const TemporaryDirectory empty;
  const std::string address = "\nhost = \"db.example\"\ndatabase = \"ops\"\nuser = \"u\"";
  const std::pair<std::string, std::string> cases[] = {
      {"type = \"odbc\"\ndialect = \"postgres\"" + address, "ODBC driver not found; install odbc-postgresql"},
      {"type = \"odbc\"\ndialect = \"mysql\"\ndriver = \"Mine\"" + address, "\"Mine\" not found; install odbc-mariadb"},
      {"type = \"oracle\"" + address, "install Oracle Instant Client"},
      {"type = \"oracle\"\ndriver = \"/opt/none/libsqora.so\"" + address, "cannot load the ODBC driver: /opt/none/"},
      {"type = \"oracle\"\ndsn = \"ops\"", "data source \"ops\" not found; add it to " + (empty / "odbc.ini")}};
  for (const auto& [keys, advice] : cases) {
    const Configuration configuration(nats_source("nats://127.0.0.1:4222", "EDGE") + target_with("ledger", keys));
    const ProgramAnswer said = run_program({"/usr/bin/env", "ODBCSYSINI=" + empty.path(), "HOME=" + empty.path(),
                                            holdfast_binary(), "check", "--config", configuration.file()});
    const std::string text = said.out + said.err;
    EXPECT_EQ(said.code, 2) << text;
    EXPECT_NE(text.find(advice), std::string::npos) << text;
    EXPECT_EQ(text.find("experimental") != std::string::npos, keys.find("oracle") != std::string::npos) << text;
  }
}

TEST_F(OdbcProgram, Check_ListsTheRegisteredDrivers_AndNamesTheFileThatIsRead) {
  const TemporaryDirectory directory;
  std::ofstream(directory / "odbcinst.ini") << "[PostgreSQL Unicode]\nDriver = psqlodbcw.so\n";
  std::ofstream(directory / "own.ini") << "[plant]\nDriver = PostgreSQL\n";
  const std::string listed = R"(ODBC driver "PostgreSQL" not found (found: "PostgreSQL Unicode"); )";
  const std::pair<std::string, std::string> cases[] = {
      {"driver = 'PostgreSQL'\nhost = 'db.example'\ndatabase = 'ops'\nuser = 'u'", listed + "set `driver` to one of"},
      {"dsn = 'plant'", listed + "set Driver to one of these in the data source"},
      {"dsn = 'ops'", "not found (found: \"plant\"); add it to " + (directory / "own.ini")}};
  for (const auto& [keys, advice] : cases) {
    const Configuration configuration(nats_source("nats://127.0.0.1:4222", "EDGE") +
                                      target_with("ledger", "type = 'odbc'\ndialect = 'postgres'\n" + keys));
    const ProgramAnswer said =
        run_program({"/usr/bin/env", "ODBCSYSINI=" + directory.path(), "ODBCINI=" + (directory / "own.ini"),
                     holdfast_binary(), "check", "--config", configuration.file()});
    const std::string text = said.out + said.err;
    EXPECT_EQ(said.code, 2) << text;
    EXPECT_NE(text.find(advice), std::string::npos) << text;
    EXPECT_EQ(text.find("install"), std::string::npos) << text;
  }
}

TEST_F(OdbcProgram, MissingOrHungDrivers_BlockNeitherADataSourceNorShutdown) {
  const DatabaseServer& postgres = shared_server(DatabaseKind::postgres);
  const TemporaryDirectory directory;
  std::ofstream(directory / "odbc.ini") << fmt::format(
      "[plant]\nDriver = PostgreSQL Unicode\nServername = 127.0.0.1\nPort = {}\nDatabase = {}\n", postgres.port(),
      DatabaseServer::kDatabase);
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  JetStreamClient(edge.url()).publish_many(kSubject, 1, 300, 256);
  Appliance box(holdfast_binary(),
                {nats_source(edge.url(), kEdgeStream) + target_with("hang", oracle_keys()) +
                 target_with("absent", "type = \"odbc\"\ndialect = \"mysql\"\ndriver = \"Absent\"\n" +
                                           address_of(postgres.address())) +
                 target_with("plant", "type = \"odbc\"\ndialect = \"postgres\"\ndsn = \"plant\"\n" +
                                          login_to(postgres.address()))});
  postgres.query(box.command({"target", "schema", "plant"}).out);
  H2Server::shared().query("CREATE TABLE hang (body BLOB);\nCREATE TABLE hang_inbox (message_id VARCHAR2(200) UNIQUE)");
  box.launch({"ODBCINI=" + (directory / "odbc.ini")});
  EXPECT_TRUE(eventually([&] { return postgres.query("SELECT count(*) FROM plant") == "300\n"; }, kPatience))
      << box.log();
  const auto status_has = [&](const char* words) {
    return pretty_json_text(box.target("absent")).find(words) != std::string::npos;
  };
  EXPECT_TRUE(
      eventually([&] { return status_has("driver_missing") && status_has("set `driver` to one of these"); }, kPatience))
      << pretty_json_text(box.status());
  const std::string in_transaction = "SELECT count(*) FROM information_schema.sessions WHERE contains_uncommitted";
  EXPECT_TRUE(eventually([&] { return H2Server::shared().query(in_transaction) == "1\n"; }, kPatience));
  EXPECT_EQ(box.terminate(), 0);
  EXPECT_EQ(H2Server::shared().query("SELECT count(*) FROM hang_inbox"), "0\n");
  EXPECT_EQ(box.log().find(DatabaseServer::kPassword), std::string::npos);
}

}  // namespace
}  // namespace holdfast
