#include "appliance/service/source_loop.h"

#include <gtest/gtest.h>

#include "tests/support/patience.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kIdle = 10s;
constexpr Nanoseconds kLong = 20s;

// Hands out what `pulled` says, and hangs in keep_alive while it is told to.
class ScriptedSource : public Source {
 public:
  explicit ScriptedSource(std::function<std::vector<Incoming>()> pulled) : pulled_(std::move(pulled)) {}
  ~ScriptedSource() override { hangs = false; }

  Result<std::vector<Incoming>> pull(std::size_t, Nanoseconds) override { return pulled_(); }
  Result<void> acknowledge(std::span<const Incoming>) override { return {}; }
  void pause(bool) override {}
  void keep_alive() override {
    while (hangs) std::this_thread::yield();
  }
  SourceStatus status() const override { return {}; }
  void interrupt() override { hangs = false; }

  std::atomic<bool> hangs = false;

 private:
  const std::function<std::vector<Incoming>()> pulled_;
};

class SourceLoopTest : public ::testing::Test {
 protected:
  void begin(std::function<std::vector<Incoming>()> pulled, bool hangs = false) {
    const auto open = [pulled, hangs](SpoolGate&) -> Result<SourceLoop::Parts> {
      auto source = std::make_unique<ScriptedSource>(pulled);
      source->hangs = hangs;
      return SourceLoop::Parts{std::move(source), std::make_unique<DeadLetters>(nullptr, "")};
    };
    loop_.emplace("edge", open, access(), [](const Error& error) { ADD_FAILURE() << error.text; });
    loop_->await_open(Progress::now() + kPatience);
  }

  SpoolGate::Access access(const std::string& subjects = "telemetry.>") {
    router_.emplace(std::vector<RouteRule>{{{subjects}, world_.route, kNormalPriority}});
    return {&*world_.spool, &*router_, std::make_shared<IntakeRules>(IntakeRules{.site = "truck-07", .identity = {}})};
  }

  void TearDown() override {
    loop_->stop();
    EXPECT_TRUE(loop_->ended_by(Progress::now() + kLong));
  }

  SpoolWorld world_;
  std::optional<Router> router_;
  std::optional<SourceLoop> loop_;
};

// Only a target could make room then, and if it hangs the process must leave for it, whatever is in hand.
TEST_F(SourceLoopTest, ABatchThatCameTooLateForAFullSpool_IsNoWork) {
  world_.options.limits.max_records = 100;
  ASSERT_TRUE(world_.open()) << world_.last_error;
  begin([this, fresh = true]() mutable -> std::vector<Incoming> {
    if (!std::exchange(fresh, false)) return {};
    EXPECT_TRUE(world_.put(1, 100) && world_.maintain()) << world_.last_error;  // another source's
    Incoming late;
    late.envelope = world_.message(101).envelope;
    return {late};
  });
  EXPECT_TRUE(eventually([&] { return loop_->view().in_hand == 1; }));
  EXPECT_TRUE(eventually([&] { return loop_->idle_for(kIdle, Progress::now() + kIdle); }));
  EXPECT_FALSE(loop_->idle_for(kIdle, Progress::now())) << "not yet for so long";
}

TEST_F(SourceLoopTest, PullThatHangs_HoldsNoSpool_AndItsMessageGetsTheNextRoutes) {
  ASSERT_TRUE(world_.open()) << world_.last_error;
  const auto stage = std::make_shared<std::atomic<int>>(0);
  Incoming message;
  message.envelope = world_.message(1).envelope;
  begin([stage, message]() -> std::vector<Incoming> {
    if (*stage > 0) return {};
    *stage = 1;
    EXPECT_TRUE(eventually([&] { return *stage == 2; }));
    return {message};
  });
  ASSERT_TRUE(eventually([&] { return *stage == 1; }));
  EXPECT_TRUE(loop_->overdue(Progress::now() + 2min));
  EXPECT_FALSE(loop_->hangs_in_spool(Progress::now() + 1h));
  EXPECT_TRUE(loop_->gate().suspend(Progress::now()));
  *stage = 2;
  EXPECT_TRUE(stays([&] { return world_.spool->status().in_custody == 0; }, 50ms));
  loop_->gate().open(access("other.>"));
  const auto strategy = static_cast<std::size_t>(Strategy::stream_sequence);
  EXPECT_TRUE(eventually([&] { return loop_->view().verdicts[strategy].last_reason == Reason::no_route; }));
}

TEST_F(SourceLoopTest, SlowOpenOfAnInputThatResponds_IsNotUnreachable) {
  ASSERT_TRUE(world_.open()) << world_.last_error;
  const auto may_return = std::make_shared<std::atomic<bool>>(false);
  const auto open = [may_return](SpoolGate&) -> Result<SourceLoop::Parts> {
    EXPECT_TRUE(eventually([&] { return may_return->load(); }));
    return Error{ErrorKind::invalid, "overlaps"};
  };
  auto& loop = loop_.emplace("edge", open, access(), EndOfLife(), SourceLoop::Predecessors(), [] { return true; });
  loop.begin_catch_up();
  EXPECT_TRUE(eventually([&] { return loop.catch_up().value_or(CatchUp()).state == CatchUp::State::connecting; }));
  *may_return = true;
}

TEST_F(SourceLoopTest, AKeepAliveThatHangs_IsOverdue) {
  ASSERT_TRUE(world_.open()) << world_.last_error;
  begin([] { return std::vector<Incoming>(); }, true);
  const auto overdue = [&] { return loop_->overdue(Progress::now() + 10min); };
  EXPECT_TRUE(eventually(overdue) && stays(overdue, 50ms));
  EXPECT_FALSE(loop_->overdue(Progress::now()));
}

}  // namespace
}  // namespace holdfast
