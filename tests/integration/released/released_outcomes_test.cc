// Continues the outcomes of messages that a released hub and its device kept (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

class ReleasedOutcomes : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("outcomes"));
    set_clock(std::chrono::minutes(10));
    box.configure(
        {.tables = fmt::format("{}url = 'http://127.0.0.1:{}'\n{}keep_order = true\n{}{}"
                               "[[source]]\nname = 'hub'\ntype = 'gateway'\ntarget = 'office'\n"
                               "[[route]]\nsources = ['hub']\nsubjects = ['>']\n"
                               "targets = ['picky', 'late', 'down']\n",
                               office_target(), port, picky.target("picky"), api.target("late"), api.target("down")),
         .spool = kFixtureJournal,
         .site = "truck"});
    configure_gateway(fmt::format("listen = '127.0.0.1:{}'\n{}", port, hub.target("api")));
  }

  Json message(const std::string& id) const {
    const Json listed = staged_gateway({"outbox", "list"});
    for (const Json& one : listed["messages"].list()) {
      if (one["id"].text() == id) return one;
    }
    return {};
  }

  const int port = free_port();
  Receiver picky;
};

TEST_P(ReleasedOutcomes, Outbox_ListsEachOutcome) {
  for (const char* id : {"delivered", "failed", "expired"}) EXPECT_EQ(message(id)["outcome"].text(), id);
  EXPECT_EQ(message("unreported")["outcome"].text(), "waiting");
  EXPECT_EQ(message("failed")["reason"].text(), "rejected");
  EXPECT_EQ(message("failed")["http_status"].count(), 400U);
}

TEST_P(ReleasedOutcomes, Device_ReportsTheSavedOutcome_AndRepeatsNoRejectedMessage) {
  const std::string log = path("gateway.log");
  Program gateway;
  gateway.start({holdfast_binary(), "gateway", "--config", path("gateway.toml")}, {log, log}, staged_environment());
  ASSERT_TRUE(eventually([&] { return web_request(port, "/").status != 0; })) << file_text(log);
  const ProgramAnswer synced = run_staged({"sync"});
  EXPECT_EQ(synced.code, 1) << "the rejected message goes to the quarantine";
  EXPECT_TRUE(parse_json(synced.out).value_or(Json())["delivered"].flag());
  EXPECT_EQ(message("unreported")["outcome"].text(), "delivered");
  EXPECT_EQ(api.take(), (PayloadsByKey{{message("shared")["key"].text(), "2"}}));
  EXPECT_TRUE(picky.take().empty());
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedOutcomes, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast
