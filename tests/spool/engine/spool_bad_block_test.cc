// One block that cannot be read, for ever, in each kind of file: the rest flows, and the account balances (I3, I6, I8).
// A device that is gone is another thing: the life ends, and nothing is taken for lost.
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kBlockBytes = 4096;

// Messages that are in files, and in no segment any more.
void put_in_files(SpoolWorld& world, std::uint64_t count) {
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_TRUE(world.put(1, count)) << world.last_error;
  ASSERT_TRUE(world.close()) << world.last_error;
}

std::string a_record_file(const SpoolWorld& world) {
  return world.names().at(1);
}

void expect_one_set_aside(SpoolWorld& world, std::uint64_t others) {
  ASSERT_TRUE(world.settle_down()) << world.last_error;
  EXPECT_EQ(world.due_count(world.hub), others);
  ASSERT_TRUE(world.settle_down()) << world.last_error;
  const auto quarantined = world.spool->list_quarantine(0, 10);
  ASSERT_TRUE(quarantined.ok()) << quarantined.error().text;
  ASSERT_EQ(quarantined->size(), 1u);
  EXPECT_EQ(quarantined->front().reason, Reason::damaged);
  const auto audit = world.spool->audit();
  ASSERT_TRUE(audit.ok()) << audit.error().text;
  EXPECT_TRUE(audit->balanced());
  EXPECT_EQ(audit->lost, 0u);
  EXPECT_EQ(audit->files_without_row, 0u);
}

TEST(SpoolBadBlock, InARecordFile_ItIsSetAside_AndTheRestFlows) {
  for (const bool in_service : {false, true}) {
    SpoolWorld world;
    world.options.pack = false;
    put_in_files(world, 5);
    const std::string path = a_record_file(world);
    if (!in_service) world.fs.set_bad_block(path, 0);
    ASSERT_TRUE(world.open()) << world.last_error;
    if (in_service) world.fs.set_bad_block(path, 0);
    const auto verified = world.spool->verify(0, 100, [](const RecordSummary&, Reason) {});
    EXPECT_TRUE(verified.ok()) << verified.error().text;
    expect_one_set_aside(world, 4);
    EXPECT_FALSE(world.fs.there(path));
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    ASSERT_TRUE(world.open()) << world.last_error;
    expect_one_set_aside(world, 4);
  }
}

// It lies there by its name: nothing was copied, nothing is lost if the medium finds it again.
TEST(SpoolBadBlock, InARecordFile_ThatCanBeReadAgain_IsRequeuedWhole) {
  SpoolWorld world;
  world.options.pack = false;
  put_in_files(world, 3);
  ASSERT_TRUE(world.open()) << world.last_error;
  world.fs.set_bad_block(a_record_file(world), 0);
  expect_one_set_aside(world, 2);
  RecordFilter all;
  all.everything = true;
  const auto again = [&](const Envelope&) { return std::optional(world.route); };
  const auto unreadable = world.spool->requeue(all, again);
  ASSERT_TRUE(unreadable.ok()) << unreadable.error().text;
  EXPECT_EQ(unreadable->stayed, 1u);
  EXPECT_FALSE(world.spool->show_quarantined(world.spool->list_quarantine(0, 1)->front().id.hex()).ok());
  world.fs.set_bad_block(world.fs.files("quarantine/").at(0), 0, false);
  EXPECT_EQ(world.spool->requeue(all, again)->changed, 1u);
  EXPECT_EQ(world.due_count(world.hub), 3u);
  world.expect_promises("requeued from a block that can be read again");
}

// The power goes at every step of setting it aside: it is in its place or in quarantine, and never gone.
TEST(SpoolBadBlock, InARecordFile_PowerGoesWhileItIsSetAside) {
  for (std::uint64_t step = 1;; ++step) {
    SpoolWorld world(step);
    world.options.pack = false;
    put_in_files(world, 3);
    ASSERT_TRUE(world.open()) << world.last_error;
    ASSERT_TRUE(world.settle_down());
    world.fs.set_bad_block(a_record_file(world), 0);
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    DueCursor cursor;
    (void)world.spool->due(world.hub, Drain::fifo, cursor, 10, 64u << 20);
    const bool whole = world.maintain(3);
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(step % 2 == 0 ? Loss::keep_names : Loss::drop_all);
    ASSERT_TRUE(world.open()) << "cut at step " << step << ": " << world.last_error;
    expect_one_set_aside(world, 2);
    if (HasFailure()) FAIL() << "cut at step " << step;
    if (whole) break;
  }
}

