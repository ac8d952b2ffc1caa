// Certification of targets whose row or key is not named by the idempotency key. Existing data must stay untouched.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include <fstream>

#include "appliance/service/config/config_file.h"
#include "forwarder/certify/certification.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

using Names = std::vector<std::string>;

constexpr const char* kByRefund = "effect_key = { payload_field = \"refund.id\" }\n";
constexpr const char* kRefund = R"({"refund":{"id":"R1"},"amount":1})";

// Connects through the Unix socket, which skips the slow tests of link faults.
class CertifyKeyedTable : public testing::TestWithParam<DatabaseKind> {
 protected:
  void SetUp() override {
    if (const std::string why = DatabaseServer::why_none(GetParam()); !why.empty()) GTEST_SKIP() << why;
  }

  static DatabaseServer& server() { return shared_server(GetParam()); }

  void create(const std::string& settings) {
    static int tables = 0;
    table_ = fmt::format("keyed{}", ++tables);
    configuration_ = std::make_unique<Configuration>(
        fmt::format("[[target]]\nname = \"ledger\"\ntype = \"{}\"\nhost = \"{}\"\nport = {}\ndatabase = \"{}\"\n"
                    "user = \"{}\"\npassword_file = \"{}\"\n[[target.table]]\ntable = \"{}\"\n{}\n",
                    GetParam() == DatabaseKind::postgres ? "postgres" : "mysql", server().socket(), server().port(),
                    DatabaseServer::kDatabase, DatabaseServer::kUser, server().password_file(), table_, settings) +
        route({"payments.>"}, {"ledger"}));
    const ProgramAnswer schema =
        run_program({holdfast_binary(), "target", "schema", "ledger", "--config", configuration_->file()});
    ASSERT_EQ(schema.code, 0) << schema.err;
    server().query("DROP TABLE IF EXISTS inbox;" + schema.out);
  }

  void insert(const std::string& columns, const std::string& values) const {
    server().query(fmt::format("INSERT INTO {} ({}) VALUES ({})", table_, columns, values));
  }
  std::string select(const std::string& what) const {
    return server().query(fmt::format("SELECT {} FROM {}", what, table_));
  }

  Certified certify(const std::string& sample, Names arguments = {}) const {
    arguments.insert(arguments.end(), {"--target", "ledger"});
    if (!sample.empty()) {
      std::ofstream(directory_ / "sample") << sample;
      arguments.insert(arguments.end(), {"--payload", directory_ / "sample"});
    }
    return configuration_->certify(arguments);
  }

  static void expect_certified(const Certified& certified) {
    EXPECT_EQ(certified.code, 0) << certified;
    for (const char* name : {"delivery", "repeat", "concurrent", "batch", "in_the_end", "removal"})
      EXPECT_EQ(certified.verdict(name), "passed") << name << '\n' << certified;
  }

 private:
  const TemporaryDirectory directory_;
  std::string table_;
  std::unique_ptr<Configuration> configuration_;
};
INSTANTIATE_TEST_SUITE_P(Databases, CertifyKeyedTable, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql),
                         [](const auto& chosen) {
                           return chosen.param == DatabaseKind::postgres ? "Postgres" : "Mariadb";
                         });

TEST_P(CertifyKeyedTable, SampleOfAnExistingRow_IsCertified_AndTheRowStays) {
  for (const char* mode : {"inbox", "merge", "insert_ignore"}) {
    SCOPED_TRACE(mode);
    create(fmt::format("mode = \"{}\"\n{}columns = {{ amount = \"field:amount\" }}", mode, kByRefund));
    insert("effect_key, amount", "'field:refund.id:string:R1', '500'");
    expect_certified(certify(kRefund));
    EXPECT_EQ(select("effect_key, amount"), "field:refund.id:string:R1|500\n");
  }
}

TEST_P(CertifyKeyedTable, SameEffect_PassesOnlyIfOtherValuesAreRejected) {
  const std::string columns = "columns = { amount = \"field:amount\" }\n";
  for (const std::string keys : {kByRefund, "mode = 'insert_ignore'\neffect_key = ['site', 'field:refund.id']\n"}) {
    create(keys + columns);
    const Certified certified = certify(kRefund);
    expect_certified(certified);
    EXPECT_EQ(certified.verdict("same_effect"), "passed") << certified;
    EXPECT_EQ(select("count(*)") + server().query(keys == kByRefund ? "SELECT count(*) FROM inbox" : "SELECT 0"),
              "0\n0\n");
  }
  create(kByRefund + columns + "may_differ = ['*']");
  EXPECT_EQ(certify(kRefund).verdict("same_effect"), "conditional");
}

TEST_P(CertifyKeyedTable, TableOfFieldsOnly_IsCertifiedWithoutASample) {
  create(std::string(kByRefund) + "columns = { amount = \"field:amount\" }");
  const Certified certified = certify("");
  expect_certified(certified);
  EXPECT_EQ(certified.verdict("same_effect"), "passed") << certified;
}

TEST_P(CertifyKeyedTable, WithoutASample_IsCertified) {
  for (const std::string key : {kByRefund, "effect_key = \"message_id\"\n"}) {
    SCOPED_TRACE(key);
    create(key + "mode = \"insert\"\ncolumns = { body = \"payload:text\" }");
    const Certified certified = certify("");
    expect_certified(certified);
    EXPECT_EQ(certified.verdict("content"), "passed") << certified;
    EXPECT_EQ(certified.verdict("other_content"), "passed") << certified;
    EXPECT_EQ(select("count(*)"), "0\n");
  }
}

