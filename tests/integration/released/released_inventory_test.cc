// Checks what a released spool knows of its removed and its missing records (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

class ReleasedInventory : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("inventory"));
    set_clock(std::chrono::minutes(10));
    box.configure(
        {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}", port, api.target("api")),
         kFixtureJournal});
  }

  void remove_index() const {
    ASSERT_TRUE(std::filesystem::remove(box.spool() + "/index.sqlite3"));
    std::filesystem::remove(box.spool() + "/index.sqlite3-wal");
  }
  // Repeats the request.
  std::string fate(const std::string& target, int number) const {
    const std::string request =
        post_request(target, std::to_string(number),
                     fmt::format("Idempotency-Key: {}\r\nContent-Type: application/x-www-form-urlencoded\r\n", number));
    HttpReply reply;
    EXPECT_TRUE(eventually([&] { return (reply = HttpConnection(port).exchange(request)).status != 0; }));
    return parse_json(reply.body).value_or(Json())["state"].text();
  }

  const int port = free_port();
};

TEST_P(ReleasedInventory, RepeatedRequest_LearnsItsRecordsFate) {
  api.respond_with({.status = 503, .headers = {}, .body = ""});
  ASSERT_NO_FATAL_FAILURE(start_staged());
  EXPECT_EQ(fate("/brief", 1), "expired");
  EXPECT_EQ(fate("/brief", 2), "expired");
  EXPECT_EQ(fate("/spare", 3), "evicted");
  EXPECT_EQ(fate("/live", 4), "delivered");
  EXPECT_EQ(fate("/live", 20), "queued");
  EXPECT_EQ(fate("/wrong", 21), "discarded");
  EXPECT_EQ(fate("/wrong", 22), "discarded");
}

// A retired segment of the journal still has the discarded records.
TEST_P(ReleasedInventory, LostIndex_BringsBackNoDiscardedRecord) {
  remove_index();
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  PayloadsByKey expected = messages("live", 14, 20);
  expected.merge(messages("live", 23, 30));
  EXPECT_EQ(api.take(), expected);
  EXPECT_EQ(staged({"audit"})["lost"].count(), 0U);
}

TEST_P(ReleasedInventory, RecordsLostWithTheIndex_AreCounted) {
  remove_index();
  std::filesystem::remove_all(box.spool() + "/records");
  std::filesystem::create_directory(box.spool() + "/records");
  run_staged({"sync"});
  EXPECT_EQ(parse_json(run_staged({"audit"}).out).value_or(Json())["lost"].count(), 15U);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedInventory, testing::Values(kRelease050));

using ReleasedLostRecords = ReleasedInventory;

TEST_P(ReleasedLostRecords, RepeatedRequest_LearnsOfTheLoss) {
  replace("state", "state-lost");
  ASSERT_NO_FATAL_FAILURE(start_staged());
  EXPECT_EQ(fate("/live", 13), "delivered");
  EXPECT_EQ(fate("/live", 14), "lost");
  EXPECT_EQ(fate("/wrong", 21), "discarded");
  EXPECT_EQ(fate("/live", 30), "lost");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedLostRecords, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast
