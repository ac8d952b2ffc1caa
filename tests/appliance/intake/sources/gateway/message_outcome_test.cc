// Rules M4 and M9 to M11 of appliance/gateway/outbox/RULES.md, on simulated disks and clocks.
#include "appliance/service/status/hub_scope.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"
#include "tests/appliance/gateway/outbox/downlink_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// The device calls. Such as "a:delivered b:failed/rejected".
std::string outcomes_after_a_call(DownlinkWorld& world) {
  EXPECT_TRUE(world.inbox->review(*world.device.spool, false).ok() && world.exchange());
  const auto messages = world.outbox.read("pump");
  std::string text;
  for (const OutboxEntry& entry : messages->entries)
    text += fmt::format("{}{}:{}{}{}", text.empty() ? "" : " ", entry.id, message_outcome_name(entry.result.outcome),
                        entry.result.reason.empty() ? "" : "/", entry.result.reason);
  return text;
}

void fail_message(DownlinkWorld& world, const std::string& id, const Outcome& outcome) {
  world.plc.script([=](const Delivery& delivery) {
    return delivery.wire_key.starts_with("hub:" + id) ? std::optional(outcome) : std::nullopt;
  });
}

TEST(MessageOutcomes, FollowTheTarget_AndALateRequestChangesNone) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a", "cmd.a", 1min)) && world.send(hub_message("b")) &&
              world.send(hub_message("c")) && world.exchange());
  world.plc.cut_off(true);
  ASSERT_TRUE(world.forward(10s));
  const auto late = world.request();
  EXPECT_EQ(outcomes_after_a_call(world), "a:waiting/unreachable b:waiting c:waiting");
  ASSERT_TRUE(world.forward(40s));
  EXPECT_FALSE(world.inbox->state().needs_answer);
  ASSERT_TRUE(world.forward(1min));
  world.plc.cut_off(false);
  fail_message(world, "b", rejected(Reason::oversize));
  ASSERT_TRUE(world.forward(2min));
  const std::string ended = "a:expired/unreachable b:failed/oversize c:delivered";
  EXPECT_EQ(outcomes_after_a_call(world), ended);
  (void)world.answer(late);
  EXPECT_EQ(outcomes_after_a_call(world), ended);
  EXPECT_TRUE(world.inbox->receipt().empty());
  EXPECT_EQ(std::ranges::count_if(world.outbox.read("pump")->entries, &OutboxEntry::raises_alert), 2);
}

TEST(MessageOutcomes, MoreThanAReportHolds_AllArrive) {
  DownlinkWorld world;
  for (int number = 0; number < 70; ++number) ASSERT_TRUE(world.send(hub_message(std::to_string(number))));
  for (int call = 0; call < 4; ++call) {
    (void)outcomes_after_a_call(world);
    ASSERT_TRUE(world.forward(1s));
  }
  const auto is_final = [](const OutboxEntry& entry) { return entry.result.is_final(); };
  EXPECT_EQ(std::ranges::count_if(world.outbox.read("pump")->entries, is_final), 70);
}

TEST(MessageOutcomes, FailedAndExpiredMessages_AreNoMissingReadings) {
  DownlinkWorld world;
  Spool& spool = *world.device.spool;
  ASSERT_TRUE(world.device.put(1, 1) && world.device.deliver(world.device.hub, 1, Fate::rejected) == 1);
  ASSERT_TRUE(world.send(hub_message("a", "cmd.a", 1s)) && world.send(hub_message("b")) && world.exchange());
  world.pass(2s);
  fail_message(world, "b", rejected(Reason::rejected));
  const SpoolStatus earlier = spool.status();
  ASSERT_TRUE(world.forward(1s));
  const auto counts = [&](const SpoolStatus& status) {
    const HubCounts own = count_for_hub(spool, status, {}, true);
    return fmt::format("{} quarantined, {} gone", own.quarantined, own.dropped);
  };
  EXPECT_EQ(counts(spool.status()), "1 quarantined, 0 gone");
  RecordFilter all;
  all.everything = true;
  ASSERT_EQ(*spool.drop_quarantined(all, false), 2U);
  EXPECT_EQ(counts(spool.status()), "0 quarantined, 1 gone");
  EXPECT_EQ(counts(earlier), "0 quarantined, 1 gone");
}

TEST(MessageOrder, FailingMessage_IsGivenUpOnlyForAnotherThatMaySucceed) {
  DownlinkWorld world;
  fail_message(world, "open", hold_lane("no_subscriber"));
  ASSERT_TRUE(world.send(hub_message("open")) && world.send(hub_message("open2")) && world.exchange());
  ASSERT_TRUE(world.forward(10min) && world.send(hub_message("stop", "cmd.motor")));
  EXPECT_EQ(outcomes_after_a_call(world), "open:waiting/no_subscriber open2:waiting stop:");
  ASSERT_TRUE(world.forward(2min));
  EXPECT_EQ(outcomes_after_a_call(world), "open:failed/no_subscriber open2:failed/no_subscriber stop:delivered");
}