TEST_P(CertifyKeyedTable, OnlyTheKeyFieldOfTheSampleChanges) {
  create(std::string(kByRefund) + "columns = { body = \"payload:text\" }");
  const std::string before = R"({"id":"R1","a":[{"refund":{"id":"R1"}}],"b":"{\"","refund":{"c":{"id":1},"\u0069d" : )";
  const std::string after = R"( },"amount":1.10})";
  const Certified certified = certify(before + R"("R\"1")" + after, {"--keep"});
  const std::string run = certified.answer["run"].text();
  // MariaDB's client would escape backslashes.
  const std::string bodies = select("replace(body, chr(92), '/')");
  std::string expected = fmt::format("{}\"certify-{}-1\"{}\n", before, run, after);
  std::ranges::replace(expected, '\\', '/');
  EXPECT_NE(bodies.find(expected), std::string::npos) << bodies << certified;
}

TEST_P(CertifyKeyedTable, GeneratedKeysFitTheColumn_AndAreRemovedLaterWithoutTheSample) {
  const char* uuid = GetParam() == DatabaseKind::postgres ? "uuid" : "char(36)";
  const std::vector<std::pair<std::string, std::string>> cases{
      {"text", R"("R1")"}, {"bigint", "17"}, {uuid, R"("0F1E2D3C-0000-4000-8000-000000000001")"}};
  for (const auto& [type, value] : cases) {
    SCOPED_TRACE(type);
    create(
        fmt::format("{}columns = {{ id = \"field:refund.id\", amount = \"field:amount\" }}\n"
                    "required = [\"amount\"]\ntypes = {{ id = \"{}\" }}",
                    kByRefund, type));
    const Certified kept = certify(R"({"amount":1,"refund":{"id":)" + value + "}}", {"--keep"});
    EXPECT_EQ(kept.code, 0) << kept;
    EXPECT_NE(select("count(*)"), "0\n");
    EXPECT_EQ(certify("", {"--remove", kept.answer["run"].text()}).code, 0);
    EXPECT_EQ(select("count(*)"), "0\n");
    EXPECT_EQ(server().query("SELECT count(*) FROM inbox"), "0\n");
  }
}

TEST_P(CertifyKeyedTable, ColumnThatRefusesGeneratedKeys_IsUnproven_WithAdvice) {
  create(std::string(kByRefund) + "columns = { id = \"field:refund.id\" }\ntypes = { id = \"varchar(8)\" }");
  const Certified certified = certify(kRefund);
  EXPECT_EQ(certified.code, 75) << certified;
  EXPECT_NE(certified.property("delivery")["reason"].text().find("copy of the table"), std::string::npos) << certified;
}

TEST_P(CertifyKeyedTable, SampleWhoseKeyCannotBeReplaced_IsNotSent) {
  create("mode = \"merge\"\neffect_key = { payload_field = \"payload\" }\ncolumns = { site = \"site\" }");
  insert("effect_key, site", "'field:payload:string:R1', 'theirs'");
  for (const char* sample : {"R1", R"({"other":1})", R"({"payload":{}})", R"({"payload":1,"payload":2})"}) {
    const Certified certified = certify(sample);
    EXPECT_EQ(certified.code, 75) << certified;
    EXPECT_NE(certified.property("delivery")["reason"].text().find("give a JSON sample"), std::string::npos)
        << certified;
    EXPECT_FALSE(certified.answer["may_be_left"].flag());
    EXPECT_EQ(select("site"), "theirs\n") << sample;
  }
}

TEST(CertifyKeyedBucket, ExistingValueOfTheTemplatesKey_Stays) {
  for (const std::string policy : {"replace", "fail", "skip"}) {
    SCOPED_TRACE(policy);
    NatsServer hub;
    JetStreamClient client(hub.url());
    const char* bucket = R"({"name":"KV_STATE","subjects":["$KV.STATE.>"],"max_msgs_per_subject":1,"discard":"new",)"
                         R"("deny_delete":true,"allow_rollup_hdrs":true})";
    ASSERT_TRUE(client.connection().request(create_stream_subject("KV_STATE"), bucket, kPatience).ok());
    client.publish("$KV.STATE.truck-07/state", "theirs");
    const Configuration configuration(
        nats_target("hub", hub.url(), "bucket = \"STATE\"\nkey = \"{site}/{1}\"\non_existing = \"" + policy + '"') +
        route({"state.>"}, {"hub"}));
    const LoadedConfig loaded = load_config(configuration.file());
    ASSERT_TRUE(loaded.ok());
    CertificationOptions options;
    options.site = "truck-07";
    options.run = "0f1e2d3c";
    options.subject = "state.certify";
    CertifiedTarget target = make_certified_target(loaded.config.targets.front(), options.subject);
    target.upstream_address.clear();  // skips the slow tests of link faults
    const CertificationReport report = certify(std::move(target), options);
    EXPECT_EQ(report.safety, Safety::safe_with_conditions);
    EXPECT_EQ(std::ranges::count(report.properties, "shared_key", &Property::name), 1);
    Names values;
    for (const SeenMessage& message : client.read_all("KV_STATE")) {
      if (message.header("KV-Operation").empty()) values.push_back(message.subject + '=' + message.payload);
    }
    EXPECT_EQ(values, Names{"$KV.STATE.truck-07/state=theirs"});
  }
}

TEST(CertifyWithoutDriver, ReportsThatNothingWasSent) {
  const Configuration configuration(
      "[[target]]\nname = \"ledger\"\ntype = \"oracle\"\ndriver = \"/nonexistent/libsqora.so\"\nhost = \"127.0.0.1\"\n"
      "database = \"ops\"\nuser = \"box\"\n[[target.table]]\ntable = \"t\"\ncolumns = { body = \"payload\" }\n" +
      route({"payments.>"}, {"ledger"}));
  const Certified certified = configuration.certify({"--target", "ledger", "--timeout", "2s"});
  EXPECT_EQ(certified.code, 75) << certified;
  EXPECT_EQ(certified.verdict("removal"), "not_applicable") << certified;
  EXPECT_FALSE(certified.answer["may_be_left"].flag()) << certified;
}

}  // namespace
}  // namespace holdfast
