#include "forwarder/delivery/clock/open_attempts.h"

#include <gtest/gtest.h>

#include <random>
#include <set>
#include <vector>

#include "tests/support/seed.h"

namespace holdfast {
namespace {

TEST(OpenAttempts, RandomAttempts_MatchAMultiset) {
  using Record = std::pair<TargetNumber, std::uint64_t>;
  std::mt19937_64 random(test_seed());
  OpenAttempts attempts;
  std::multiset<Record> expected;
  for (int step = 0; step < 5000; ++step) {
    const Record record{static_cast<TargetNumber>(random() % 2), 61 + (random() % 6)};  // in two groups
    if (random() % 2 == 0) {
      attempts.begin(record.first, record.second);
      expected.insert(record);
    } else if (random() % 2 == 0) {
      ASSERT_EQ(attempts.end(record.first, record.second, OpenAttempts::Which::all), expected.erase(record) > 0);
    } else {
      const bool was_last = !expected.extract(record).empty() && !expected.contains(record);
      ASSERT_EQ(attempts.end(record.first, record.second, OpenAttempts::Which::one), was_last);
    }
    std::vector<Record> listed;
    attempts.for_each([&](TargetNumber target, std::uint64_t position) { listed.emplace_back(target, position); });
    const std::set<Record> distinct(expected.begin(), expected.end());
    ASSERT_EQ(listed, std::vector<Record>(distinct.begin(), distinct.end()));
  }
}

}  // namespace
}  // namespace holdfast
