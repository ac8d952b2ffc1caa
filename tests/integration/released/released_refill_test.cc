// Continues the refills that a released device and a released hub began (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedRefill : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("refill"));
    set_clock(std::chrono::minutes(10));
    box.configure({.tables = api.target("api") + "ignores_repeats = true\n",
                   .spool = std::string(kFixtureJournal) + "\nkeep_delivered = '30d'",
                   .site = "test"});
    configure_gateway(
        fmt::format("[spool]\nkey_file = 'hub.key'\n{}\n[control]\nsocket = 'hub.sock'\n{}ignores_repeats = true\n",
                    kFixtureJournal, hub.target("api")));
  }

  static std::string states(const Json& list) {
    std::string text;
    for (const Json& refill : list["refills"].list())
      text += fmt::format("{} {};", refill["state"].text(), refill["sent"].count());
    return text;
  }
  static PayloadsByKey kept_messages() {
    PayloadsByKey all = messages("live", 1, 10);
    all.emplace("req:test:in::/live:11", numbered_lines(30'000));
    return all;
  }
};

TEST_P(ReleasedRefill, QueuedCopies_ArriveUnderTheirFirstKeys) {
  EXPECT_EQ(states(staged({"refill", "list"})), "done 11;sending 0;");
  staged({"sync"});
  EXPECT_EQ(api.take(), kept_messages());
  EXPECT_EQ(states(staged({"refill", "list"})), "done 11;done 11;");
  EXPECT_TRUE(staged({"audit"})["balanced"].flag());
}

TEST_P(ReleasedRefill, KeptRecords_AreSentAgain) {
  staged({"sync"});
  api.take();
  staged({"refill", "start", "--target", "api", "--since", "1h"});
  staged({"sync"});
  EXPECT_EQ(api.take(), kept_messages());
  EXPECT_EQ(states(staged({"refill", "list"})), "done 11;done 11;done 11;");
}

TEST_P(ReleasedRefill, Hub_ListsItsRequests_AndDeliversItsCopies) {
  EXPECT_EQ(states(staged_gateway({"refill", "list"})), "sending 0;waiting 0;");
  staged_gateway({"sync"});
  EXPECT_EQ(hub.take(), messages("live", 1, 5, "truck"));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedRefill, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast
