// Continues the requests, refusals and alerts of a released relay (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>
#include <vector>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

class ReleasedRelay : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("relay"));
    set_clock(std::chrono::minutes(10));
    box.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nrelay = true\n"
                               "[[target]]\nname = 'api'\ntype = 'http'\nurl = 'http://127.0.0.1:{}{{path}}'\n"
                               "relay = true\n",
                               port, server.port()),
                   kFixtureJournal});
  }

  const int port = free_port();
  std::mutex mutex;
  std::vector<StubRequest> requests;
  HttpStub server{[this](const StubRequest& request) {
    const std::lock_guard lock(mutex);
    requests.push_back(request);
    return StubAnswer();
  }};
};

TEST_P(ReleasedRelay, QueuedRequest_KeepsItsMethodAndCredentials) {
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  const std::lock_guard lock(mutex);
  ASSERT_EQ(requests.size(), 1U);
  EXPECT_EQ(requests[0].method, "PATCH");
  EXPECT_EQ(requests[0].path, "/pumps/7");
  EXPECT_EQ(requests[0].header("authorization"), "Bearer test-token-of-the-fixture");
}

TEST_P(ReleasedRelay, Export_OmitsTheCredentials) {
  const std::string exported = box.command({"spool", "export"}).out;
  EXPECT_NE(exported.find("/pumps/7"), std::string::npos) << exported;
  EXPECT_EQ(exported.find("test-token"), std::string::npos) << exported;
}

TEST_P(ReleasedRelay, RepeatedRequest_GetsTheSameKey) {
  ASSERT_NO_FATAL_FAILURE(start_staged());
  const std::string request =
      "PATCH /pumps/7 HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain\r\nIdempotency-Key: 2\r\n"
      "Authorization: Bearer test-token-of-the-fixture\r\nContent-Length: 1\r\n\r\n2";
  HttpReply reply;
  ASSERT_TRUE(eventually([&] { return (reply = HttpConnection(port).exchange(request)).status != 0; }));
  const Json response = parse_json(reply.body).value_or(Json());
  EXPECT_EQ(response["key"].text(), written("response.json")["key"].text());
  EXPECT_TRUE(response["duplicate"].flag());
}

TEST_P(ReleasedRelay, Lists_KeepTheRefusalAndTheReason) {
  const Json queued = staged({"spool", "list"})["records"].list().at(0);
  EXPECT_EQ(queued["refused_by"].text(), "api (credentials_refused)");
  const std::string listed = box.command({"spool", "list"}).out;
  EXPECT_NE(listed.find("unknown token"), std::string::npos) << listed;
  EXPECT_EQ(staged({"quarantine", "list"})["records"].list().at(0)["reason"].text(), "partly_stored");
}

TEST_P(ReleasedRelay, Status_KeepsTheAlertsAboutGaps) {
  const ProgramAnswer status = run_staged({"status"});
  EXPECT_NE(alert_text(status, "source_was_silent"), "") << status.out;
  EXPECT_NE(alert_text(status, "source_input_refused"), "") << status.out;
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedRelay, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast
