// The cases that tests/clock_sim does not reach: a damaged, full or foreign file, odd boots, and single rules.
#include "forwarder/delivery/clock/timekeeper.h"

#include <gtest/gtest.h>

#include "forwarder/bundle/reply.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_content.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class TimekeeperTest : public testing::Test {
 protected:
  static constexpr Nanoseconds kTruth = 1'800'000'000s;
  static constexpr TargetNumber kTarget{1};

  TimekeeperTest() { clock.set_wall(10s, false); }

  void start(const std::string& boot_id = "boot") {
    ++run.number;
    keeper = *Timekeeper::open(disk, clock, run, boot_id);
  }
  void learn() { keeper->learn(kTruth, clock.monotonic()); }
  DueRecord accept() {
    DueRecord record;
    record.sequence = sequence += 2;
    record.accepted_wall_ns = record.envelope.origin.timestamp_ns = clock.wall().since_1970.count();
    record.accepted_in = {run.number, clock.monotonic()};
    return record;
  }
  DueRecord send(DueRecord record, Timekeeper::Attempt attempt = Timekeeper::Attempt::delivered) {
    EXPECT_TRUE(keeper->stamp(kTarget, record).ok());
    keeper->conclude(kTarget, record, attempt);
    return record;
  }

  Nanoseconds sent_time(const DueRecord& record) { return Nanoseconds(send(record).accepted_wall_ns); }
  Nanoseconds refilled_time(DueRecord record) const {
    WallTime accepted{Nanoseconds(record.accepted_wall_ns), record.clock_trusted};
    EXPECT_TRUE(keeper->correct_as_sent(kTarget, record.accepted_in, 0, record.sequence, accepted, record.envelope));
    return accepted.since_1970;
  }
  void step_to(Nanoseconds time, bool trusted = false) {
    clock.set_wall(time, trusted);
    EXPECT_TRUE(keeper->observe());
  }

  SimulatedFileSystem disk;
  SimulatedClock clock;
  Spool::Run run{7, 0};
  Sequence sequence = 0;
  std::shared_ptr<Timekeeper> keeper;
};

TEST_F(TimekeeperTest, RecordOfAnotherDevice_KeepsItsTimes_AndCostsNoWrite) {
  start();
  DueRecord record = accept();
  record.envelope.provenance = Provenance{"boat-1", {3, 4, false}};
  const std::uint64_t steps = disk.steps();
  send(record);
  EXPECT_EQ(disk.steps(), steps);
  learn();
  EXPECT_EQ(send(record).envelope, record.envelope);
  EXPECT_EQ(keeper->age_of(record), Nanoseconds(0));

  Envelope shown = record.envelope;  // as for an export
  WallTime accepted{10s, false};
  correct_times(kTruth, accepted, shown);
  EXPECT_EQ(accepted.since_1970, kTruth);
  EXPECT_EQ(shown, record.envelope);
}

TEST_F(TimekeeperTest, DamagedFile_LosesItsFixesOnlyWithBothCopies) {
  start();
  const DueRecord record = accept();
  learn();
  for (const std::size_t copy : {std::size_t{0}, kClockCopyBytes}) {
    disk.flip(kClockFile, copy + 20);
    start();
    EXPECT_EQ(send(record).accepted_wall_ns, kTruth.count());
  }
  for (const std::size_t copy : {std::size_t{0}, kClockCopyBytes}) disk.flip(kClockFile, copy + 20);
  start();
  learn();
  EXPECT_EQ(send(record).accepted_wall_ns, record.accepted_wall_ns);
  EXPECT_FALSE(send(record).clock_trusted);
}

TEST_F(TimekeeperTest, NoSpaceForTheFile_DelaysNothing_AndNoUnsavedFixIsUsed) {
  disk.set_capacity(0, 100);
  start();
  const DueRecord sent = accept(), unsent = accept();
  learn();
  EXPECT_FALSE(keeper->expects_fix());
  EXPECT_FALSE(send(sent).clock_trusted);
  disk.set_capacity(1U << 20U, 100);
  learn();
  start();
  EXPECT_FALSE(send(sent).clock_trusted);
  EXPECT_TRUE(send(unsent).clock_trusted);
}

TEST_F(TimekeeperTest, FailedSync_IsFatal_AndIsNotRepeated) {
  start();
  disk.observe([&](std::uint64_t step, std::string_view verb, std::string_view) {
    if (verb.starts_with("sync")) disk.fail_at(step, {FaultKind::io});
  });
  DueRecord record = accept();
  EXPECT_FALSE(keeper->stamp(kTarget, record).ok());
  learn();
  EXPECT_FALSE(keeper->observe().ok());
  EXPECT_EQ(disk.counts().syncs_after_failure, 0U);
}

TEST_F(TimekeeperTest, SameBootId_IsNoProofOfTheSameBoot) {
  const std::vector<std::function<void()>> breaks{[&] { clock.reboot(); }, [&] { clock.set_wall(10s, false); },
                                                  [&] { ++run.number; }, [&] { --run.number; }, [&] { ++run.spool; }};
  for (const auto& happen : breaks) {
    sequence += Sequence{1} << 32U;  // as at each start of a spool
    clock.set_wall(kTruth, false);
    start();
    learn();
    start();
    EXPECT_TRUE(send(accept()).clock_trusted);
    happen();
    start();
    EXPECT_FALSE(send(accept()).clock_trusted);
  }
}

TEST_F(TimekeeperTest, FullFile_ForgetsTheOldestBoots) {
  std::vector<DueRecord> records;
  for (int boot = 0; boot < 1080; ++boot) {
    start(std::to_string(boot));
    records.push_back(accept());
    learn();
  }
  start();
  EXPECT_FALSE(send(records.front()).clock_trusted);
  EXPECT_TRUE(send(records.at(50)).clock_trusted);
  EXPECT_EQ(disk.bytes(kClockFile).size(), 2 * kClockCopyBytes);
}

TEST_F(TimekeeperTest, FullFile_BesideKeptRecords_ForgetsNoTime_WheneverThePowerFails) {
  disk.plant_directory("spool/kept");
  start();
  const DueRecord early = send(accept()), late = accept();
  learn();
  ClockState full = *decode_clock_state(disk.bytes(kClockFile));
  const std::size_t size = encode_clock_state(full).size(), boot_bytes = 23;
  for (std::size_t left = (kClockCopyBytes - size) / boot_bytes; left > 0; --left) {
    ++run.number;
    full.boots.push_back({run.number, run.number, {{ClockFix::kWholeBoot, kTruth}}});
  }
  for (const std::size_t copy : {std::size_t{0}, kClockCopyBytes})
    disk.overwrite(kClockFile, copy, encode_clock_state(full));
  const auto before = disk.copy();
  clock.set_wall(kTruth + 1h);
  bool finished = false;
  for (std::uint64_t step = 1; !finished; ++step) {
    SCOPED_TRACE(step);
    disk.restore(*before);
    disk.fail_at(disk.steps() + step, {});
    ++run.number;
    finished = Timekeeper::open(disk, clock, run, "").ok();
    disk.clear_faults();
    disk.lose_power(step);
    for (int boot = 0; boot < 4; ++boot) start("");
    ASSERT_GT(decode_clock_state(disk.bytes(kClockFile))->boots.front().first_run, 1U);
    EXPECT_EQ(refilled_time(early), 10s);
    EXPECT_EQ(refilled_time(late), kTruth);
    EXPECT_EQ(send(late).accepted_wall_ns, kTruth.count());
  }
  EXPECT_EQ(disk.files("spool/kept/").size(), 1U);
}

TEST_F(TimekeeperTest, LargeRefusedBatch_IsCorrectedAfterAKill) {
  start();
  std::vector<DueRecord> records(1000);
  for (DueRecord& record : records) ASSERT_TRUE(keeper->stamp(kTarget, record = accept()).ok());
  for (const DueRecord& record : records) keeper->conclude(kTarget, record, Timekeeper::Attempt::not_stored);
  keeper->release(kTarget, Timekeeper::Occasion::stall);
  start();
  learn();
  for (const DueRecord& record : records) ASSERT_TRUE(send(record).clock_trusted);
}

TEST_F(TimekeeperTest, RightButUnsynchronisedClock_NeverWaits_AndRarelyWrites) {
  clock.set_wall(kTruth, false);
  start();
  EXPECT_FALSE(keeper->expects_fix());
  const std::uint64_t before = disk.counts().file_syncs;
  for (int record = 0; record < 10'000; ++record) send(accept());
  EXPECT_EQ(disk.counts().file_syncs - before, 2U);
  for (int attempt = 0; attempt < 1000; ++attempt) {
    send(accept(), Timekeeper::Attempt::not_stored);
    keeper->release(kTarget, Timekeeper::Occasion::stall);
  }
  EXPECT_LE(disk.counts().file_syncs - before, 70U);
}

TEST_F(TimekeeperTest, Timestamp_OfAnOlderFileStays_AndOneFromJustBeforeTheStepIsCorrected) {
  start();
  DueRecord file = accept(), straddling = accept();
  file.envelope.origin.timestamp_ns = Nanoseconds(1h).count();  // this boot has not been up for so long
  file.envelope.headers = dropped_file_headers("a.jpg", file.envelope.origin.timestamp_ns);
  straddling.accepted_wall_ns = kTruth.count();
  straddling.clock_trusted = true;
  learn();
  EXPECT_EQ(send(file).envelope, file.envelope);
  EXPECT_EQ(send(file).accepted_wall_ns, kTruth.count());
  EXPECT_EQ(send(straddling).envelope.origin.timestamp_ns, kTruth.count());
}

TEST_F(TimekeeperTest, FileOfThisBoot_IsCorrected_EvenIfItIsTakenAfterTheStep) {
  for (const bool by_ntp : {false, true}) {
    clock.reboot();
    clock.set_wall(10s, false);
    start(by_ntp ? "ntp" : "step");
    clock.advance(20s);
    step_to(kTruth, by_ntp);
    clock.advance(1h);
    const auto sent_file = [&](Nanoseconds modified) {
      DueRecord file = accept();
      file.clock_trusted = by_ntp;
      file.envelope.origin.timestamp_ns = modified.count();
      file.envelope.headers = dropped_file_headers("a.jpg", modified.count());
      const Envelope sent = send(file).envelope;
      EXPECT_EQ(sent.headers, dropped_file_headers("a.jpg", sent.origin.timestamp_ns));
      return Nanoseconds(sent.origin.timestamp_ns);
    };
    EXPECT_EQ(sent_file(25s), kTruth - 5s);
    for (const Nanoseconds other : {0s, 600s, 1'700'000'000s}) EXPECT_EQ(sent_file(other), other);
  }
}

TEST_F(TimekeeperTest, StepToAStaleDate_YieldsToNtp_ExceptForWhatWasSent) {
  start();
  const DueRecord before_step = accept(), before_ntp = accept(), unsent = accept();
  EXPECT_EQ(sent_time(before_step), 10s);
  step_to(kTruth - 72h);
  EXPECT_EQ(sent_time(before_ntp), kTruth - 72h);
  EXPECT_FALSE(send(before_ntp).clock_trusted);
  step_to(kTruth, true);
  start("next");
  for (const auto& [record, time] :
       {std::pair(before_step, Nanoseconds(10s)), std::pair(before_ntp, kTruth - 72h), std::pair(unsent, kTruth)}) {
    EXPECT_EQ(sent_time(record), time);
    EXPECT_EQ(refilled_time(record), time);
  }
}

TEST_F(TimekeeperTest, StepToAStaleDate_YieldsToAVerifiedDate) {
  start();
  const DueRecord unset = accept();
  step_to(kTruth - 72h);
  const DueRecord stale = accept();
  send(unset, Timekeeper::Attempt::not_stored);
  keeper->learn_date(kTruth, true);
  start("next");
  EXPECT_EQ(sent_time(unset), kTruth);
  EXPECT_EQ(sent_time(stale), kTruth);
}

TEST_F(TimekeeperTest, Date_ChangesNoClockThatIsNearlyRight_OrWithoutTls_OrThatWasSetSince) {
  clock.set_wall(kTruth, false);
  start();
  keeper->learn_date(kTruth + 72h, false);
  EXPECT_EQ(sent_time(accept()), kTruth);
  keeper->learn_date(kTruth - 25s, true);
  EXPECT_EQ(sent_time(accept()), kTruth);
  keeper->learn_date(kTruth + 72h, true);  // another server disagrees with both
  EXPECT_EQ(sent_time(accept()), kTruth);

  start("next");
  keeper->learn_date(kTruth + 72h, true);
  EXPECT_EQ(sent_time(accept()), kTruth + 72h);
  step_to(kTruth + 80h);
  EXPECT_EQ(sent_time(accept()), kTruth + 80h);
}

TEST_F(TimekeeperTest, Estimate_EndsTheWait_OnlyWhereNtpHasNeverCome) {
  for (const bool waits : {true, false}) {
    start(waits ? "first" : "second");
    keeper->learn_date(kTruth, false);
    EXPECT_EQ(keeper->expects_fix(), waits);
  }
  learn();
  start("third");
  keeper->learn_date(kTruth, false);
  EXPECT_TRUE(keeper->expects_fix());
}

TEST_F(TimekeeperTest, Warning_LastsUntilTheTimeIsKnown) {
  start();
  send(accept());
  clock.advance(1h);
  EXPECT_EQ(keeper->status().misdated, 1U);
  learn();
  EXPECT_EQ(keeper->status().misdated, 0U);
}

TEST_F(TimekeeperTest, ShortageOfDescriptors_DelaysSending_AndKeepsEarlierFixes) {
  start("first");
  const DueRecord earlier = accept();
  learn();
  start();
  DueRecord record = accept();
  disk.fail_at(disk.steps() + 1, {FaultKind::unavailable, true});
  for (int attempt = 0; attempt < 2; ++attempt) {
    const Result<void> stamped = keeper->stamp(kTarget, record);
    ASSERT_FALSE(stamped.ok());
    EXPECT_EQ(stamped.error().kind, ErrorKind::unavailable);
  }
  EXPECT_TRUE(keeper->observe().ok());
  EXPECT_TRUE(keeper->expects_fix());
  disk.clear_faults();
  EXPECT_EQ(disk.bytes(kClockFile).size(), 2 * kClockCopyBytes);
  send(record, Timekeeper::Attempt::unknown);
  start();
  learn();
  EXPECT_TRUE(send(earlier).clock_trusted);
  EXPECT_FALSE(send(record).clock_trusted);
}

TEST_F(TimekeeperTest, RenamedTarget_SeesTheTimeOfTheFirstAttempt) {
  constexpr TargetNumber kRenamed{2};
  start();
  DueRecord sent = send(accept(), Timekeeper::Attempt::unknown), unsent = accept();
  learn();
  start("second");
  ASSERT_TRUE(keeper->note_retarget(kTarget, kRenamed).ok());
  start("third");
  for (DueRecord* record : {&sent, &unsent}) ASSERT_TRUE(keeper->stamp(kRenamed, *record).ok());
  EXPECT_FALSE(sent.clock_trusted);
  EXPECT_TRUE(unsent.clock_trusted);
}

TEST_F(TimekeeperTest, ClockThatStaysIn1970_RarelyWrites) {
  start();
  const std::uint64_t before = disk.counts().file_syncs;
  for (int attempt = 0; attempt < 1000; ++attempt) {
    send(accept(), Timekeeper::Attempt::not_stored);
    keeper->release(kTarget, Timekeeper::Occasion::stall);
  }
  EXPECT_LE(disk.counts().file_syncs - before, 270U);
}

TEST_F(TimekeeperTest, Record_HasOneJsonForm_UntilARunIsMissing) {
  start("first");
  const DueRecord record = accept();
  learn();
  start();
  EXPECT_TRUE(send(record).has_one_json_form);
  ++run.number;
  start();
  EXPECT_FALSE(send(record).has_one_json_form);
}

TEST_F(TimekeeperTest, FileOf1970_IsUntrustedInJson) {
  start();
  DueRecord file = accept();
  file.envelope.origin.timestamp_ns = Nanoseconds(1h).count();  // not of this boot
  file.envelope.headers = dropped_file_headers("a.jpg", file.envelope.origin.timestamp_ns);
  learn();
  const auto is_trusted = [](const DueRecord& record) {
    const FileContent content(record, "msg:1", FileFormat::json, "site");
    return as_text(content.bytes()).find(R"("clock":"trusted")") != std::string_view::npos;
  };
  EXPECT_FALSE(is_trusted(send(file)));
  EXPECT_TRUE(is_trusted(send(accept())));
}

TEST(TimeAnswer, CountsOnlyIfAuthentic_AndForItsOwnQuestion) {
  ASSERT_TRUE(init_crypto());
  const KeyPair device = KeyPair::random(), gateway = KeyPair::random();
  const Channel asking(ChannelSide::device, device, gateway.public_key());
  const TimeAnswer answer{{1, 2, 3}, 1'800'000'000s, true};
  Bytes reply = seal_time_answer({ChannelSide::gateway, gateway, device.public_key()}, answer);
  EXPECT_EQ(reply.size(), 92U);
  EXPECT_EQ(open_time_answer(asking, reply, answer.question), answer);
  EXPECT_FALSE(open_time_answer(asking, reply, {4}));
  for (std::uint8_t& byte : reply) {
    byte ^= 1U;
    EXPECT_FALSE(open_time_answer(asking, reply, answer.question));
    byte ^= 1U;
  }
}

}  // namespace
}  // namespace holdfast
