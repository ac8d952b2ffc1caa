// Reads the field history of a released SQL target (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedFields : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("fields"));
    set_clock(std::chrono::minutes(10));
    box.configure({fmt::format("[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\n"
                               "database = 'postgres'\nuser = 'postgres'\n[[target.table]]\ntable = 'orders'\n"
                               "columns = {{ amount = 'field:amount', number = 'field:number' }}\n",
                               free_port()),
                   kFixtureJournal});
  }
};

TEST_P(ReleasedFields, RenamedField_KeepsItsWarning) {
  const std::string alert = alert_text(run_staged({"status"}), "column_never_filled");
  EXPECT_NE(alert.find("field:amount"), std::string::npos) << alert;
  EXPECT_EQ(alert.find("field:number"), std::string::npos) << alert;
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedFields, testing::Values("0.6.0"));

}  // namespace
}  // namespace holdfast
