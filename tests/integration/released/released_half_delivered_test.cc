// Drains a pack that a release had delivered in part, differently for two targets (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <set>

#include "tests/integration/released/released_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

PayloadsByKey live_except(int first, int last, const std::set<int>& absent) {
  PayloadsByKey made;
  for (int number = first; number <= last; ++number) {
    if (!absent.contains(number)) made.merge(messages("live", number, number));
  }
  return made;
}

struct Backlog {
  PayloadsByKey api, picky;
  PayloadsByKey named;  // has a name or a journal entry, so a rebuilt index may queue it for any target
  std::uint64_t taken = 0, discarded = 0;
};

Backlog stopped_backlog() {
  return {.api = live_except(71, 141, {90, 100, 140}),
          .picky = live_except(21, 141, {30, 64, 65, 100, 110, 140}),
          .named = live_except(21, 141, {30, 64, 65, 100, 140}),
          .taken = 141,
          .discarded = 5};
}

Backlog killed_backlog() {
  return {.api = live_except(71, 144, {90, 100, 120, 140}),
          .picky = messages("live", 144, 144),
          .named = live_except(21, 144, {30, 64, 65, 100, 120, 140}),
          .taken = 144,
          .discarded = 6};
}

class ReleasedHalfDelivered : public ReleasedFixture {
 protected:
  void use(const std::string& ending) {
    unpack("half-delivered-" + ending);
    box.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n", port) +
                       api.target("api") + picky.target("picky") + route({">"}, {"api", "picky"}),
                   kFixtureJournal});
  }

  void expect_drained(const Backlog& backlog) {
    EXPECT_EQ(api.take(), backlog.api);
    EXPECT_EQ(picky.take(), backlog.picky);
    const Json audit = answer({"audit"});
    EXPECT_TRUE(audit["balanced"].flag());
    EXPECT_EQ(audit["taken"].count(), backlog.taken);
    EXPECT_EQ(audit["discarded"].count(), backlog.discarded);
    EXPECT_EQ(audit["quarantined"].count(), 1U);
    EXPECT_EQ(audit["delivered"].count(), backlog.taken - backlog.discarded - 1);
    EXPECT_TRUE(box.has_no_record_files());
  }

  // Only the index knows which of its targets has a record, so a rebuild may repeat a record that another one lacks.
  void expect_drained_after_rebuild(const Backlog& backlog) {
    const PayloadsByKey at_api = api.take(), at_picky = picky.take();
    EXPECT_TRUE(std::ranges::includes(at_api, backlog.api)) << testing::PrintToString(at_api);
    EXPECT_TRUE(std::ranges::includes(at_picky, backlog.picky)) << testing::PrintToString(at_picky);
    EXPECT_TRUE(std::ranges::includes(backlog.named, at_api)) << testing::PrintToString(at_api);
    EXPECT_TRUE(std::ranges::includes(backlog.named, at_picky)) << testing::PrintToString(at_picky);
    EXPECT_FALSE(at_api.contains("req:test:in::/live:90")) << "it was discarded for this target";
    EXPECT_FALSE(at_picky.contains("req:test:in::/live:110")) << "it was discarded for this target";
    EXPECT_EQ(answer({"quarantine", "list"})["records"].list().size(), 1U);
    EXPECT_TRUE(box.has_no_record_files());
  }

  void remove_index() const {
    ASSERT_TRUE(fs::remove(box.spool() + "/index.sqlite3"));
    fs::remove(box.spool() + "/index.sqlite3-wal");
  }

  const int port = free_port();
  Receiver picky;
};

TEST_P(ReleasedHalfDelivered, EachTarget_GetsExactlyWhatItLacks) {
  use("stopped");
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  deliver_backlog();
  expect_drained(stopped_backlog());

  EXPECT_EQ(answer({"quarantine", "requeue", "all"})["changed"].count(), 1U);
  deliver_backlog();
  EXPECT_EQ(api.take(), PayloadsByKey());
  EXPECT_EQ(picky.take(), messages("live", 2, 2));
}

TEST_P(ReleasedHalfDelivered, AfterAKill_NamesOfDeliveredRecords_BringNoneBack) {
  use("killed");
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  deliver_backlog();
  expect_drained(killed_backlog());
}

TEST_P(ReleasedHalfDelivered, DrainInSeveralRuns_RepeatsAndSkipsNothing) {
  use("stopped");
  answer({"sync", "--max-records", "10"});
  answer({"sync", "--max-records", "45"});
  deliver_backlog();
  expect_drained(stopped_backlog());
}

TEST_P(ReleasedHalfDelivered, CopyWithoutHardLinks_IsEquivalent) {
  use("stopped");
  fs::rename(box.spool() + "/records", path("linked"));
  fs::copy(path("linked"), box.spool() + "/records", fs::copy_options::recursive);
  deliver_backlog();
  expect_drained(stopped_backlog());
}

TEST_P(ReleasedHalfDelivered, LostIndex_BringsBackNoRemovedRecord) {
  use("stopped");
  remove_index();
  deliver_backlog();
  expect_drained_after_rebuild(stopped_backlog());
}

TEST_P(ReleasedHalfDelivered, IndexLostAfterAKill_LosesNoPendingRecord) {
  use("killed");
  remove_index();
  deliver_backlog();
  expect_drained_after_rebuild(killed_backlog());
}

// The first run may convert the pack. What it writes must not rely on the index either.
TEST_P(ReleasedHalfDelivered, IndexLostAfterTheFirstRun_BringsBackNoRemovedRecord) {
  use("stopped");
  answer({"sync", "--max-records", "10"});
  EXPECT_EQ(api.take(), messages("live", 71, 80));
  EXPECT_EQ(picky.take(), live_except(21, 31, {30}));
  remove_index();
  deliver_backlog();
  Backlog rest = stopped_backlog();
  rest.api = live_except(81, 141, {90, 100, 140});
  rest.picky = live_except(32, 141, {64, 65, 100, 140});
  // A pack that needs no conversion keeps its delivered members, and a rebuild repeats them (R243).
  if (GetParam() == kRelease040) rest.named = rest.picky;
  rest.picky.erase("req:test:in::/live:110");
  expect_drained_after_rebuild(rest);
}

TEST_P(ReleasedHalfDelivered, RepeatedRequests_AreRecognisedInEveryState) {
  use("killed");
  box.start();
  // Removed, delivered but still named, pending in the pack, and pending in the journal.
  for (const int number : {1, 50, 110, 144}) {
    const std::string request =
        post_request("/live", std::to_string(number),
                     fmt::format("Idempotency-Key: {}\r\nContent-Type: application/x-www-form-urlencoded\r\n", number));
    int status = 0;
    ASSERT_TRUE(eventually([&] { return (status = HttpConnection(port).exchange(request).status) != 0; }));
    EXPECT_EQ(status, 200) << number;
  }
  deliver_backlog();
  ASSERT_EQ(box.terminate(), 0);
  expect_drained(killed_backlog());
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedHalfDelivered, testing::Values(kRelease040, kRelease050));

}  // namespace
}  // namespace holdfast
