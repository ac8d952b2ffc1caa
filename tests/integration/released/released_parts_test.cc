// Resumes a transfer whose parts a released gateway got over a link (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>

#include "tests/integration/released/released_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMissingPartBytes = 61'440, kMissingPartBytesOf040 = 57'344;
// HTTP, offers, answers and reports. The smallest cached part would exceed it.
constexpr std::size_t kLinkOverheadBytes = 4096;
constexpr std::chrono::hours kOverADay(25);

class ReleasedParts : public ReleasedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("parts"));
    box.configure({office_target() + fmt::format("url = 'http://127.0.0.1:{}'\n", link.port()), kFixtureJournal});
    hub.respond_with({.headers = {{"Idempotent-Replayed", "true"}}, .body = ""});
  }

  // The cache forgets a record by the time of its directory, so that is set to `idle` ago.
  void start_gateway(const std::string& cache, std::chrono::hours idle) {
    for (const auto& entry : fs::directory_iterator(path(cache))) {
      if (entry.is_directory()) cached_record = entry.path();
    }
    fs::last_write_time(cached_record, fs::file_time_type::clock::now() - idle);
    configure_gateway(fmt::format("listen = '127.0.0.1:{}'\nparts_dir = '{}'\n", port, path(cache)) +
                      hub.target("hub"));
    const std::string log = path("gateway.log");
    gateway.start({holdfast_binary(), "gateway", "--config", path("gateway.toml")}, {log, log});
    ASSERT_TRUE(eventually([&] { return web_request(port, "/").status != 0; }, kPatience)) << file_text(log);
  }

  // The hub calls the record a duplicate, which is unexpected unless the gateway had joined it before.
  void expect_delivery(std::size_t part_bytes, std::uint64_t unexpected_duplicates) {
    box.start();
    ASSERT_TRUE(delivered(box, 1 - unexpected_duplicates)) << json_text(box.status());
    EXPECT_TRUE(hub.take() == (PayloadsByKey{{"req:test:in::/large:1", numbered_lines(8000)}}));
    EXPECT_GT(link.bytes(), part_bytes);
    EXPECT_LT(link.bytes(), part_bytes + kLinkOverheadBytes);
    EXPECT_EQ(quarantine_reasons(box), std::vector<std::string>(unexpected_duplicates, "conflict"));
    EXPECT_EQ(box.target("office")["duplicates_unexpected"].count(), 0U);
  }

  const int port = free_port();
  TcpRelay link{port};
  fs::path cached_record;
  Program gateway;
};

TEST_P(ReleasedParts, UnfinishedRecord_NeedsOnlyItsMissingBytes) {
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  ASSERT_NO_FATAL_FAILURE(start_gateway("parts-unfinished", kOverADay));
  expect_delivery(GetParam() == kRelease040 ? kMissingPartBytesOf040 : kMissingPartBytes, 1);
}

TEST_P(ReleasedParts, JoinedRecord_IsRepeatedFromTheCache_WithoutAnAlert) {
  ASSERT_NO_FATAL_FAILURE(start_gateway("parts-joined", kOverADay));
  expect_delivery(0, 0);
}

TEST_P(ReleasedParts, FinalRecord_IsRepeatedFromTheCache_WithinADay) {
  ASSERT_NO_FATAL_FAILURE(start_gateway("parts-final", std::chrono::hours(23)));
  expect_delivery(0, 0);
}

TEST_P(ReleasedParts, FinalRecord_IsRemovedAfterADay) {
  ASSERT_NO_FATAL_FAILURE(start_gateway("parts-final", kOverADay));
  EXPECT_TRUE(eventually([&] { return !fs::exists(cached_record); }));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedParts, testing::Values("0.3.0", kRelease040));

}  // namespace
}  // namespace holdfast