TEST(SpoolBadBlock, InTheJournal_InService_TheRestFlows) {
  for (const bool flushed : {false, true}) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    for (std::uint64_t i = 0; i < 4; ++i) ASSERT_TRUE(world.put(i * 2 + 1, 2));
    world.fs.set_bad_block("journal/0.seg", 2 * kBlockBytes);  // a batch of two
    if (flushed) world.clock.advance(std::chrono::seconds(2));
    ASSERT_TRUE(world.settle_down()) << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), 6u);
    ASSERT_TRUE(world.settle_down()) << world.last_error;
    EXPECT_EQ(world.spool->list_quarantine(0, 10)->size(), 2u);
    EXPECT_TRUE(world.spool->audit()->balanced());
    ASSERT_TRUE(world.close()) << world.last_error;
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), 6u);
    EXPECT_TRUE(world.spool->audit()->balanced());
  }
}

// What is in a file as well is read from there, and written again before the journal forgets it.
TEST(SpoolBadBlock, InTheJournal_WhileTheFileIsSound_CostsNothing) {
  for (const bool restart : {false, true}) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 4));
    ASSERT_TRUE(world.put(5, 4));
    world.clock.advance(std::chrono::seconds(2));
    ASSERT_TRUE(world.settle_down());
    if (restart) {
      world.forget();
      world.fs.lose_power(Loss::drop_all);
      ASSERT_TRUE(world.open()) << world.last_error;
    }
    world.fs.set_bad_block("journal/0.seg", kBlockBytes);
    EXPECT_EQ(world.due_count(world.hub), 8u);
    ASSERT_TRUE(world.close()) << world.last_error;
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_TRUE(world.spool->list_quarantine(0, 10)->empty());
    world.expect_promises("a bad block in the journal, and sound files");
  }
}

// Before a segment goes, the files of an earlier life are written again. Until that is on the medium the old bytes
// stay: they may be all that there is.
TEST(SpoolBadBlock, InTheJournal_AfterACutWhileFilesAreWrittenAgain_CostsNothing) {
  for (std::uint64_t step = 1;; ++step) {
    SpoolWorld world(step);
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 4));
    world.clock.advance(std::chrono::seconds(2));
    ASSERT_TRUE(world.settle_down());
    world.forget();
    world.fs.lose_power(Loss::keep_all);
    ASSERT_TRUE(world.open()) << world.last_error;
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
    const bool whole = world.close();
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(Loss::keep_names);
    world.fs.set_bad_block("journal/0.seg", kBlockBytes);
    ASSERT_TRUE(world.open()) << "cut at step " << step << ": " << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), 4u) << "cut at step " << step;
    EXPECT_TRUE(world.spool->audit()->balanced()) << "cut at step " << step;
    if (whole || HasFailure()) break;
  }
}

// One of the two places is damaged, the other cannot be read just now: what is kept is the record, and not the damage.
TEST(SpoolBadBlock, InTheJournal_WhileTheFileIsUnavailable_AndItIsRejected_KeepsTheRecord) {
  for (int which = 1;; ++which) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 4));
    world.clock.advance(std::chrono::seconds(2));
    ASSERT_TRUE(world.settle_down());
    world.fs.set_bad_block("journal/0.seg", kBlockBytes);
    ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
    int calls = 0;  // about its file
    world.fs.count_reads(true);
    world.fs.observe([&](std::uint64_t step, std::string_view, std::string_view path) {
      if (path.starts_with("records/") && ++calls == which)
        world.fs.fail_at(step, {FaultKind::unavailable, false, false});
    });
    (void)world.maintain();
    world.fs.observe({});
    world.fs.clear_faults();
    ASSERT_TRUE(world.settle_down()) << which << ": " << world.last_error;
    const auto quarantined = world.spool->list_quarantine(0, 10);
    ASSERT_EQ(quarantined->size(), 1u) << which;
    const auto shown = world.spool->show_quarantined(quarantined->front().id.hex());
    ASSERT_TRUE(shown.ok()) << which << ": " << shown.error().text;
    EXPECT_EQ(message_number(shown->body.envelope), 1u) << which;
    EXPECT_TRUE(world.spool->audit()->balanced()) << which;
    if (calls < which) break;
  }
}

// Whichever block it is, of a batch, of its header, or behind the end; whether or not files have the records, too. What
// is lost is counted, and what is not is not.
TEST(SpoolBadBlock, InTheJournal_AtTheStart_IsDamageLikeAnyOther) {
  for (const bool flushed : {false, true}) {
    for (std::uint64_t block = 0; block < 8; ++block) {
      SCOPED_TRACE(testing::Message() << "block " << block << (flushed ? ", flushed" : ""));
      SpoolWorld world;
      ASSERT_TRUE(world.open());
      for (std::uint64_t i = 0; i < 3; ++i) ASSERT_TRUE(world.put(i * 8 + 1, 8));  // two blocks each
      if (flushed) world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.settle_down());
      world.forget();
      world.fs.lose_power(Loss::keep_all);  // the index knows of the files
      world.fs.set_bad_block("journal/0.seg", block * kBlockBytes);
      ASSERT_TRUE(world.open()) << world.last_error;
      const std::uint64_t lost = world.spool->status().totals.lost;
      const std::size_t due = world.due_count(world.hub);
      if (flushed || block == 0 || block == 7) {
        EXPECT_EQ(due, 24u);
        EXPECT_EQ(lost, 0u);
      } else {
        // Of the last batch it cannot be told whether it was acknowledged.
        EXPECT_GE(due, 18u);
        EXPECT_LT(due, 24u);
        EXPECT_EQ(lost, block < 5 ? 24 - due : 0u);
        EXPECT_FALSE(world.spool->status().notices.empty());
      }
      for (std::uint64_t number = 1; number <= 24; ++number) world.may_be_missing.insert(number);
      world.expect_promises("a bad block in the journal");
    }
  }
}

// A connected box: most of what the journal holds has left.
TEST(SpoolBadBlock, InTheJournal_WhatWasDeliveredFromThere_IsNotLost) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  for (std::uint64_t i = 0; i < 3; ++i) ASSERT_TRUE(world.put(i * 2 + 1, 2));
  ASSERT_EQ(world.deliver(world.hub, 3), 3);
  ASSERT_TRUE(world.put(7, 1));  // what was settled rides on it
  world.forget();
  world.fs.lose_power(Loss::drop_all);
  world.fs.set_bad_block("journal/0.seg", 2 * kBlockBytes);  // 3 and 4
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(world.spool->status().totals.lost, 1u);
  EXPECT_EQ(world.spool->status().totals.delivered, 3u);
  const auto notices = world.spool->status().notices;
  EXPECT_TRUE(std::ranges::any_of(notices, [](const std::string& text) {
    return text.starts_with("1 delivered records were in corrupt bytes") && text.ends_with("delivered again");
  }));
  world.may_be_missing = {4};
  world.may_repeat = true;  // the journal alone knew the name of 3
  world.expect_promises("a bad block over what was delivered");
}

// The end of a segment, when another was begun behind it: its records were acknowledged, and the next one's count says
// how many there were.
TEST(SpoolBadBlock, AtTheEndOfASegmentBeforeAnother_IsALoss) {
  SpoolWorld world;
  put_in_files(world, 1);  // a segment has been given back: from then on it is known which
  ASSERT_TRUE(world.open());
  for (std::uint64_t i = 1; i <= 20; ++i) ASSERT_TRUE(world.put(i + 1, 1));
  ASSERT_TRUE(world.fs.there("journal/1.seg"));
  world.forget();
  world.fs.lose_power(Loss::drop_all);
  world.fs.set_bad_block("journal/0.seg", 15 * kBlockBytes);
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(world.spool->status().totals.lost, 1u);
  EXPECT_EQ(world.due_count(world.hub), 20u);
  world.may_be_missing = {16};
  world.expect_promises("a bad block at the end of a segment");
}

// The same of a part of its last batch.
TEST(SpoolBadBlock, InTheLastBatchOfASegmentBeforeAnother_IsALoss) {
  for (const bool first_ring : {false, true}) {
    SpoolWorld world;
    if (!first_ring) put_in_files(world, 1);
    ASSERT_TRUE(world.open());
    for (std::uint64_t i = 0; i < 13; ++i) ASSERT_TRUE(world.put(i + 2, 1));
    ASSERT_TRUE(world.put(15, 8));  // blocks 14 and 15
    ASSERT_FALSE(world.fs.there("journal/1.seg"));
    ASSERT_TRUE(world.put(23, 1));
    ASSERT_TRUE(world.fs.there("journal/1.seg"));
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    world.fs.set_bad_block("journal/0.seg", 15 * kBlockBytes);
    ASSERT_TRUE(world.open()) << world.last_error;
    const std::size_t all = first_ring ? 22 : 23, due = world.due_count(world.hub);
    EXPECT_LT(due, all);
    EXPECT_EQ(world.spool->status().totals.lost, all - due);
    for (std::uint64_t number = 15; number < 23; ++number) world.may_be_missing.insert(number);
    world.expect_promises("a bad block in the last batch of a segment");
  }
}

