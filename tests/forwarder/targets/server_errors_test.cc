// An endpoint that answers every request with 500 for an hour, or with what nobody knows, behind the real targets and a
// real forwarder: few requests are paid for, nothing is lost, status says why, and no other target waits.
#include <gtest/gtest.h>

#include "forwarder/delivery/forwarder.h"
#include "tests/forwarder/targets/http/worlds_http.h"
#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/support/sim/scripted_target.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kRecords = 60;

class ServerErrors : public ::testing::Test {
 protected:
  // `failing(true)`: it answers 500 to everything from now on.
  void last_an_hour(Target& target, HttpStub& stub, const std::function<void(bool)>& failing) {
    SpoolWorld world;
    world.two_targets = true;
    ASSERT_TRUE(world.open()) << world.last_error;
    const WindowOptions window{.records = 16};
    Forwarder hub(*world.spool, target, world.clock, {world.hub, "hub", window}, 1);
    ScriptedTarget other;
    Forwarder shore(*world.spool, other, world.clock, {world.shore, "shore", window}, 2);
    const auto round = [&] {
      const auto one = hub.step(), two = shore.step();
      ASSERT_TRUE(one.ok() && two.ok());
      ASSERT_TRUE(world.maintain());
      world.clock.advance(std::max<Nanoseconds>(std::min(*one, *two), 10ms));
    };
    failing(true);
    ASSERT_TRUE(world.put(1, kRecords));
    const Nanoseconds began = world.clock.monotonic();
    while (world.clock.monotonic() - began < 1h && !HasFatalFailure()) round();
    EXPECT_LT(stub.requests(), 300);
    EXPECT_STREQ(hub.status().window.code, "server_error");
    EXPECT_NE(hub.status().state, ForwarderState::flowing);
    EXPECT_EQ(other.delivered_records(), kRecords);
    EXPECT_EQ(world.spool->status().in_custody, kRecords);
    failing(false);
    hub.kick();
    for (int turn = 0; turn < 1000 && world.spool->status().in_custody > 0 && !HasFatalFailure(); ++turn) round();
    EXPECT_EQ(world.spool->status().in_custody, 0u);
    EXPECT_EQ(world.spool->status().quarantined, 0u);
  }
};

TEST_F(ServerErrors, AnHourOfThem_OverHttp) {
  HttpInbox inbox(HttpInbox::Takes::raw);
  HttpTarget target(http_options(inbox.url()));
  last_an_hour(target, inbox.stub(), [&](bool failing) {
    failing ? inbox.answer_all({500, {}, "oops"}) : inbox.well();
  });
  EXPECT_EQ(inbox.held().size(), kRecords);
}

TEST_F(ServerErrors, AnHourOfThem_FromAnObjectStore) {
  const TemporaryDirectory directory;
  write_s3_credentials(directory / "credentials", "AKIDEXAMPLE", "secret");
  S3Stub store;
  S3Target target(s3_options(store.url(), directory / "credentials"));
  last_an_hour(target, store.stub(), [&](bool failing) {
    store.first_ask([failing](const StubRequest&) {
      return failing ? std::optional(S3Stub::refusal(500, "InternalError")) : std::nullopt;
    });
  });
  EXPECT_EQ(store.objects().size(), kRecords);
}

// No verdict on a record, and somebody should look: the target is on hold from the first answers on.
void hold_and_say_so(Target& target, const char* code, const std::function<void()>& be_well) {
  SpoolWorld world;
  ASSERT_TRUE(world.open()) << world.last_error;
  Forwarder hub(*world.spool, target, world.clock, {world.hub, "hub", {}}, 1);
  ASSERT_TRUE(world.put(1, kRecords));
  ASSERT_TRUE(hub.step().ok());
  EXPECT_EQ(hub.status().state, ForwarderState::holding);
  EXPECT_STREQ(hub.status().window.code, code);
  be_well();
  for (int turn = 0; turn < 1000 && world.spool->status().in_custody > 0; ++turn) {
    const auto sleep = hub.step();
    ASSERT_TRUE(sleep.ok());
    world.clock.advance(std::max<Nanoseconds>(*sleep, 10ms));
    ASSERT_TRUE(world.maintain());
  }
  EXPECT_EQ(world.spool->status().in_custody, 0u);
  EXPECT_EQ(world.spool->status().quarantined, 0u);
}

TEST(UnknownAnswers, OverHttp_HoldTheTarget_AndAreSaidAtOnce) {
  HttpInbox inbox(HttpInbox::Takes::raw);
  HttpTarget target(http_options(inbox.url()));
  inbox.answer_all({418, {}, "a teapot"});
  hold_and_say_so(target, "unknown_status", [&] { inbox.well(); });
  EXPECT_EQ(inbox.held().size(), kRecords);
}

TEST(UnknownAnswers, FromAnObjectStore_HoldTheTarget_AndAreSaidAtOnce) {
  const TemporaryDirectory directory;
  write_s3_credentials(directory / "credentials", "AKIDEXAMPLE", "secret");
  S3Stub store;
  S3Target target(s3_options(store.url(), directory / "credentials"));
  store.first_ask([](const StubRequest&) { return std::optional(S3Stub::refusal(400, "WhoKnows")); });
  hold_and_say_so(target, "unknown_error", [&] { store.first_ask(nullptr); });
  EXPECT_EQ(store.objects().size(), kRecords);
}

}  // namespace
}  // namespace holdfast
