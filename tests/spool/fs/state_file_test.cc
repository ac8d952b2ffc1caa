#include "spool/fs/state_file.h"

#include <gtest/gtest.h>

#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

constexpr std::size_t kPage = 4096;
const std::string kPath = "directory/state";
const Bytes kOld(3 * kPage, 'o');
const Bytes kNew(2 * kPage, 'n');

using Write = std::function<Result<void>(FileSystem&)>;
using Check = std::function<void(SimulatedFileSystem&, bool succeeded)>;

Bytes content_of(const SimulatedFileSystem& disk) {
  return disk.there(kPath) ? disk.bytes(kPath) : Bytes();
}

void check_each_power_loss(const SimulatedFileSystem& disk, bool succeeded, const Check& check) {
  const auto lose = [&](auto how) {
    const auto copy = disk.copy();
    copy->lose_power(how);
    copy->clear_faults();
    check(*copy, succeeded);
  };
  for (const Loss loss :
       {Loss::drop_all, Loss::keep_all, Loss::keep_names, Loss::keep_names_and_sizes, Loss::keep_bytes})
    lose(loss);
  for (std::uint64_t seed = 0; seed < 12; ++seed) lose(seed);
}

// Fails each step of `write`, and at last none. The file is missing at first if `before` is empty.
void fail_each_step(const Bytes& before, const Write& write, const Check& check) {
  using enum FaultKind;
  for (const FaultKind kind : {power_cut, io, full, unavailable, short_write}) {
    for (const bool persistent : {false, true}) {
      for (std::uint64_t step = 1;; ++step) {
        SimulatedFileSystem disk;
        disk.plant_directory("directory");
        if (!before.empty()) disk.plant(kPath, before);
        disk.fail_at(step, {.kind = kind, .persistent = persistent});
        const bool succeeded = write(disk).ok();
        SCOPED_TRACE(disk.trace());
        ASSERT_EQ(succeeded, disk.counts().struck == 0);
        EXPECT_EQ(disk.counts().syncs_after_failure, 0U);
        check_each_power_loss(disk, succeeded, check);
        if (succeeded) break;
      }
    }
  }
}

TEST(ReplaceFile, FaultAtAnyStep_LeavesTheOldOrTheNewContent) {
  for (const Bytes& before : {Bytes(), kOld}) {
    for (const FileSync sync : {FileSync::content, FileSync::content_and_name}) {
      const Write write = [&](FileSystem& fs) { return replace_file(fs, kPath, kNew, sync); };
      fail_each_step(before, write, [&](SimulatedFileSystem& disk, bool succeeded) {
        const Bytes found = content_of(disk);
        const bool is_durable = succeeded && sync == FileSync::content_and_name;
        EXPECT_TRUE(found == kNew || (found == before && !is_durable));
        EXPECT_EQ(disk.there(kPath), !found.empty());
        // The temporary file may have survived as a second name.
        const auto fill = [&](File& file) {
          Result<void> written = file.write_at(0, as_bytes("next"));
          EXPECT_TRUE(content_of(disk) == found);
          return written;
        };
        ASSERT_TRUE(replace_file(disk, kPath, fill, sync).ok());
        EXPECT_EQ(as_text(content_of(disk)), "next");
      });
    }
  }
}

TEST(ReplaceFile, FailedFill_LeavesOnlyTheOldFile) {
  SimulatedFileSystem disk;
  disk.plant(kPath, kOld);
  const auto fill = [&](File&) -> Result<void> {
    EXPECT_TRUE(disk.there(kPath + ".tmp"));
    return Error{ErrorKind::invalid, "no owner"};
  };
  EXPECT_EQ(replace_file(disk, kPath, fill, FileSync::content, ".tmp").error().text, "no owner");
  EXPECT_EQ(disk.files(), std::vector{kPath});
  EXPECT_EQ(content_of(disk), kOld);
}

TEST(OverwriteFile, Success_SurvivesAPowerLoss) {
  for (const Bytes& before : {Bytes(), kOld}) {
    const FileSync sync = before.empty() ? FileSync::content_and_name : FileSync::content;
    const Write write = [&](FileSystem& fs) { return overwrite_file(fs, kPath, kNew, sync); };
    fail_each_step(before, write, [](SimulatedFileSystem& disk, bool succeeded) {
      EXPECT_TRUE(!succeeded || content_of(disk) == kNew);
    });
  }
}

TEST(OverwriteFile, FaultAtAnOffset_SparesTheOtherBlocks) {
  for (const std::size_t offset : {std::size_t{0}, kPage}) {
    const Write write = [&](FileSystem& fs) { return overwrite_file(fs, kPath, kNew, FileSync::content, offset); };
    fail_each_step(kOld, write, [&](SimulatedFileSystem& disk, bool succeeded) {
      const std::string found(as_text(content_of(disk)));
      EXPECT_TRUE(!succeeded || found.substr(offset, kNew.size()) == as_text(kNew));
      EXPECT_EQ(found.substr(0, offset) + found.substr(offset + kNew.size()), std::string(kPage, 'o'));
    });
  }
}

TEST(StateFiles, FullDisk_AllowsOnlyOverwriting) {
  SimulatedFileSystem disk;
  disk.plant(kPath, kOld);
  disk.set_capacity(kOld.size(), 100);
  EXPECT_EQ(replace_file(disk, kPath, kNew, FileSync::content).error().kind, ErrorKind::full);
  EXPECT_TRUE(overwrite_file(disk, kPath, kNew, FileSync::content).ok());
  EXPECT_EQ(disk.medium_bytes(kPath), kNew);
}

TEST(StateFiles, SyncNoMoreThanAsked) {
  for (const FileSync sync : {FileSync::none, FileSync::content, FileSync::content_and_name}) {
    SimulatedFileSystem disk;
    ASSERT_TRUE(replace_file(disk, "a", kNew, sync).ok() && overwrite_file(disk, "b", kNew, sync).ok());
    EXPECT_EQ(disk.counts().file_syncs, sync == FileSync::none ? 0U : 2U);
    EXPECT_EQ(disk.counts().directory_syncs, sync == FileSync::content_and_name ? 2U : 0U);
  }
}

TEST(StateFiles, FailedSync_IsToldFromAFailedWrite) {
  for (std::uint64_t step = 1; step <= 4; ++step) {  // create, write, and two syncs
    SimulatedFileSystem disk;
    disk.fail_at(step, {.kind = FaultKind::io});
    EXPECT_EQ(is_failed_sync(overwrite_file(disk, "a", kNew, FileSync::content_and_name).error()), step > 2);
  }
}

}  // namespace
}  // namespace holdfast
