// `holdfast certify` over real databases: tables as `holdfast target schema` prints them, and tables that are unsafe.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include <future>
#include <map>

#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/paths.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

using Names = std::vector<std::string>;

// An order is nothing that a table has.
const Names kAll{"delivery",    "content",     "repeat",  "concurrent", "batch",         "lost_answer",
                 "unreachable", "slow_answer", "silence", "in_the_end", "other_content", "removal"};

class CertifySql : public testing::TestWithParam<DatabaseKind> {
 protected:
  void SetUp() override {
    if (const std::string why = DatabaseServer::why_none(GetParam()); !why.empty()) GTEST_SKIP() << why;
    // Only a server that syncs is safe.
    static std::map<DatabaseKind, DatabaseServer> servers;
    server_ =
        &servers.try_emplace(GetParam(), DatabaseServerOptions{.dialect = GetParam(), .syncs = true}).first->second;
    static int tests = 0;
    prefix_ = fmt::format("t{}_", ++tests);
  }

  void use_server_that_does_not_sync() { server_ = &shared_server(GetParam()); }
  void use_pooler() { pooler_ = std::make_unique<PgBouncer>(*server_, 4); }
  int port() const { return pooler_ ? pooler_->port() : server_->port(); }
  bool postgres() const { return GetParam() == DatabaseKind::postgres; }
  std::string table(const std::string& of) const { return prefix_ + of; }
  std::string query(const std::string& statements) const { return server_->query(statements); }
  std::string rows(const std::string& of) const { return query("SELECT count(*) FROM " + table(of)); }

  Configuration ledger(const std::string& of, const std::string& more) const {
    return Configuration(fmt::format("[[target]]\nname = \"ledger\"\ntype = \"{}\"\nhost = \"127.0.0.1\"\nport = {}\n"
                                     "database = \"{}\"\nuser = \"{}\"\npassword_file = \"{}\"\n{}"
                                     "[[target.table]]\ntable = \"{}\"\n{}\n",
                                     postgres() ? "postgres" : "mysql", port(), DatabaseServer::kDatabase,
                                     DatabaseServer::kUser, server_->password_file(), kShortSqlTimeouts, table(of),
                                     more) +
                         route({"telemetry.>"}, {"ledger"}));
  }
  Configuration inbox(const std::string& of = "effects") const {
    return ledger(of, fmt::format("inbox = \"{}\"\ncolumns = {{ body = \"payload\" }}", table(of + "_inbox")));
  }
  static std::string schema(const Configuration& configuration) {
    const ProgramAnswer printed =
        run_program({holdfast_binary(), "target", "schema", "ledger", "--config", configuration.file()});
    EXPECT_EQ(printed.code, 0) << printed.err;
    return printed.out;
  }
  Certified certify(const Configuration& configuration) const { return configuration.certify({"--target", "ledger"}); }

 private:
  DatabaseServer* server_ = nullptr;
  std::unique_ptr<PgBouncer> pooler_;
  std::string prefix_;
};
INSTANTIATE_TEST_SUITE_P(Databases, CertifySql, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql),
                         [](const auto& chosen) {
                           return chosen.param == DatabaseKind::postgres ? "Postgres" : "Mariadb";
                         });

// Side by side: most of it is waiting for a database that does not answer.
TEST_P(CertifySql, TablesAsTheyArePrinted_AreSafe_AndAreLeftAsTheyWere) {
  const Configuration claims = inbox("claims");
  const Configuration inserts = ledger("inserts", "mode = \"insert\"\ncolumns = { body = \"payload:text\" }");
  const Configuration states = ledger("states", "mode = \"upsert\"\ncolumns = { body = \"payload\" }");
  const std::vector<const Configuration*> tables{&claims, &inserts, &states};
  std::vector<std::future<Certified>> runs;
  std::size_t refused_text = 0;
  for (const Configuration* one : tables) {
    query(schema(*one));
    runs.push_back(std::async(std::launch::async, [this, one] { return certify(*one); }));
  }
  for (std::size_t at = 0; at < runs.size(); ++at) {
    const Certified certified = runs[at].get();
    const bool replaces = tables[at] == &states;
    EXPECT_EQ(certified.code, 0) << certified;
    EXPECT_EQ(certified.answer["safety"].text(), replaces ? "safe_with_conditions" : "safe") << certified;
    EXPECT_EQ(certified.with("conditional"), replaces ? Names{"other_content"} : Names{}) << certified;
    Names passed = certified.with("passed");
    if (replaces) passed.insert(passed.end() - 1, "other_content");
    refused_text += std::erase(passed, "unencodable");
    EXPECT_EQ(passed, kAll) << certified;
    EXPECT_EQ(certified.with("not_applicable"), Names{"order"}) << certified;
  }
  EXPECT_EQ(refused_text, 1u) << "one of them has a column of text";
  for (const char* name : {"claims", "claims_inbox", "inserts", "states"}) EXPECT_EQ(rows(name), "0\n") << name;
}

TEST_P(CertifySql, ServerThatDoesNotSync_IsSafeOnlyWithACondition) {
  use_server_that_does_not_sync();
  const Configuration weak = inbox("weak");
  query(schema(weak));
  const Certified certified = certify(weak);
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  const char* setting = postgres() ? "fsync" : "innodb_flush_method";
  EXPECT_NE(pretty_json_text(certified.answer).find(setting), std::string::npos) << certified;
}

class CertifyPooled : public CertifySql {};
INSTANTIATE_TEST_SUITE_P(Postgres, CertifyPooled, testing::Values(DatabaseKind::postgres));

TEST_P(CertifyPooled, TableBehindPgBouncer_IsSafe) {
  if (!PgBouncer::installed()) GTEST_SKIP() << "pgbouncer is not installed";
  use_pooler();
  const Configuration pooled = ledger("pooled", "columns = { body = \"payload\" }\ntypes = { body = \"text\" }");
  query(schema(pooled));
  const Certified certified = certify(pooled);
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_EQ(certified.with("passed"), kAll) << certified;
  EXPECT_EQ(rows("pooled"), "0\n");
}

TEST_P(CertifySql, ATableThatKeepsEveryCopy_IsNotSafe) {
  const Configuration copies =
      ledger("copies", "mode = \"append\"\nallow_duplicates = true\ncolumns = { k = \"key\", body = \"payload\" }");
  query(schema(copies));
  const Certified certified = certify(copies);
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "not_safe") << certified;
  EXPECT_EQ(certified.with("failed"),
            (Names{"repeat", "concurrent", "batch", "lost_answer", "slow_answer", "in_the_end"}))
      << certified;
  EXPECT_EQ(rows("copies"), "0\n") << "second copies are removed, too";
}

TEST_P(CertifySql, ATableThatKeepsEveryCopy_AndNoKey_IsNotSafe_AndGetsNothing) {
  const Configuration copies =
      ledger("copies", "mode = \"append\"\nallow_duplicates = true\ncolumns = { body = \"payload\" }");
  query(schema(copies));
  const Certified certified = certify(copies);
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.with("failed"), Names{"configuration"}) << certified;
  EXPECT_FALSE(certified.answer["may_be_left"].flag());
  EXPECT_EQ(rows("copies"), "0\n") << "what could not be removed is not sent";
}

