// Batches of an HTTP target behind a firewall that responds with 403.
#include <gtest/gtest.h>

#include <atomic>

#include "forwarder/targets/http/http_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class HttpFirewall : public testing::Test {
 protected:
  HttpTargetOptions options() const {
    HttpTargetOptions made;
    made.url = firewall.url();
    made.client.https_only = false;
    made.client.window = 1;
    made.body = HttpBody::lines;
    made.batch = 128;
    return made;
  }
  // 256 records, of which the first has this payload.
  Delivered send(const std::string& first = std::string(300, 'x')) {
    std::vector<DueRecord> records{made_record(1, first)};
    while (records.size() < 256) records.push_back(made_record(records.size() + 1, std::string(300, 'x')));
    passed = forbidden = 0;
    return deliver(target, records);
  }

  std::atomic<std::size_t> limit = SIZE_MAX;
  std::atomic<int> passed = 0, forbidden = 0;
  HttpStub firewall{[this](const StubRequest& request) {
    const bool passes = request.body.size() <= limit && request.body.find("filtered") == std::string::npos;
    ++(passes ? passed : forbidden);
    return StubAnswer{passes ? 204 : 403, {}, ""};
  }};
  HttpTarget target{options()};
};

TEST_F(HttpFirewall, SizeLimit_IsLearnedAndKept_AndALargerRecordIsOnlyHeld) {
  limit = 8192;
  EXPECT_EQ(send().count(OutcomeKind::delivered), 256U);
  EXPECT_EQ(forbidden, 3);
  const Delivered with_large = send(std::string(12'000, 'x'));
  EXPECT_EQ(with_large.count(OutcomeKind::delivered), 255U);
  EXPECT_EQ(with_large.count(OutcomeKind::hold_lane), 1U);
  EXPECT_EQ(forbidden, 1);
}

TEST_F(HttpFirewall, RefusalOfEverything_CostsOneSearch_AndLeavesNoLimit) {
  limit = 0;
  EXPECT_EQ(send().count(OutcomeKind::hold_lane), 256U);
  EXPECT_LE(forbidden, 16);
  send();
  EXPECT_EQ(forbidden, 2);
  limit = SIZE_MAX;
  send();
  EXPECT_EQ(passed, 2);
}

TEST_F(HttpFirewall, FilteredRecord_IsHeldAlone_AndLeavesNoLimit) {
  EXPECT_EQ(send("filtered").count(OutcomeKind::delivered), 255U);
  send();
  EXPECT_EQ(passed, 2);
}

}  // namespace
}  // namespace holdfast
