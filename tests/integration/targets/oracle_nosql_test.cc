// The program with an oracle_nosql target: its configuration, schema, delivery and certification. The proxy is
// simulated.
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "tests/forwarder/targets/oracle_nosql/nosql_proxy.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"

namespace holdfast {
namespace {

using State = NosqlProxy::State;
using Names = std::vector<std::string>;

std::string nosql_target(const std::string& endpoint, const std::string& more) {
  return fmt::format("[[target]]\nname = \"store\"\ntype = \"oracle_nosql\"\nendpoint = \"{}\"\n{}\n", endpoint, more);
}

class OracleNosqlProgram : public testing::Test {
 protected:
  OracleNosqlProgram() {
    proxy_.change([](State& state) { state.password = "s3cret word"; });
    std::ofstream(directory_ / "password") << "s3cret word\n";
  }
  std::string target(const std::string& more) const {
    return nosql_target(
        proxy_.url() + '/',
        fmt::format("table = \"records\"\nuser = \"edge\"\npassword_file = \"{}\"\n{}", directory_ / "password", more));
  }
  Certified certify(const std::string& more = "") const {
    return Configuration(target("timeout = \"2s\"\nconnect_timeout = \"2s\"\n" + more) +
                         route({"telemetry.>"}, {"store"}))
        .certify({"--target", "store"});
  }

  const TemporaryDirectory directory_;
  NosqlProxy proxy_;
};

TEST_F(OracleNosqlProgram, InvalidConfiguration_IsRefusedAtItsKey) {
  const auto errors = [](const std::string& endpoint, const std::string& more) {
    std::string text;
    const LoadedConfig loaded =
        parse_config("[appliance]\nsite = \"a\"\n[spool]\nkey_file = \"/k\"\n" +
                     nats_source("nats://127.0.0.1:4222", "EDGE") + nosql_target(endpoint, more));
    for (const Finding& finding : loaded.errors) text += finding_text("h.toml", finding) + '\n';
    return text;
  };
  const std::string endpoint = "https://nosql.example", table = "table = \"t\"\n";
  for (const char* policy : {"fail", "skip", "replace", "fail_existing", "skip_existing", "overwrite"})
    EXPECT_EQ(errors("127.0.0.1:8080", fmt::format("{}on_existing = \"{}\"", table, policy)), "");
  for (const char* wrong : {"http://nosql.example", "https://nosql.example/V2"})
    EXPECT_NE(errors(wrong, table).find("target.endpoint: "), std::string::npos) << wrong;
  for (const char* wrong : {"", "table = \"t; DROP TABLE t\"", "table = \"1t\"", "table = \"ns:t\""})
    EXPECT_NE(errors(endpoint, wrong).find("target.table: "), std::string::npos) << wrong;
  for (const std::string& wrong :
       Names{"namespace = \"a:b\"", "key_column = \"a b\"", "value_column = \"RECORD_KEY\"", "user = \"edge\"",
             "user = \"a:b\"\npassword_file = \"/p\"", "password_file = \"/p\"", "on_existing = \"merge\"",
             "key_prefix = \"" + std::string(129, 'p') + '"'}) {
    const std::string key = "target." + wrong.substr(0, wrong.find(' ')) + ": ";
    EXPECT_NE(errors(endpoint, table + wrong).find(key), std::string::npos) << wrong;
  }
}

TEST_F(OracleNosqlProgram, ConfiguredTable_IsPrintedAndFilled_OnceThePasswordIsRight) {
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) +
                                    target("namespace = \"fleet\"\nkey_column = \"id\"\nvalue_column = \"doc\"\n"
                                           "key_prefix = \"edge/\"\nsync_replicas = true")});
  EXPECT_EQ(box.command({"target", "schema", "store"}).out,
            "CREATE NAMESPACE IF NOT EXISTS fleet;\n"
            "CREATE TABLE IF NOT EXISTS fleet:records (\n  id STRING,\n  doc JSON,\n  PRIMARY KEY (id)\n);\n");
  const ProgramAnswer checked = box.command({"check"});
  EXPECT_EQ(checked.code, 0) << checked.err;
  EXPECT_EQ((checked.out + checked.err).find("experimental"), std::string::npos) << checked.err;

  proxy_.change([](State& state) {
    state.table = "fleet:records";
    state.key_column = "id";
    state.columns = {{"id", "STRING"}, {"doc", "JSON"}};
    state.password = "changed word";
  });
  JetStreamClient(edge.url()).publish_many(kSubject, 1, 200, 64);
  box.start();
  const auto status = [&] { return pretty_json_text(box.status()); };
  ASSERT_TRUE(eventually([&] { return status().find("credentials_refused") != std::string::npos; }, kPatience));
  EXPECT_EQ((status() + box.log()).find("s3cret"), std::string::npos);
  std::ofstream(directory_ / "new") << "changed word\n";
  ASSERT_EQ(std::rename((directory_ / "new").c_str(), (directory_ / "password").c_str()), 0);
  ASSERT_TRUE(delivered(box, 200)) << status();

  const State state = proxy_.state();
  EXPECT_EQ(state.failed_logins, 1);
  ASSERT_EQ(state.rows.size(), 200U);
  const auto& [key, row] = *state.rows.begin();
  EXPECT_EQ(key, "edge/" + std::string(nson_at(nson_of(row), {"doc", "key"}).bytes));
  EXPECT_EQ(nson_at(nson_of(std::string_view(state.requests.back().body).substr(2)), {"p", "du"}).integer, 53);
}

TEST_F(OracleNosqlProgram, Certify_ReadsTheRowsBack_AndRemovesThem) {
  proxy_.change([](State& state) { state.rows["of another writer"] = ""; });
  const Certified certified = certify();
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe") << certified;
  EXPECT_EQ(certified.with("passed"),
            (Names{"delivery", "content", "repeat", "concurrent", "batch", "lost_answer", "unreachable", "slow_answer",
                   "silence", "in_the_end", "other_content", "removal"}))
      << certified;
  EXPECT_EQ(proxy_.state().rows.size(), 1U);
}

TEST_F(OracleNosqlProgram, Certify_FindsAStoreThatConfirmsWithoutStoring) {
  proxy_.change([](State& state) {
    state.intercept = [](State& now, int, const StubRequest&) {
      now.rows.clear();
      return std::nullopt;
    };
  });
  const Certified certified = certify();
  EXPECT_EQ(certified.answer["safety"].text(), "not_safe") << certified;
}

TEST_F(OracleNosqlProgram, Certify_WithAWrongPassword_DoesNotLockTheAccount) {
  proxy_.change([](State& state) { state.password = "other"; });
  const Certified certified = certify();
  EXPECT_NE(certified.code, 0);
  EXPECT_NE(pretty_json_text(certified.answer).find("credentials_refused"), std::string::npos) << certified;
  EXPECT_LE(proxy_.state().failed_logins, 3);
}

}  // namespace
}  // namespace holdfast
