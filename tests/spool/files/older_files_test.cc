// A spool that 0.1.0 left: its record files lie elsewhere, and its index is another release's.
#include <gtest/gtest.h>

#include "spool/files/record_files.h"
#include "spool/fs/path.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kRecords = 60;

// As 0.1.0 would have left it: some of the records in files, some in the journal.
void leave_as_before(SpoolWorld& world) {
  const bool pack = std::exchange(world.options.pack, false);
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, kRecords - 10));
  ASSERT_TRUE(world.close());
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(kRecords - 9, 10));
  ASSERT_TRUE(world.settle_down());  // the reserve is there
  world.forget();
  world.options.pack = pack;
  for (const std::string& path : world.fs.files("records/")) {
    const std::string name = last_name(path);
    world.fs.plant("records/" + name.substr(0, 2) + "/" + name, world.fs.bytes(path));
    world.fs.erase(path);
    if (world.fs.files(parent_path(path)).empty()) world.fs.erase(parent_path(path));
  }
  for (const std::string& path : world.fs.files("index.sqlite3")) world.fs.erase(path);
  world.fs.lose_power(Loss::keep_all);
}

std::size_t older_directories(SpoolWorld& world) {
  std::size_t count = 0;
  EXPECT_TRUE(world.fs
                  .list("records",
                        [&](std::string_view name, NameType) {
                          count += name.size() == 2 ? 1u : 0u;
                          return true;
                        })
                  .ok());
  return count;
}

TEST(OlderFiles, AreMovedAtTheFirstStart_AndDelivered) {
  SpoolWorld world;
  leave_as_before(world);
  const std::string strange = "records/00/" + std::string(64, '0') + ".rec";
  world.fs.plant(strange, Bytes(200, 7));
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(older_directories(world), 1u) << "that of what is no record";
  EXPECT_TRUE(world.fs.there(strange));
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_count(world.hub), kRecords);
  EXPECT_GT(world.spool->status().ignored_names, 0u);
  world.fs.erase("records/00");
  world.expect_promises("moved files");
}

TEST(OlderFiles, PowerGoesWhileTheyAreMoved_NothingIsLost) {
  for (const bool whole_sync : {true, false}) {
    bool whole = false;
    for (std::uint64_t step = 1; !whole; step += step < 200 ? 1 : 17) {
      SCOPED_TRACE(testing::Message() << "cut at step " << step << (whole_sync ? "" : ", file by file"));
      SpoolWorld world(step);
      if (!whole_sync) world.options.sync = SyncMode::files;
      leave_as_before(world);
      world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
      whole = world.open();
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(step);
      ASSERT_TRUE(world.open()) << world.last_error;
      ASSERT_TRUE(world.settle_down()) << world.last_error;
      ASSERT_EQ(world.due_count(world.hub), kRecords);
      ASSERT_EQ(older_directories(world), 0u);
    }
  }
}

TEST(OlderFiles, WithoutRoomForADirectory_WaitForALaterStart) {
  SpoolWorld world;
  leave_as_before(world);
  bool full = true;
  FaultyFileSystem faulty(world.fs, [&](std::string_view verb, std::string_view path) -> std::optional<Error> {
    if (!full || verb != "make_directory" || !path.starts_with("records/")) return std::nullopt;
    return Error{ErrorKind::full, "No space left on device"};
  });
  world.seam = &faulty;
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(world.due_count(world.hub), 10u) << "the journal's";
  full = false;
  world.forget();
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_count(world.hub), kRecords);
  world.expect_promises("moved by the second start");
  world.forget();
}

}  // namespace
}  // namespace holdfast