// Where the target looks, and sends nothing: the verdict is of the table, not of the moment.
TEST_P(CertifySql, ATableThatCouldHaveOneTwice_IsNotSafe) {
  const std::string key = postgres() ? "text COLLATE \"C\"" : "VARCHAR(200) CHARACTER SET ascii COLLATE ascii_bin";
  const std::string body = postgres() ? "body bytea" : "body LONGBLOB";
  struct Case {
    std::string name, inbox, more, code;
  };
  const std::vector<Case> cases{
      {"unkeyed", "CREATE TABLE {} (message_id " + key + ")", "", "no_unique_key"},
      {"short", "CREATE TABLE {} (message_id varchar(50) NOT NULL PRIMARY KEY)", "", "key_not_exact"},
      {"unsafe",
       std::string(postgres() ? "CREATE UNLOGGED" : "CREATE") + " TABLE {} (message_id " + key +
           " NOT NULL PRIMARY KEY)",
       postgres() ? "" : " ENGINE = MyISAM", "table_not_transactional"}};
  for (const Case& one : cases) {
    const Configuration configuration = inbox(one.name);
    query(fmt::format("CREATE TABLE {} ({});", table(one.name), body) +
          fmt::format(fmt::runtime(one.inbox), table(one.name + "_inbox")) + one.more);
    const Certified certified = certify(configuration);
    EXPECT_EQ(certified.code, 1) << one.name << '\n' << certified;
    EXPECT_EQ(certified.with("failed"), Names{"delivery"}) << one.name << '\n' << certified;
    EXPECT_NE(certified.property("delivery")["reason"].text().find(one.code), std::string::npos) << certified;
    EXPECT_EQ(rows(one.name), "0\n");
  }
}

TEST_P(CertifySql, ATableThatKeepsSomethingElse_IsNotSafe) {
  const Configuration altered = inbox("altered");
  query(schema(altered));
  const std::string on = fmt::format("TRIGGER {} BEFORE INSERT ON {} FOR EACH ROW ", table("alter"), table("altered"));
  query(postgres() ? fmt::format("CREATE FUNCTION {0}() RETURNS trigger AS 'BEGIN NEW.body = NEW.body || ''!''::bytea; "
                                 "RETURN NEW; END' LANGUAGE plpgsql; CREATE {1} EXECUTE FUNCTION {0}()",
                                 table("change"), on)
                   : "CREATE " + on + "SET NEW.body = CONCAT(NEW.body, '!')");
  const Certified certified = certify(altered);
  EXPECT_EQ(certified.code, 1) << certified;
  EXPECT_EQ(certified.with("failed"), Names{"delivery"}) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("record differs"), std::string::npos) << certified;
  EXPECT_EQ(rows("altered"), "0\n");
}

TEST_P(CertifySql, RowsThatCannotBeRemoved_AreAnnouncedBeforeAnyIsSent) {
  const auto warns_first = [&](const std::string& name, const std::string& columns) {
    const std::string keys = fmt::format("inbox = \"{}\"\ncolumns = {}", table(name + "_inbox"), columns);
    const Configuration one = ledger(name, keys);
    query(schema(one));
    const std::string talk = one.certify({"--target", "ledger", "--timeout", "1s"}).talk;
    return talk.find("cannot be removed from ledger: no column of table " + table(name)) < talk.find("checking:");
  };
  EXPECT_TRUE(warns_first("anonymous", "{ topic = \"subject\" }"));
  EXPECT_FALSE(warns_first("keyed", "{ topic = \"subject\", id = \"key\" }"));
}

TEST_P(CertifySql, WithoutItsTables_ItIsNotProven) {
  const Configuration missing = ledger(
      "missing", fmt::format("subjects = [\"telemetry.a.>\"]\ninbox = \"{}\"\ncolumns = {{ body = \"payload\" }}",
                             table("missing_inbox")));
  auto other = std::async(std::launch::async, [&] {
    return missing.certify({"--target", "ledger", "--subject", "b"});
  });
  const Certified certified = certify(missing);
  EXPECT_EQ(certified.answer["subject"].text(), "telemetry.a.certify");
  EXPECT_NE(other.get().property("delivery")["reason"].text().find("--subject"), std::string::npos);
  EXPECT_EQ(certified.code, 75) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("no_table"), std::string::npos) << certified;
  for (const char* part : {"missing_inbox: table not found", "`holdfast target schema` prints the tables"})
    EXPECT_NE(certified.property("delivery")["reason"].text().find(part), std::string::npos) << certified;
}

}  // namespace
}  // namespace holdfast
