// A journal segment with many records is freed as soon as none of them needs it, because each takes memory.
#include <gtest/gtest.h>

#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

// The first segment takes about 10,000 of them.
constexpr std::uint64_t kMessages = 11'000, kPerBatch = 500;

void put_messages(SpoolWorld& world, std::uint64_t first) {
  for (std::uint64_t done = 0; done < kMessages; done += kPerBatch) ASSERT_TRUE(world.put(first + done, kPerBatch));
}

void fill_and_deliver(SpoolWorld& world, std::uint64_t delivered) {
  world.options.journal_bytes = std::uint64_t{26} << 20;
  ASSERT_TRUE(world.open() && world.settle_down() && world.maintain(4)) << world.last_error;
  put_messages(world, 1);
  while (world.delivered.size() < delivered) ASSERT_GT(world.deliver(world.hub, kPerBatch), 0);
}

std::string segment_after_more_messages(std::uint64_t delivered) {
  std::string last;
  SpoolWorld world;
  fill_and_deliver(world, delivered);
  EXPECT_TRUE(world.maintain());
  EXPECT_EQ(world.spool->status().in_files, 0U);
  world.fs.observe([&](std::uint64_t, std::string_view, std::string_view path) {
    if (path.starts_with("journal/")) last = path.substr(0, path.find('.'));
  });
  put_messages(world, kMessages + 1);
  return last;
}

TEST(SpentSegment, IsFreedEarly_ButNotWhileARecordInItIsPending) {
  EXPECT_EQ(segment_after_more_messages(kMessages - kPerBatch), "journal/0");
  EXPECT_EQ(segment_after_more_messages(kMessages / 2), "journal/2");
}

TEST(SpentSegment, PowerCutAroundEachSync_LosesNoRecordAndNoIdentity) {
  std::set<std::uint64_t> cuts;
  SpoolWorld counting;
  fill_and_deliver(counting, kMessages - kPerBatch);
  const std::uint64_t before = counting.fs.steps();
  counting.fs.observe([&](std::uint64_t step, std::string_view verb, std::string_view) {
    if (verb.find("sync") != std::string_view::npos) cuts.insert({step - before, step - before + 1});
  });
  ASSERT_TRUE(counting.maintain());
  ASSERT_FALSE(cuts.empty());
  for (const std::uint64_t cut : cuts) {
    SpoolWorld world;
    fill_and_deliver(world, kMessages - kPerBatch);
    world.fs.fail_at(world.fs.steps() + cut, {FaultKind::power_cut});
    world.maintain();
    world.forget();
    world.fs.lose_power(cut);
    world.fs.clear_faults();
    ASSERT_TRUE(world.open()) << world.last_error;
    world.expect_promises("cut at step " + std::to_string(cut));
  }
}

}  // namespace
}  // namespace holdfast