// What was delivered from the one hole does not stand for what is gone in the other.
TEST(SpoolBadBlock, TwoInTheJournal_EachLossIsCounted) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 2) && world.put(3, 2) && world.put(5, 1) && world.put(6, 2));
  DueCursor cursor;
  const auto due = world.spool->due(world.hub, Drain::fifo, cursor, 10, 64u << 20);
  ASSERT_TRUE(due.ok() && due->size() == 7);
  for (const std::size_t i : {5, 6}) {
    world.delivered[i + 1].insert(world.hub);
    ASSERT_TRUE(
        world.spool->settle(world.hub, std::vector<Settlement>{{(*due)[i].sequence, Fate::delivered, Reason::none, {}}})
            .ok());
  }
  ASSERT_TRUE(world.put(8, 1));  // what was settled rides on it
  world.forget();
  world.fs.lose_power(Loss::drop_all);
  for (const std::uint64_t block : {2, 4}) world.fs.set_bad_block("journal/0.seg", block * kBlockBytes);
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(world.spool->status().totals.lost, 2u);
  EXPECT_EQ(world.spool->status().totals.delivered, 2u);
  world.may_be_missing = {3, 4};
  world.may_repeat = true;
  world.expect_promises("two bad blocks");
}

// Every header that the segment has: what is whole behind them lives, and the segment is not free.
TEST(SpoolBadBlock, TwoAtTheBeginningOfASegment_DoNotFreeIt) {
  for (const bool reused : {false, true}) {
    SpoolWorld world;
    if (reused) put_in_files(world, 40);
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(101, 20));
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    for (const std::uint64_t block : {0, 1}) world.fs.set_bad_block("journal/0.seg", block * kBlockBytes);
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_GE(world.due_count(world.hub), reused ? 53u : 13u);
    EXPECT_FALSE(world.spool->status().notices.empty());
    for (std::uint64_t number = 101; number <= 120; ++number) world.may_be_missing.insert(number);
    world.expect_promises("two bad blocks at the beginning");
  }
}

TEST(SpoolBadBlock, TwoAtTheBeginningOfAFreeSegment_BringNothingBack) {
  for (const bool delivered : {false, true}) {
    SpoolWorld world;
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(1, 20));
    const int left = delivered ? world.deliver(world.hub) : 20;
    ASSERT_EQ(left, 20);
    ASSERT_TRUE(world.close()) << world.last_error;
    for (const std::uint64_t block : {0, 1}) world.fs.set_bad_block("journal/0.seg", block * kBlockBytes);
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), delivered ? 0u : 20u);
    EXPECT_EQ(world.spool->audit()->taken, 20u);
    world.expect_promises("two bad blocks in a free segment");
  }
}

// More than a few: this is no bad sector, and whoever wants to save what is there needs it as it is.
TEST(SpoolBadBlock, TooManyInTheJournal_EndTheLife_AndNothingIsTouched) {
  SpoolWorld world;
  world.options.journal_bytes = 16u << 20;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 10));
  world.forget();
  world.fs.lose_power(Loss::drop_all);
  const Bytes before = world.fs.medium_bytes("journal/0.seg");
  const auto set_all = [&](bool bad) {
    for (std::uint64_t at = 0; at < before.size(); at += kBlockBytes) world.fs.set_bad_block("journal/0.seg", at, bad);
  };
  set_all(true);
  const auto refused = Spool::open(world.fs, world.clock, world.options, world.key);
  ASSERT_FALSE(refused.ok());
  EXPECT_EQ(refused.error().kind, ErrorKind::io);
  EXPECT_EQ(world.fs.medium_bytes("journal/0.seg"), before);
  set_all(false);
  ASSERT_TRUE(world.open()) << world.last_error;
  EXPECT_EQ(world.due_count(world.hub), 10u);
  world.expect_promises("a medium that could not be read for a while");
}

// The index says that it is damaged, this life ends, and the next has another one. Whatever is asked of it.
TEST(SpoolBadBlock, InTheIndex_ItIsMadeAnew_AndNoRecordIsLost) {
  for (const char* name : {"index.sqlite3", "index.sqlite3-wal"}) {
    for (const bool in_service : {false, true}) {
      SCOPED_TRACE(testing::Message() << name << (in_service ? " in service" : " at the start"));
      SpoolWorld world;
      put_in_files(world, 5);
      ASSERT_TRUE(world.open());
      ASSERT_TRUE(world.put(6, 5));
      world.clock.advance(std::chrono::seconds(2));
      ASSERT_TRUE(world.settle_down());
      if (!in_service) world.forget();
      if (!in_service) world.fs.restart_without_power_loss();
      for (std::uint64_t at = 0; at < world.fs.bytes(name).size(); at += kBlockBytes) world.fs.set_bad_block(name, at);
      if (in_service) {
        (void)(world.deliver(world.hub, 3) >= 0 && world.maintain(2));
        world.forget();
        world.fs.restart_without_power_loss();
      }
      world.may_repeat = true;
      ASSERT_TRUE(world.open()) << world.last_error;
      world.expect_promises("a bad block in the index");
    }
  }
}

TEST(SpoolBadBlock, InOneManifest_TheOtherAnswers) {
  for (const char* name : {"manifest.0", "manifest.1"}) {
    SpoolWorld world;
    put_in_files(world, 3);
    world.fs.set_bad_block(name, 0);
    ASSERT_TRUE(world.open()) << world.last_error;
    world.fs.set_bad_block(name, 0);
    ASSERT_TRUE(world.spool->target_number("another").ok());
    world.expect_promises("a bad block in a manifest");
  }
}

// What was set aside rots on; the index that knew of it is lost; more damage has to be kept beside it.
TEST(SpoolBadBlock, InQuarantine_IsInNobodysWay) {
  SpoolWorld world;
  const auto damage_the_journal = [&](std::uint64_t first) {
    ASSERT_TRUE(world.put(first, 8) && world.put(first + 8, 8)) << world.last_error;
    ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
    ASSERT_TRUE(world.settle_down());
    world.forget();
    world.fs.lose_power(Loss::drop_all);
    world.fs.set_bad_block("journal/0.seg", 2 * kBlockBytes);
    ASSERT_TRUE(world.open()) << world.last_error;
    ASSERT_TRUE(world.close()) << world.last_error;
  };
  ASSERT_TRUE(world.open());
  damage_the_journal(1);
  const auto kept = world.fs.files("quarantine/");
  ASSERT_EQ(kept.size(), 2u);
  for (const std::string& path : kept) world.fs.set_bad_block(path, 0);
  world.fs.erase("index.sqlite3");
  world.fs.erase("journal");
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_EQ(world.spool->list_quarantine(0, 10)->size(), 1u);
  RecordFilter some;
  some.subject = ">";
  EXPECT_TRUE(world.spool->drop_quarantined(some, true).ok());
  damage_the_journal(101);
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_TRUE(world.settle_down()) << world.last_error;
  EXPECT_TRUE(world.spool->audit()->balanced());
  EXPECT_EQ(world.fs.files("quarantine/").size(), 4u);
  some.subject.reset();
  some.everything = true;
  EXPECT_EQ(*world.spool->drop_quarantined(some, false), 2u);
}

// In the middle of whatever it does; every call fails from then on, reads too.
TEST(SpoolBadBlock, ADeviceThatIsGone_EndsTheLife_AndNothingIsTakenForLost) {
  for (std::uint64_t step = 1; step < 60; ++step) {
    SpoolWorld world;
    put_in_files(world, 5);
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(6, 5));
    world.fs.count_reads(true);
    world.fs.fail_at(world.fs.steps() + step, {FaultKind::io, true, false});
    world.clock.advance(std::chrono::seconds(2));
    DueCursor cursor;
    while (world.spool->due(world.hub, Drain::fifo, cursor, 2, 64u << 20).ok() && world.maintain()) {
    }
    const auto over = world.spool->maintain();
    ASSERT_FALSE(over.ok()) << step;
    EXPECT_EQ(over.error().kind, ErrorKind::io) << step;
    world.forget();
    const auto refused = Spool::open(world.fs, world.clock, world.options, world.key);
    ASSERT_FALSE(refused.ok());
    EXPECT_EQ(refused.error().kind, ErrorKind::io) << refused.error().text;
    world.fs.clear_faults();
    world.fs.count_reads(false);
    world.fs.lose_power(step);
    ASSERT_TRUE(world.open()) << world.last_error;
    EXPECT_EQ(world.due_count(world.hub), 10u) << step;
    EXPECT_TRUE(world.spool->list_quarantine(0, 10)->empty()) << step;
    world.expect_promises("a device that was gone for a while");
    if (HasFailure()) return;
  }
}

}  // namespace
}  // namespace holdfast
