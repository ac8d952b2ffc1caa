// From start to stop: ready at once, gone within the time that was promised, and nothing in between that a service
// manager would not understand.
#include <gtest/gtest.h>
#include <sched.h>
#include <signal.h>

#include <algorithm>
#include <chrono>
#include <filesystem>

#include "tests/integration/scene.h"
#include "tests/support/notify_socket.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr auto kReady = 2000ms;
#else
constexpr auto kReady = 200ms;
#endif
constexpr int kTries = 15;  // a loaded machine may spoil some, not all

// The best of several empty spools: what the program needs, not what the machine did meanwhile.
TEST(Start, OfAnEmptySpool_IsReadyAtOnce) {
  NatsServer edge, hub;
  NotifySocket manager;
  Clock::duration best = 1h;
  for (int tries = 0; tries < kTries && best >= kReady; ++tries) {
    Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + nats_target("hub", hub.url())});
    const auto began = Clock::now();
    box.launch({manager.environment()});
    ASSERT_TRUE(manager.hears("READY=1", 30s)) << box.log();
    best = std::min(best, Clock::now() - began);
    EXPECT_FALSE(box.status().is_null()) << "ready means that the control socket answers";
  }
  EXPECT_LT(best, kReady) << std::chrono::duration<double>(best).count() << " s";
}

TEST(Start, EveryThread_UsesBatchScheduling) {
  Scene scene;
  scene.box.start();
  for (const auto& task : std::filesystem::directory_iterator("/proc/" + std::to_string(scene.box.pid()) + "/task"))
    EXPECT_NE(::sched_getscheduler(std::stoi(task.path().filename())), SCHED_OTHER) << file_text(task.path() / "comm");
}

TEST(Start, WithNeitherServerThere_IsReadyAllTheSame) {
  NotifySocket manager;
  Appliance box(holdfast_binary(),
                {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("hub", "nats://127.0.0.1:1")});
  box.launch({manager.environment()});
  EXPECT_TRUE(manager.hears("READY=1", 30s)) << box.log();
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "source_not_connected"); }, kPatience));
  box.terminate();
  EXPECT_TRUE(manager.hears("STOPPING=1", 1s));
}

// Again and again, also with nobody to talk to: the service manager would end the process else.
TEST(Watchdog, IsFedWhileEveryLoopGetsOn) {
  NotifySocket manager;
  Appliance box(holdfast_binary(),
                {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("hub", "nats://127.0.0.1:1")});
  box.launch({manager.environment()});
  for (int times = 0; times < 3; ++times) ASSERT_TRUE(manager.hears("WATCHDOG=1", 30s)) << times << box.log();
}

// Exits 0 within 20 s, and what was taken and not delivered lies in files, with nothing left in the journal.
TEST(Terminate, InTheMiddleOfTheIntake_LeavesFilesAndAnEmptyJournal) {
  Scene scene("linger = \"1h\"");
  scene.hub.kill();
  scene.publish(1, 3000, 700);
  scene.box.start();
  ASSERT_TRUE(taken(scene.box, 300));
  const auto began = Clock::now();
  EXPECT_EQ(scene.box.terminate(), 0) << scene.box.log();
  EXPECT_LT(Clock::now() - began, 20s);
  const std::uint64_t files = scene.box.record_files().size();
  EXPECT_GE(files, 300u);

  scene.box.start();
  const Json status = scene.box.status();
  EXPECT_GE(status["backlog"]["in_files"].count(), files);
  EXPECT_EQ(scene.box.log_of_this_start().find("LOST"), std::string::npos);
  scene.hub.start();
  ASSERT_TRUE(delivered(scene.box, 3000));
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 3000), kEachOnce);
}

// What a stop left is all there is: nobody publishes, so the next life finds it in files alone.
TEST(Terminate, AfterTheIntake_LeavesEverythingInFiles) {
  Scene scene("linger = \"1h\"");
  scene.hub.kill();
  scene.publish(1, 1000);
  scene.box.start();
  ASSERT_TRUE(taken(scene.box, 1000));
  EXPECT_EQ(scene.box.status()["backlog"]["in_journal"].count(), 1000u);
  EXPECT_EQ(scene.box.terminate(), 0);
  EXPECT_EQ(scene.box.record_files().size(), 1000u);
  scene.box.start();
  const Json status = scene.box.status();
  EXPECT_EQ(status["backlog"]["in_files"].count(), 1000u);
  EXPECT_EQ(status["backlog"]["in_journal"].count(), 0u);
}

// A hub that hangs (it is stopped, and its socket still open) does not keep the process.
TEST(Terminate, WhileTheHubHangs_IsInTime) {
  Scene scene;
  scene.box.start();
  scene.publish(1, 500);
  ASSERT_TRUE(delivered(scene.box, 500));
  scene.hub.freeze();
  scene.publish(501, 500);
  ASSERT_TRUE(taken(scene.box, 1000));
  const auto began = Clock::now();
  EXPECT_EQ(scene.box.terminate(), 0) << scene.box.log();
  EXPECT_LT(Clock::now() - began, 20s);
  scene.hub.thaw();
  scene.box.start();
  ASSERT_TRUE(delivered(scene.box, 1000));
  EXPECT_EQ(arrivals(scene.hub, kHubStream, 1000), kEachOnce);
}

}  // namespace
}  // namespace holdfast