TEST(MessageOrder, ShortRuns_GiveUpOnlyAfterTheSameFailureTwice) {
  DownlinkWorld world;
  fail_message(world, "a", hold_target("no_endpoint"));
  ASSERT_TRUE(world.send(hub_message("a")) && world.send(hub_message("stop")) && world.exchange());
  for (const char* delivered : {"", "stop"}) {
    world.pass(10min);
    ASSERT_TRUE(world.start() && world.forward(20s));
    EXPECT_EQ(world.delivered(), delivered);
  }
}

// The motor rejects the first command only while it is stopped.
TEST(MessageOrder, PowerCutAtEveryStep_NoCommandFollowsItsSuccessor) {
  for (const bool has_two_targets : {false, true}) {
    bool struck = true;
    for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
      SCOPED_TRACE(fmt::format("step {}, two targets: {}", step, has_two_targets));
      DownlinkWorld world(has_two_targets);
      for (const char* id : {"a", "b", "c"}) ASSERT_TRUE(world.send(hub_message(id)));
      ASSERT_TRUE(world.exchange() && world.exchange());
      std::string attempts;
      bool has_rebooted = false;
      world.plc.script([&](const Delivery& delivery) -> std::optional<Outcome> {
        if (!has_rebooted && world.device.fs.counts().struck > 0) return hold_target("unreachable");
        attempts += delivery.wire_key.at(kHubKeyPrefix.size());
        return attempts.find('b') == std::string::npos ? std::optional(rejected(Reason::rejected)) : std::nullopt;
      });
      world.device.fs.fail_at(world.device.fs.steps() + step, {});
      (void)(world.forward(1ms) && world.inbox->review(*world.device.spool, false).ok());
      struck = world.device.fs.counts().struck > 0;
      has_rebooted = true;
      ASSERT_TRUE(world.reboot(step) && world.exchange() && world.forward(1min)) << world.device.last_error;
      EXPECT_TRUE(std::ranges::is_sorted(attempts) && attempts.size() <= (struck ? 4U : 3U)) << attempts;
      EXPECT_TRUE(outcomes_after_a_call(world).starts_with("a:failed/rejected"));
      ASSERT_TRUE(!has_two_targets || world.device.deliver(world.device.shore) == 3);
      ASSERT_TRUE(world.inbox->review(*world.device.spool, true).ok());
      EXPECT_EQ(outcomes_after_a_call(world), "a:failed/rejected b:delivered c:delivered");
    }
  }
}

TEST(MessageAtABroker, ExpiresByTheHubsClock) {
  const auto interval = [](const char* key, Nanoseconds hub_time) {
    DueRecord record;
    record.key = key;
    record.envelope.headers = {{std::string(kExpiresHeader), "1970-01-01T00:01:00Z"}};
    MqttMessage message;
    message.apply_deadline(record, hub_time);
    return message.head().properties.message_expiry_seconds;
  };
  EXPECT_EQ(interval("hub:a:1", 29'500ms), 30U);
  EXPECT_EQ(interval("hub:a:1", 59'900ms), 1U);
  EXPECT_EQ(interval("msg:a", 0s), std::nullopt);
}

NewMessage incompressible_message(const std::string& id, std::uint64_t seed) {
  NewMessage message = hub_message(id);
  Dice dice(seed);
  while (message.payload.size() < 70'000) message.payload.push_back(static_cast<std::uint8_t>(dice.below(256)));
  return message;
}

TEST(MessageParts, LargeMessage_ContinuesAfterLostReplies_AndCanBeWithdrawn) {
  DownlinkWorld world;
  const NewMessage file = incompressible_message("file", 2);
  ASSERT_TRUE(world.send(incompressible_message("old", 1)) && world.send(file) && world.send(hub_message("stop")));
  ASSERT_TRUE(world.exchange(100'000) && world.exchange(100'000));
  ASSERT_TRUE(world.outbox.cancel(std::vector<std::string>{"pump"}, "old").ok() && world.exchange(0));
  for (int part = 0; part < 5; ++part) {
    EXPECT_TRUE(world.inbox->take(10, 0s).empty());
    const auto request = world.request(world.inbox->state().next_bytes);
    EXPECT_LT(world.answer(request).size(), kMessagePartBytes + 200);
    ASSERT_TRUE(world.receive(request, world.answer(request)));
  }
  const std::vector<Incoming> taken = world.inbox->take(10, 0s);
  ASSERT_EQ(taken.size(), 1U);
  EXPECT_EQ(taken[0].envelope.payload, file.payload);
  EXPECT_EQ(world.states(), "old:unconfirmed file:sent stop:queued");
  EXPECT_EQ(world.inbox->state().next_bytes, world.outbox.read("pump")->entries.back().bytes);
}

TEST(MessageParts, RepeatOfAFailedDownload_BlamesNoBudget) {
  const DownlinkWorld world;
  world.inbox->note_wait(DownlinkWait::none, "connection lost");
  EXPECT_TRUE(world.inbox->status().alerts.at(0).problem.ends_with("target office fails: connection lost"));
}

}  // namespace
}  // namespace holdfast
