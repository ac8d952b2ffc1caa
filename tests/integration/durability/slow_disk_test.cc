// Flash that is worn or cheap: every sync takes 70 ms, and now and then one takes two seconds.
#include <gtest/gtest.h>

#include <chrono>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kMessages = 20'000, kBatch = 256;
constexpr Nanoseconds kSync = 70ms, kStall = 2s;
constexpr std::uint64_t kStallEvery = 25;

TEST(SlowDisk, BatchesGrow_NothingComesTwice_AndItIsSaid) {
  Scene scene;  // messages come again after two seconds (ack_wait), unless they are kept alive
  scene.publish(1, kMessages);
  const auto ms = [](Nanoseconds time) { return std::to_string(time / 1ms); };
  scene.box.launch({"LD_PRELOAD=" + slow_sync_library(), "SLOW_SYNC_MS=" + ms(kSync), "SLOW_SYNC_STALL=" + ms(kStall),
                    "SLOW_SYNC_EVERY=" + std::to_string(kStallEvery)});
  ASSERT_TRUE(eventually([&] { return !scene.box.status().is_null(); }, kPatience)) << scene.box.log();
  const Nanoseconds began = system_clock().monotonic();
  bool said = false, kept_alive = false;
  const bool all = eventually(
      [&] {
        const Json status = scene.box.status();
        said = said || needs_attention(scene.box, "slow_disk");
        kept_alive = kept_alive || status["sources"].list()[0]["in_progress_sent"].count() > 0;
        return status["accounting"]["taken"].count() == kMessages && status["accounting"]["in_custody"].count() == 0;
      },
      kPatience);
  const Nanoseconds took = system_clock().monotonic() - began;
  ASSERT_TRUE(all) << pretty_json_text(scene.box.status());
  EXPECT_TRUE(said) << "a sync of two seconds is worth a word";
  EXPECT_TRUE(kept_alive);
  const Json source = scene.box.status()["sources"].list()[0];
  EXPECT_EQ(source["redelivered"].count(), 0u);
  EXPECT_EQ(arrivals(scene.hub, kHubStream, kMessages), kEachOnce);
  // As slow as its full batches, and no slower: each is one sync, or now and then a stall. As much again for what the
  // upkeep syncs beside them, and for the machine.
  const Nanoseconds due = (kMessages / kBatch + 1) * (kSync + kStall / kStallEvery);
  RecordProperty("seconds", std::to_string(std::chrono::duration<double>(took).count()));
  EXPECT_LT(took, 2 * due) << took / 1ms << " ms, where " << due / 1ms << " are due";
}

}  // namespace
}  // namespace holdfast
