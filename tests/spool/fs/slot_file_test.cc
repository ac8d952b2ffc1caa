#include "spool/fs/slot_file.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/seed.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

constexpr std::size_t kTestSlotBytes = 8192;

// A valid slot repeats its generation in every byte.
struct NumberedSlots {
  static std::uint64_t generation_of(ByteView slot) {
    return !slot.empty() && std::ranges::min(slot) == std::ranges::max(slot) ? slot[0] : 0;
  }
  explicit NumberedSlots(FileSystem& files)
      : file(files, "slots", kTestSlotBytes), loaded(generation_of(file.load(generation_of).slot)) {}
  bool save(std::uint8_t generation, FileSync sync = FileSync::content) {
    return file.save(Bytes(kTestSlotBytes, generation), sync).ok();
  }

  SlotFile file;
  std::uint64_t loaded;
};

TEST(SlotFile, PowerCutAtAnyStep_KeepsTheLastSyncedSlot) {
  const std::uint64_t seed = test_seed();
  bool was_cut = true;
  for (std::uint64_t attempt = 0; was_cut; ++attempt) {
    SimulatedFileSystem files;
    NumberedSlots slots(files);
    files.fail_at(files.steps() + 1 + attempt / 20, {FaultKind::power_cut});
    std::uint64_t synced = 0;
    for (std::uint8_t generation = 1; generation <= 9; ++generation) {
      const bool syncs = generation % 3 == 1;
      if (slots.save(generation, syncs ? FileSync::content : FileSync::none) && syncs) synced = generation;
    }
    was_cut = files.power_is_off();
    files.clear_faults();
    files.lose_power(seed + attempt);
    ASSERT_GE(NumberedSlots(files).loaded, synced) << attempt;
  }
}

// Released versions choose the slot of an uplink's file by that rule.
TEST(SlotFile, EvenGenerations_GoToTheFirstSlot_AlsoOnAFullDisk) {
  SimulatedFileSystem files;
  for (std::uint8_t generation = 1; generation <= 5; ++generation) {
    ASSERT_TRUE(NumberedSlots(files).save(generation));
    EXPECT_EQ(files.bytes("slots").at(generation % 2 == 0 ? 0 : kTestSlotBytes), generation);
    files.set_capacity(0, 0);
  }
}

TEST(SlotFile, HalfCreatedFile_IsCompletedByTheNextSave) {
  SimulatedFileSystem files;
  files.plant("slots", Bytes(kTestSlotBytes, 7));
  NumberedSlots slots(files);
  EXPECT_FALSE(slots.file.is_intact());
  ASSERT_TRUE(slots.file.save({8}, FileSync::content).ok());
  EXPECT_EQ(files.bytes("slots").size(), 2 * kTestSlotBytes);
  EXPECT_EQ(NumberedSlots(files).loaded, 7U);
}

}  // namespace
}  // namespace holdfast
