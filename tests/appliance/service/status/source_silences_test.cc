#include "appliance/service/status/source_silences.h"

#include <gtest/gtest.h>

#include "spool/fs/state_frame.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// The source "gauge" expects a message every ten minutes, and "other" expects nothing.
class SilentSource : public testing::Test {
 protected:
  SilentSource() {
    for (const char* name : {"gauge", "other"}) {
      SourceConfig& source = sources.emplace_back();
      source.name = source.id = name;
      views.emplace_back().status.name = name;
      views.back().status.state = SourceState::flowing;
    }
    sources[0].expect_every = 10min;
    start();
  }
  // A new boot, whose clock begins at zero.
  void start() {
    now = 0s;
    for (SourceView& view : views) view.last_received.reset();
    silences = std::make_unique<SourceSilences>(files, sources);
    silences->note(status);
  }
  void run_for(Nanoseconds time) {
    for (const Nanoseconds end = now + time; now < end;) {
      now += 5s;
      silences->note(status);
    }
  }
  void receive() {
    views[0].last_received = now;
    silences->note(status);
  }
  void cut_power() {
    files.lose_power(files.steps());
    start();
  }
  bool is_silent() const { return !silences->alerts().empty(); }

  SimulatedFileSystem files;
  std::vector<SourceConfig> sources;
  ApplianceStatus status;
  std::vector<SourceView>& views = status.sources;
  Nanoseconds& now = status.monotonic;
  std::unique_ptr<SourceSilences> silences;
};

TEST_F(SilentSource, Alert_BeginsAtTheLimit_AndEndsWithAMessage) {
  run_for(9min);
  receive();
  run_for(595s);
  EXPECT_FALSE(is_silent());
  run_for(5s);
  const std::vector<Alert> alerts = silences->alerts();
  ASSERT_EQ(alerts.size(), 1U);
  EXPECT_EQ(alerts[0].code, "source_silent");
  EXPECT_EQ(alerts[0].about, "gauge");
  EXPECT_TRUE(alerts[0].on_hold);
  receive();
  EXPECT_FALSE(is_silent());
}

TEST_F(SilentSource, ShortRuns_AddUp_AlsoAfterARename) {
  for (int run = 0; run < 30; ++run) {
    EXPECT_FALSE(is_silent()) << run;
    run_for(20s);
    silences->save();
    sources[0].name = views[0].status.name = "name" + std::to_string(run);
    start();
  }
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentSource, RunsThatEndInPowerCuts_CountAtLeastHalf_AndNeverMore) {
  Nanoseconds total{0};
  for (; !is_silent() && total < 1h; total += 200s) {
    run_for(200s);
    cut_power();
  }
  EXPECT_GE(total, 10min);
  EXPECT_LE(total, 20min);
}

TEST_F(SilentSource, AlertAndItsEnd_SurviveAPowerCut) {
  receive();
  run_for(10min);
  cut_power();
  EXPECT_TRUE(is_silent());
  receive();
  cut_power();
  run_for(595s);
  EXPECT_FALSE(is_silent());
}

TEST_F(SilentSource, TimeInWhichNoMessageCouldBeAccepted_IsNotCounted) {
  const std::vector<SourceView> listening = views;
  const auto interrupt = [&] {
    run_for(1h);
    views = listening;
    status.spool.pressure = {};
    run_for(2min);
    EXPECT_FALSE(is_silent());
  };
  views.clear();
  interrupt();
  views[0].has_stopped = true;
  interrupt();
  views[0].status.state = SourceState::connecting;
  interrupt();
  views[0].held_by_quarantine = true;
  interrupt();
  status.spool.pressure.kind = PressureKind::max_bytes;
  interrupt();
  run_for(1min);
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentSource, RemovingTheKey_EndsTheSilence) {
  run_for(10min);
  for (const Nanoseconds limit : {0min, 10min}) {
    sources[0].expect_every = limit;
    start();
    EXPECT_FALSE(is_silent());
  }
}

TEST_F(SilentSource, Reload_ContinuesTheSilence) {
  receive();
  run_for(595s);
  silences->save();
  silences = std::make_unique<SourceSilences>(files, sources);
  silences->note(status);
  EXPECT_FALSE(is_silent());
  run_for(5s);
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentSource, RegularMessages_CauseNoWrite) {
  receive();
  const std::uint64_t steps = files.steps();
  for (int message = 0; message < 100; ++message) {
    run_for(9min);
    receive();
  }
  EXPECT_EQ(files.steps(), steps);
}

TEST_F(SilentSource, DamagedOrReadOnlyState_StillRaisesTheAlert) {
  run_for(5min);
  silences->save();
  files.flip(source_state_name("gauge+silence"), 0);
  files.set_read_only(true);
  start();
  run_for(595s);
  EXPECT_FALSE(is_silent());
  run_for(5s);
  EXPECT_TRUE(is_silent());
}

// The format, which later releases must read.
TEST_F(SilentSource, StoredSilence_IsInMilliseconds) {
  ASSERT_TRUE(SourceStateFile(files, "gauge+silence", "silence").save({"595000"}).ok());
  start();
  EXPECT_FALSE(is_silent());
  run_for(5s);
  EXPECT_TRUE(is_silent());
}

// The gauge is a listener that expects a message every hour. It has just got one, after a day with many.
class SilentListener : public SilentSource {
 protected:
  SilentListener() {
    sources[0].expect_every = 1h;
    sources[0].listen.emplace();
    restart_after(0s);
    for (int message = 0; message < 24 * 60; ++message) {
      now += 1min;
      receive();
    }
  }
  // The former process was killed.
  void restart_after(Nanoseconds time) {
    now += time;
    views[0].last_received.reset();
    silences = std::make_unique<SourceSilences>(files, sources, BootTime{boot_id, now, status.wall});
  }
  void reboot(Nanoseconds uptime) {
    boot_id += '+';
    now = 0s;
    restart_after(uptime);
  }

  std::string boot_id = "boot";
};

TEST_F(SilentListener, DeadService_IsAGap_FromTheStart_AndUntilItsLossIsStored) {
  restart_after(48h);
  ASSERT_TRUE(is_silent());
  EXPECT_NE(silences->alerts()[0].action.find("holdfast was not running"), std::string::npos);
  silences->note(status);
  files.lose_power(Loss::drop_all);
  reboot(30s);
  EXPECT_TRUE(is_silent());
  views[0].last_received = now;
  int stored = 0;
  silences->note(status, [&](const Alert& loss) {
    stored += loss.code == "source_was_silent" ? 1 : 0;
    EXPECT_FALSE(SourceSilences(files, sources).alerts().empty());
  });
  EXPECT_EQ(stored, 1);
  restart_after(1s);
  EXPECT_FALSE(is_silent());
}

TEST_F(SilentListener, Restart_IsAGapOnlyBeyondTheLimit) {
  restart_after(59min);
  EXPECT_FALSE(is_silent());
  restart_after(5min);
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentListener, TimeWithoutPower_AndASlowBoot_AreNoGap_ButALateStartIs) {
  sources[0].expect_every = 1min;
  reboot(9min);
  EXPECT_FALSE(is_silent());
  reboot(48h);
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentListener, FirstStart_OrAMoveToARunningMachine_IsNoGap) {
  status.wall = {std::chrono::years(56), true};
  now += 5min;
  receive();
  status.wall.since_1970 += 20min;
  reboot(100 * 24h);
  EXPECT_FALSE(is_silent());
  for (const Nanoseconds limit : {0h, 1h}) {
    sources[0].expect_every = limit;
    restart_after(48h);
    EXPECT_FALSE(is_silent());
  }
}

TEST_F(SilentListener, ProducersThatRetry_LeaveNoGap_AlsoIfTheKeyIsRemovedLater) {
  for (const bool retry : {true, false}) {
    sources[0].producers_retry = retry;
    restart_after(48h);
    EXPECT_FALSE(is_silent()) << retry;
  }
}

TEST_F(SilentListener, SourceWhoseInputWaits_HasNoGap) {
  sources[0].listen.reset();
  restart_after(48h);
  EXPECT_FALSE(is_silent());
}

TEST_F(SilentListener, FrequentSyncsOrCrashes_DoNotHideTheGap) {
  for (int minute = 1; minute <= 65; ++minute) {
    EXPECT_TRUE(minute > 60 || !is_silent()) << minute;
    restart_after(1min);
    silences->note(status);
    if (minute % 2 == 0) silences->save();
  }
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentListener, PortInUse_Counts_ButAFullSpoolDoesNot) {
  status.spool.pressure.kind = PressureKind::max_bytes;
  run_for(3h);
  restart_after(1min);
  EXPECT_FALSE(is_silent());
  status.spool.pressure = {};
  views[0].status.state = SourceState::connecting;
  run_for(1h);
  EXPECT_TRUE(is_silent());
}

TEST_F(SilentListener, Messages_CauseFewWrites) {
  const auto steps_for = [&](int messages, Nanoseconds interval) {
    const std::uint64_t before = files.steps();
    for (; messages > 0; --messages) {
      now += interval;
      receive();
    }
    return files.steps() - before;
  };
  const std::uint64_t one_write = steps_for(1, 30min);
  EXPECT_LE(steps_for(3600, 1s), 16 * one_write);
}

TEST_F(SilentListener, DamagedFile_CountsAsMissing) {
  const std::string name = source_state_name("gauge+heard");
  for (std::uint64_t byte = 0; byte < files.inspect(name)->size; ++byte) {
    files.flip(name, byte);
    restart_after(2h);
    EXPECT_FALSE(is_silent()) << byte;
    files.flip(name, byte);
  }
  restart_after(0s);
  EXPECT_TRUE(is_silent());
}

// The format, which later releases must read.
TEST_F(SilentListener, StoredStart_HasItsLayout) {
  const Bytes stored = *read_file(files, source_state_name("gauge+heard"), 100);
  ByteReader in(decode_state_frame("HFH1", stored).value_or(ByteView()));
  const Nanoseconds start(in.u64());
  EXPECT_TRUE(start >= now && start <= now + 225s);
  EXPECT_EQ(in.u64(), 0U);
  EXPECT_EQ(as_text(in.prefixed()), "boot");
  EXPECT_TRUE(in.done());
}

}  // namespace
}  // namespace holdfast
