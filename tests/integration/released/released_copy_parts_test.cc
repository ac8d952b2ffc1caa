// Resumes a refill's copy whose parts a released gateway got over a link (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/tcp_relay.h"

namespace holdfast {
namespace {

class ReleasedCopyParts : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("copy-parts"));
    set_clock(std::chrono::minutes(10));
    // The cache forgets a record by the time of its directory, which the staged clock does not cover.
    for (const auto& entry : std::filesystem::directory_iterator(path("gateway-state/parts")))
      ASSERT_EQ(run_program({"touch", "-d", "2026-03-01T12:00Z", entry.path()}).code, 0);
    box.configure({office_target() + fmt::format("url = 'http://127.0.0.1:{}'\n", link.port()),
                   std::string(kFixtureJournal) + "\nkeep_delivered = '30d'"});
    configure_gateway(fmt::format("listen = '127.0.0.1:{}'\n{}ignores_repeats = true\n", port, hub.target("api")));
    start_staged_gateway(gateway, port);
  }

  const int port = free_port();
  TcpRelay link{port};
  Program gateway;
};

TEST_P(ReleasedCopyParts, UnfinishedCopy_NeedsOnlyItsMissingBytes) {
  // The overhead is for HTTP, offers, answers and reports. The smallest cached part would exceed it.
  constexpr std::size_t kMissingBytes = 61'440, kOverheadBytes = 4096;
  staged({"sync"});
  EXPECT_TRUE(hub.take() == (PayloadsByKey{{"req:test:in::/large:1", numbered_lines(8000)}}));
  EXPECT_GT(link.bytes(), kMissingBytes);
  EXPECT_LT(link.bytes(), kMissingBytes + kOverheadBytes);
  EXPECT_EQ(staged({"refill", "list"})["refills"].list().at(0)["state"].text(), "done");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedCopyParts, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast
