// Checks the chart, the count of drops and the archive index that a release left (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/released_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/polled_value.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

class ReleasedStopped : public ReleasedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("stopped"));
    box.configure({fmt::format("[[source]]\nname = 'devices'\ntype = 'mqtt'\nlisten = '127.0.0.1:{}'\n"
                               "[web]\nlisten = '127.0.0.1:{}'\n",
                               free_port(), web_port) +
                       file_target("archive", path("archive"), "format = 'ndjson'"),
                   kFixtureJournal});
  }

  const int web_port = free_port();
};

TEST_P(ReleasedStopped, Listener_ReportsWhatTheLastStopDropped) {
  box.start();
  EXPECT_TRUE(eventually_equals([&] { return box.status()["sources"].list().at(0)["qos0_dropped"].count(); }, 7))
      << json_text(box.status());
  EXPECT_TRUE(needs_attention(box, "mqtt_messages_dropped"));
}

TEST_P(ReleasedStopped, BacklogChart_KeepsItsPeak) {
  box.start();
  EXPECT_TRUE(eventually([&] { return web_request(web_port, "/").body.find("peak 25, now 0") != std::string::npos; }))
      << web_request(web_port, "/").body;
}

// The segment is removed, because an unreadable index would be rebuilt from it.
TEST_P(ReleasedStopped, ArchiveKeys_RecogniseTheRecordsOfARemovedSegment) {
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  ASSERT_TRUE(std::filesystem::remove(path("archive/test-archive-00000000000000000001.ndjson")));
  const std::string open_segment = path("archive/test-archive-00000000000000000002.ndjson");
  const std::string before = file_text(open_segment);
  box.start();
  ASSERT_TRUE(delivered(box, 3)) << json_text(box.status());
  EXPECT_TRUE(eventually_equals([&] { return box.target("archive")["duplicates"].count(); }, 3));
  EXPECT_EQ(box.target("archive")["duplicates_unexpected"].count(), 0U);
  EXPECT_EQ(file_text(open_segment), before);
}

TEST_P(ReleasedStopped, ArchiveSegments_AreReplayedWithTheirKeys) {
  box.configure({api.target("api"), kFixtureJournal});
  answer({"replay", path("archive/test-archive-00000000000000000001.ndjson"),
          path("archive/test-archive-00000000000000000002.ndjson"), "--target", "api"});
  PayloadsByKey expected = messages("filed", 1, 3);
  expected.emplace("req:test:in::/filed:4", std::string(std::size_t{800} << 10, '\0'));
  expected.merge(messages("filed", 5, 5));
  EXPECT_TRUE(api.take() == expected);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedStopped, testing::Values("0.3.0", kRelease040));

}  // namespace
}  // namespace holdfast
