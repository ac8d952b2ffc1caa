// Files that only the page cache has: a sync failed, the life ended, and the next one finds the good bytes in memory
// (R86).
#include <gtest/gtest.h>

#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

enum class Again : std::uint8_t { at_once, later };  // before files and index have been compared, or behind it

// Puts the arrival while the first sync of a file in that directory fails; the process starts again, and the source
// sends it again. Then the power goes.
void send_twice_and_cut(SpoolWorld& world, const Arrival& arrival, std::string_view directory, Again again) {
  bool failed = false;
  world.fs.observe([&](std::uint64_t step, std::string_view verb, std::string_view path) {
    if (failed || !(verb == "sync_all" || (verb == "sync" && path.starts_with(directory)))) return;
    failed = true;
    world.fs.fail_at(step, {FaultKind::io, false, false});
  });
  EXPECT_FALSE(world.spool->put_batch(std::vector<Arrival>{arrival}).ok());
  ASSERT_TRUE(failed);
  world.fs.observe({});
  world.forget();
  world.fs.clear_faults();
  world.fs.restart_without_power_loss();
  ASSERT_TRUE(world.open()) << world.last_error;
  if (again == Again::later) {
    ASSERT_TRUE(world.settle_down());
  }
  const auto verdicts = world.spool->put_batch(std::vector<Arrival>{arrival});
  ASSERT_TRUE(verdicts.ok()) << verdicts.error().text;
  world.forget();
  world.fs.lose_power(Loss::drop_all);
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_TRUE(world.settle_down());
}

TEST(UnsyncedFiles, StandForNoRecord) {
  for (const SyncMode sync : {SyncMode::automatic, SyncMode::files}) {
    for (const Again again : {Again::at_once, Again::later}) {
      SCOPED_TRACE(testing::Message() << (sync == SyncMode::files ? "file by file" : "whole")
                                      << (again == Again::later ? ", later" : ""));
      SpoolWorld world;
      world.options.linger = Nanoseconds(0);
      world.options.sync = sync;
      ASSERT_TRUE(world.open());
      ASSERT_TRUE(world.settle_down());
      send_twice_and_cut(world, world.message(1), "records/", again);
      EXPECT_EQ(world.due_count(world.hub), 1u) << "it was acknowledged";
      EXPECT_TRUE(world.spool->audit()->balanced());
    }
  }
}

TEST(UnsyncedFiles, InQuarantine_StandForNothing) {
  for (const Again again : {Again::at_once, Again::later}) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 1));
    send_twice_and_cut(world, world.message(1, "other content"), "quarantine/", again);
    EXPECT_GE(world.spool->status().quarantined, 1u) << "it was acknowledged";
    const auto kept = world.spool->list_quarantine(0, 10);
    ASSERT_FALSE(kept->empty());
    const auto shown = world.spool->show_quarantined(kept->back().id.hex());
    ASSERT_TRUE(shown.ok()) << shown.error().text;
    EXPECT_TRUE(shown->readable);
  }
}

}  // namespace
}  // namespace holdfast
