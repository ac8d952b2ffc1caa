// Reads the field history of a released SQL target (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

class ReleasedFields : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("fields"));
    set_clock(std::chrono::minutes(10));
    configure(free_port());
  }

  void configure(int port, const std::string& login = "", const std::string& source = "") {
    box.configure({fmt::format("{}[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\n"
                               "database = '{}'\nuser = '{}'\n{}[[target.table]]\ntable = 'orders'\n"
                               "columns = {{ amount = 'field:amount', number = 'field:number' }}\n",
                               source, port, DatabaseServer::kDatabase, DatabaseServer::kUser, login),
                   kFixtureJournal});
  }
};

TEST_P(ReleasedFields, RenamedField_KeepsItsWarning) {
  const std::string alert = alert_text(run_staged({"status"}), "column_never_filled");
  EXPECT_NE(alert.find("field:amount"), std::string::npos) << alert;
  EXPECT_EQ(alert.find("field:number"), std::string::npos) << alert;
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedFields, testing::Values(kRelease060));
INSTANTIATE_TEST_SUITE_P(Extended, ReleasedFields, testing::Values("0.7.0"));

using ReleasedOptionalField = ReleasedFields;

// Only in the fixture of 0.7.0 has `number` been absent before, and returned.
TEST_P(ReleasedOptionalField, AbsenceBesideANewField_IsARename_UnlessTheFieldIsOptional) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  const DatabaseServer& database = shared_server(DatabaseKind::postgres);
  const int port = free_port();
  configure(database.port(), fmt::format("tls = 'off'\npassword_file = '{}'\n", database.password_file()),
            fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nsplit = 'lines'\n", port));
  database.query(fmt::format("DROP SCHEMA public CASCADE; CREATE SCHEMA public AUTHORIZATION {0}; SET ROLE {0}; {1}",
                             DatabaseServer::kUser, box.command({"target", "schema", "db"}).out));
  ASSERT_NO_FATAL_FAILURE(start_staged());
  for (const auto& [field, rows] : {std::pair("number", 30), std::pair("code", 110)}) {
    std::string lines;
    for (int row = 1; row <= rows; ++row) lines += fmt::format("{{\"{}\":{},\"amount\":5}}\n", field, row);
    ASSERT_EQ(run_program({"curl", "-sSf", "--data-binary", lines, fmt::format("127.0.0.1:{}/orders", port)}).code, 0);
    staged({"sync"});
  }
  ASSERT_EQ(box.terminate(), 0);
  const std::string alert = alert_text(run_staged({"status"}), "column_never_filled");
  EXPECT_EQ(alert.find("field:number") == std::string::npos, version() == "0.7.0") << alert;
}

INSTANTIATE_TEST_SUITE_P(Extended, ReleasedOptionalField, testing::Values(kRelease060, "0.7.0"));

}  // namespace
}  // namespace holdfast
