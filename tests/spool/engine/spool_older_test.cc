// A manifest that is older than what lies beside it: a copy that was put back, or one of the two that rotted.
#include <gtest/gtest.h>

#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

// All that is left of the later lives is the base up to which segments were given back: new ones must lie above it.
TEST(SpoolOlder, OlderManifest_AndNothingLeft_NewCommitsAreFoundAgain) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  const Bytes copies[2] = {world.fs.bytes("manifest.0"), world.fs.bytes("manifest.1")};
  ASSERT_TRUE(world.close());
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 5));
  ASSERT_EQ(world.deliver(world.hub), 5);
  ASSERT_TRUE(world.close());
  world.fs.plant("manifest.0", copies[0]);
  world.fs.plant("manifest.1", copies[1]);
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_TRUE(world.put(6, 3));
  world.forget();
  world.fs.lose_power(Loss::drop_all);
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(world.due_count(world.hub), 3u);
  world.expect_promises("an older manifest, nothing left");
}

TEST(SpoolOlder, OlderManifest_AndRecordsInTheJournal_DoesNotRepeatSequences) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  const Bytes copies[2] = {world.fs.bytes("manifest.0"), world.fs.bytes("manifest.1")};
  ASSERT_TRUE(world.close());
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 5));
  const Sequence given = world.spool->status().next_sequence;
  world.forget();
  world.fs.lose_power(Loss::keep_all);
  world.fs.plant("manifest.0", copies[0]);
  world.fs.plant("manifest.1", copies[1]);
  ASSERT_TRUE(world.open()) << world.last_error;
  auto verdicts = world.spool->put_batch(std::vector<Arrival>{world.message(6)});
  ASSERT_TRUE(verdicts.ok());
  EXPECT_GE(verdicts->front().sequence, given);
  world.acknowledged.insert(6);
  world.expect_promises("an older manifest and a journal");
}

// Nothing but the names of directories tells how far sequences had come.
TEST(SpoolOlder, OlderManifestAndNoIndex_SequencesGoOnAboveTheFiles) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  const Bytes copies[2] = {world.fs.bytes("manifest.0"), world.fs.bytes("manifest.1")};
  ASSERT_TRUE(world.close());
  for (std::uint64_t life = 0; life < 3; ++life) {
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(life * 5 + 1, 5));
    ASSERT_TRUE(world.close());
  }
  world.fs.plant("manifest.0", copies[0]);
  world.fs.plant("manifest.1", copies[1]);
  Sequence before = 0;
  for (std::uint64_t number = 21; number < 23; ++number) {
    world.fs.erase("index.sqlite3");
    world.fs.erase("journal");
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_GT(world.spool->status().next_sequence, before) << "also when nothing is left";
    ASSERT_TRUE(world.put(number, 1)) << world.last_error;
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.deliver(world.hub), number == 21 ? 16 : 1);
    ASSERT_TRUE(world.settle_down());
    before = world.spool->status().next_sequence;
    ASSERT_TRUE(world.close()) << world.last_error;
  }
  ASSERT_TRUE(world.open()) << world.last_error;
  world.may_repeat = true;
  world.expect_promises("an older manifest and no index");
}

// Manifest, index and journal were set back, and later somebody puts back the files, too.
TEST(SpoolOlder, FilesOfSequencesThatOthersHave_AreDeliveredLater) {
  for (const bool rows_are_lost : {false, true}) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    const Bytes copies[2] = {world.fs.bytes("manifest.0"), world.fs.bytes("manifest.1")};
    ASSERT_TRUE(world.close());
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 5));
    ASSERT_TRUE(world.close());
    std::map<std::string, Bytes> files;
    for (const std::string& path : world.fs.files("records/")) files[path] = world.fs.bytes(path);
    for (const char* gone : {"index.sqlite3", "journal", "records"}) world.fs.erase(gone);
    world.fs.plant("manifest.0", copies[0]);
    world.fs.plant("manifest.1", copies[1]);
    ASSERT_TRUE(world.open()) << world.last_error;
    ASSERT_TRUE(world.put(6, 5)) << world.last_error;
    ASSERT_TRUE(world.close()) << world.last_error;
    for (const auto& [path, bytes] : files) world.fs.plant(path, bytes);
    if (rows_are_lost) world.fs.erase("index.sqlite3");
    if (rows_are_lost) world.fs.erase("journal");
    ASSERT_TRUE(world.open()) << world.last_error;
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.names().size(), 10u)
        << "another record of the same sequence is no reason to remove one";
    EXPECT_FALSE(world.spool->status().notices.empty());
    EXPECT_EQ(world.deliver(world.hub), 5);
    ASSERT_TRUE(world.close()) << world.last_error;
    ASSERT_TRUE(world.open()) << world.last_error;
    world.expect_promises("files that were put back");
  }
}

}  // namespace
}  // namespace holdfast
