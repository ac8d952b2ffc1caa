// Checks what a released uplink has paid for failed attempts, and owes for the time (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kBudgetBytes = 64 << 10;

class ReleasedUplink : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("uplink"));
    box.configure({.tables = fmt::format("{}url = '{}'\nuplinks = ['satellite']\n[[uplink]]\nname = 'satellite'\n"
                                         "budget = '64KiB/day'\ngather = 0\nkeep_for_urgent = '0%'\n"
                                         "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n",
                                         office_target(), gateway.url(), free_port()),
                   .spool = kFixtureJournal,
                   .site = "truck"});
  }
  Json budget() const { return staged({"uplink", "list"})["uplinks"].list().at(0)["budget"]; }

  HttpStub gateway;
};

TEST_P(ReleasedUplink, SameDay_ShowsTheFailedAttempt_WithoutTheDebt) {
  set_clock(std::chrono::minutes(10));
  const Json before = written("uplinks.json")["uplinks"].list().at(0)["budget"], now = budget();
  ASSERT_GT(before["wasted_bytes"].count(), 4000U);
  ASSERT_LT(before["spent_bytes"].count(), kBudgetBytes);
  EXPECT_EQ(now["wasted_bytes"].count(), before["wasted_bytes"].count());
  EXPECT_EQ(now["spent_bytes"].count(), before["spent_bytes"].count());
}

TEST_P(ReleasedUplink, NextDay_PaysTheDebtWithHalfOfItsBudget) {
  set_clock(std::chrono::hours(24));
  const Json now = budget();
  EXPECT_EQ(now["spent_bytes"].count(), kBudgetBytes / 2);
  EXPECT_EQ(now["wasted_bytes"].count(), 0U);
}

// The pause is about seven hours.
TEST_P(ReleasedUplink, NextRequestForTheTime_WaitsForThePause) {
  set_clock(std::chrono::hours(6), Kernel::unsynchronised);
  EXPECT_EQ(run_staged({"sync"}).code, 75);
  EXPECT_EQ(gateway.requests(), 0);
  set_clock(std::chrono::hours(8), Kernel::unsynchronised);
  ASSERT_NO_FATAL_FAILURE(start_staged());
  EXPECT_TRUE(eventually([&] { return gateway.requests() > 0; }));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedUplink, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast
