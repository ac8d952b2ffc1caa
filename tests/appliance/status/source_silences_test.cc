#include "appliance/status/source_silences.h"

#include <gtest/gtest.h>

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

}  // namespace
}  // namespace holdfast
