// Drains a spool that a release filled under three sites (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <array>
#include <filesystem>

#include "tests/integration/released/released_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

struct SiteRecords {
  const char* site;
  int base;         // of its message numbers
  int large_lines;  // of its large message
};
constexpr std::array<SiteRecords, 3> kSiteRecords{{{"first", 10, 26'300}, {"second", 20, 1700}, {"test", 30, 1700}}};
constexpr int kLinesOfALoneRecord = 1700;  // of every large message from 0.4.0, which keeps that fixture small
constexpr std::uint64_t kQueuedRecords = 17, kAllRecords = 20;

class ReleasedRenamed : public ReleasedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("renamed"));
    box.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n", port) +
                       api.target("api") + spare.target("spare") + route({"live", "unrouted"}, {"api"}) +
                       route({"unused"}, {"spare"}),
                   kFixtureJournal});
  }

  void expect_at_api(const PayloadsByKey& expected) {
    const PayloadsByKey received = api.take();
    EXPECT_EQ(received.size(), expected.size());
    for (const auto& [key, payload] : expected) {
      const auto found = received.find(key);
      EXPECT_TRUE(found != received.end() && found->second == payload) << key;
      EXPECT_TRUE(key.starts_with("req:" + api.site_of(key) + ':')) << key << " came from " << api.site_of(key);
    }
  }

  void expect_every_record() {
    PayloadsByKey queued = messages("live", 41, 42), quarantined;
    for (const auto& [site, base, large_lines] : kSiteRecords) {
      queued.merge(messages("live", base + 1, base + 2, site));
      queued.merge(messages("moved", base + 3, base + 3, site));
      queued.merge(messages("shared", base + 4, base + 4, site));
      const int lines = GetParam() == kRelease040 ? kLinesOfALoneRecord : large_lines;
      queued.emplace(fmt::format("req:{}:in::/large:{}", site, base + 5), numbered_lines(lines));
      quarantined.merge(messages("unrouted", base + 6, base + 6, site));
    }
    ASSERT_TRUE(delivered(box, kQueuedRecords)) << json_text(box.status());
    expect_at_api(queued);
    EXPECT_EQ(quarantine_reasons(box), std::vector<std::string>(3, "no_route"));
    ASSERT_EQ(box.command({"quarantine", "requeue", "all"}).code, 0);
    ASSERT_TRUE(delivered(box, kAllRecords)) << json_text(box.status());
    expect_at_api(quarantined);
    EXPECT_EQ(spare.take(), PayloadsByKey());
  }

  const int port = free_port();
  Receiver spare;
};

TEST_P(ReleasedRenamed, EveryRecord_ArrivesUnderTheSiteThatAcceptedIt) {
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  box.start();
  expect_every_record();
  const Json audit = box.audit();
  EXPECT_TRUE(audit["balanced"].flag());
  EXPECT_EQ(audit["taken"].count(), kAllRecords);
  EXPECT_EQ(audit["lost"].count(), 0U);
}

TEST_P(ReleasedRenamed, EveryRecord_OutlastsTheIndex) {
  ASSERT_TRUE(std::filesystem::remove(path("state/spool/index.sqlite3")));
  box.start();
  expect_every_record();
}

TEST_P(ReleasedRenamed, RepeatedRequests_AreRecognisedUnderFormerSites) {
  box.start();
  for (const SiteRecords& records : kSiteRecords) {
    const std::string number = std::to_string(records.base + 1);
    const std::string request =
        post_request("/live", number,
                     fmt::format("Idempotency-Key: {}\r\nContent-Type: application/x-www-form-urlencoded\r\n", number));
    int status = 0;
    ASSERT_TRUE(eventually([&] { return (status = HttpConnection(port).exchange(request).status) != 0; }));
    EXPECT_EQ(status, 200) << number;
  }
  expect_every_record();
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedRenamed, testing::Values("0.3.0", kRelease040));

}  // namespace
}  // namespace holdfast
