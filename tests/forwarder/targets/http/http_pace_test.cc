// `records_per_second` within one call of the HTTP target.
#include <gtest/gtest.h>

#include "forwarder/targets/http/http_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class HttpPace : public testing::Test {
 protected:
  HttpPace() {
    options_.url = stub_.url();
    options_.client.https_only = false;
    for (std::uint64_t number = 1; number <= 25; ++number) records_.push_back(made_record(number, "x"));
  }

  HttpTargetOptions options_;
  std::vector<DueRecord> records_;
  HttpStub stub_;
};

TEST_F(HttpPace, Batch_IsNoLargerThanTheRate) {
  std::vector<std::ptrdiff_t> sizes;
  stub_.answer_with([&](const StubRequest& request) {
    sizes.push_back(std::ranges::count(request.body, '\n'));
    return StubAnswer();
  });
  options_.body = HttpBody::lines;
  options_.batch = 100;
  options_.records_per_second = 20;
  HttpTarget target(options_);
  const Nanoseconds began = system_clock().monotonic();
  EXPECT_EQ(deliver(target, records_).count(OutcomeKind::delivered), 25U);
  EXPECT_GE(system_clock().monotonic() - began, std::chrono::seconds(2));
  EXPECT_EQ(sizes, (std::vector<std::ptrdiff_t>{20, 5}));
}

TEST_F(HttpPace, UrgentRecord_GoesFirst_AndAnInterruptLeavesTheOthersUnsent) {
  options_.records_per_second = 2;
  records_.back().priority = kUrgentPriority;
  for (DueRecord& record : std::span(records_).first(24)) record.priority = kUrgentPriority + 1;
  HttpTarget target(options_);
  std::vector<Delivery> window;
  window.reserve(records_.size());
  for (const DueRecord& record : records_) window.push_back({&record, record.key});
  std::size_t unsent = 0;
  target.on_unsent([&](std::size_t) { ++unsent; });
  std::vector<std::size_t> reported;
  const Result<void> result = target.deliver(window, [&](std::size_t place, const Outcome&) {
    reported.push_back(place);
    target.interrupt();
  });
  EXPECT_FALSE(result.ok());
  EXPECT_EQ(reported, std::vector<std::size_t>{24});
  EXPECT_GE(unsent, 23U);
}

}  // namespace
}  // namespace holdfast
