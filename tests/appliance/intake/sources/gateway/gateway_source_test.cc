// Rules M1, M2, M4, M6 and M7 of appliance/gateway/outbox/RULES.md, on simulated disks and clocks.
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/route_reach.h"
#include "forwarder/bundle/health_report.h"
#include "tests/appliance/gateway/outbox/downlink_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

TEST(DownlinkExchange, ReceivedFollowsTheCommit_AndTheReceiptsArrival) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a")));
  const auto first = world.request();
  ASSERT_TRUE(world.receive(first, world.answer(first)));
  EXPECT_TRUE(world.request().downlink.receipt.empty());
  EXPECT_EQ(world.request().downlink.bytes, 0U);
  ASSERT_TRUE(world.commit());
  EXPECT_EQ(world.request().downlink.receipt.received.size(), 1U);  // this request is lost
  EXPECT_EQ(world.states(), "a:sent");
  (void)world.answer(world.request());  // and so is this reply
  EXPECT_EQ(world.states(), "a:received");
  EXPECT_TRUE(world.inbox->state().needs_answer);
  ASSERT_TRUE(world.exchange());
  EXPECT_FALSE(world.inbox->state().needs_answer);
  EXPECT_EQ(world.device.spool->taken(), 1U);
}

TEST(DownlinkExchange, RecordedReply_IsUseless) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a")));
  const Bytes recorded = world.answer(world.request());
  world.pass(2h);
  EXPECT_FALSE(world.receive(world.request(), recorded));
  ASSERT_TRUE(world.commit() && world.forward(1min));
  EXPECT_EQ(world.delivered(), "");
  EXPECT_EQ(world.states(), "a:unconfirmed");
}

TEST(DownlinkExchange, LostRepeatedAndDelayedMessages_GiveEachRecordOnceAndInOrder) {
  for (std::uint64_t seed = 1; seed <= 12 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Dice dice(seed);
    DownlinkWorld world;
    std::vector<DownlinkWorld::Request> requests;
    std::string ids, states;
    for (int number = 0; number < 40; ++number) {
      const std::string id = std::to_string(number);
      ASSERT_TRUE(world.send(hub_message(id)));
      ids += (number == 0 ? "" : " ") + id;
      states += (number == 0 ? "" : " ") + id + ":received";
      const auto request = requests.emplace_back(world.request(dice.below(800)));
      if (dice.below(4) == 0) continue;
      const Bytes reply = world.answer(request);
      (void)world.answer(requests.at(dice.below(requests.size())));
      if (dice.below(4) != 0) world.receive(request, reply);
      if (dice.below(3) != 0) world.commit();
      if (dice.below(12) == 0) world.reboot(seed);
    }
    for (int round = 0; round < 3; ++round) ASSERT_TRUE(world.exchange());
    ASSERT_TRUE(world.forward(1min));
    EXPECT_EQ(world.delivered(), ids);
    EXPECT_EQ(world.states(), states);
    EXPECT_EQ(world.device.spool->taken(), 40U);
  }
}

TEST(DownlinkExchange, ReceiptAfterTheDeadlineAndAReboot_StillCounts) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a")) && world.exchange() && world.reboot(1));
  world.pass(2h);
  EXPECT_EQ(world.states(), "a:unconfirmed");
  ASSERT_TRUE(world.outbox.tidy().ok() && world.exchange());
  EXPECT_EQ(world.states(), "a:received");
}

TEST(DownlinkCrash, PowerCutAtEveryStepOfTheDevice_LosesNothingThatIsReceived) {
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    for (std::uint64_t loss = 0; loss < 3; ++loss) {
      SCOPED_TRACE(fmt::format("step {}, loss {}", step, loss));
      DownlinkWorld world;
      ASSERT_TRUE(world.send(hub_message("a")) && world.send(hub_message("b")));
      world.device.fs.fail_at(world.device.fs.steps() + step, {});
      (void)(world.exchange() && world.exchange());
      struck = world.device.fs.counts().struck > 0;
      ASSERT_TRUE(world.reboot(step * 3 + loss)) << world.device.last_error;
      ASSERT_TRUE(world.exchange() && world.exchange() && world.forward(1min));
      EXPECT_EQ(world.delivered(), "a b");
      EXPECT_EQ(world.states(), "a:received b:received");
      EXPECT_EQ(world.device.spool->taken(), 2U);
    }
  }
}

TEST(DownlinkCrash, PowerCutAtEveryStepOfAnExpiry_DeliversNothing_AndCountsItOnce) {
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    DownlinkWorld world;
    ASSERT_TRUE(world.send(hub_message("a")) && world.exchange());
    world.pass(2h);
    // It is in a file by then, or still in the journal.
    ASSERT_TRUE(step % 2 == 0 || world.device.settle_down());
    world.device.fs.fail_at(world.device.fs.steps() + (step + 1) / 2, {});
    (void)world.forward(1s);
    struck = world.device.fs.counts().struck > 0 || step % 2 == 1;
    ASSERT_TRUE(world.reboot(step) && world.exchange() && world.forward(1min));
    EXPECT_EQ(world.delivered(), "");
    const auto audit = world.device.spool->audit();
    ASSERT_TRUE(audit.ok());
    EXPECT_TRUE(audit->balanced() && audit->in_custody == 0 && audit->lost == 0);
    EXPECT_EQ(world.device.spool->status().totals.expired, 1U);
  }
}

TEST(DownlinkDeadline, TargetIsDownPastTheDeadline_GetsOnlyTheLaterMessage) {
  for (const bool reboots : {false, true}) {
    SCOPED_TRACE(reboots);
    DownlinkWorld world;
    ASSERT_TRUE(world.send(hub_message("short", "cmd.valve", 10min)) && world.send(hub_message("long")));
    ASSERT_TRUE(world.exchange());
    world.plc.cut_off(true);
    ASSERT_TRUE(world.forward(5min));
    ASSERT_TRUE(!reboots || world.reboot(1));
    ASSERT_TRUE(world.forward(6min));
    world.plc.cut_off(false);
    ASSERT_TRUE(world.forward(2min));
    if (reboots) {
      EXPECT_EQ(world.delivered(), "");
      EXPECT_EQ(world.forwarder->status().link.wait, LinkWait::hub_clock);
      ASSERT_TRUE(world.exchange() && world.forward(2min));
    }
    EXPECT_EQ(world.delivered(), "long");
    EXPECT_EQ(world.device.spool->status().totals.expired, 1U);
  }
}

TEST(DownlinkDeadline, RestartInTheSameBoot_NeedsNoReply) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("short", "cmd.valve", 10min)) && world.send(hub_message("long")));
  ASSERT_TRUE(world.exchange());
  world.pass(11min);
  ASSERT_TRUE(world.start() && world.forward(1min));
  EXPECT_EQ(world.delivered(), "long");
}

TEST(DownlinkDeadline, ReplyThatArrivesAfterTheDeadline_IsNotDelivered) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a", "cmd.valve", 10s)));
  const auto request = world.request();
  const Bytes reply = world.answer(request);
  world.pass(11s);
  ASSERT_TRUE(world.receive(request, reply) && world.commit() && world.forward(1min));
  EXPECT_EQ(world.delivered(), "");
}

TEST(DownlinkDeadline, SlowTarget_BeginsNoAttemptAfterTheDeadline) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a", "cmd.a", 10s)) && world.send(hub_message("b", "cmd.b", 10s)));
  world.plc.script([&](const Delivery&) {
    world.pass(20s);
    return std::nullopt;
  });
  ASSERT_TRUE(world.exchange() && world.forward(1min));
  EXPECT_EQ(world.delivered(), "a");
}

TEST(DownlinkDeadline, FailingMessage_StopsBlockingItsSubjectAtItsDeadline) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("bad", "cmd.valve", 30min)) && world.send(hub_message("good")));
  world.plc.script([](const Delivery& delivery) {
    return delivery.wire_key.starts_with("hub:bad") ? std::optional(retry("refused")) : std::nullopt;
  });
  ASSERT_TRUE(world.exchange() && world.forward(29min));
  EXPECT_EQ(world.delivered(), "");
  ASSERT_TRUE(world.forward(2min + 10s));
  EXPECT_EQ(world.delivered(), "good");
}

TEST(DownlinkDeadline, RequeuedMessage_KeepsItsDeadline) {
  DownlinkWorld world;
  ASSERT_TRUE(world.send(hub_message("a")) && world.exchange());
  Spool& spool = *world.device.spool;
  const auto due = spool.oldest_due(world.device.hub);
  const Settlement rejection{due->value_or(0), Fate::rejected, Reason::rejected, ""};
  ASSERT_TRUE(spool.settle(world.device.hub, {&rejection, 1}).ok() && world.device.pass(10s));
  world.pass(2h);
  RecordFilter all;
  all.everything = true;
  ASSERT_TRUE(spool.requeue(all, [&](const Envelope&) { return NewWay(world.device.route, std::nullopt); }).ok());
  ASSERT_TRUE(world.forward(1min));
  EXPECT_EQ(world.delivered(), "");
  EXPECT_EQ(spool.status().totals.expired, 1U);
}

TEST(DownlinkDeadline, HeaderOfAnotherSource_IsNoDeadline) {
  DownlinkWorld world;
  Arrival reading = world.device.message(1);
  reading.envelope.headers.push_back({std::string(kExpiresHeader), "2020-01-01T00:00:00Z"});
  ASSERT_TRUE(world.device.spool->put_batch({&reading, 1}).ok() && world.forward(1min));
  EXPECT_EQ(world.plc.order().size(), 1U);
}

TEST(DownlinkRoutes, MessageWithoutARouteOrTooLarge_IsRefusedAndNotStored) {
  DownlinkWorld world;
  NewMessage large = hub_message("large");
  large.payload.resize(5000);
  ASSERT_TRUE(world.send(hub_message("reading", "engine.rpm")) && world.send(large) && world.send(hub_message("a")));
  ASSERT_TRUE(world.exchange() && world.exchange() && world.forward(1min));
  EXPECT_EQ(world.states(), "reading:refused large:refused a:received");
  EXPECT_EQ(world.delivered(), "a");
  EXPECT_EQ(world.device.spool->taken(), 1U);
}

LoadedConfig config_with_routes(const std::string& routes, const std::string& source = "target = 'office'",
                                const std::string& plc = "keep_order = true") {
  return parse_config(fmt::format(
      "[appliance]\nsite = 'pump'\n[spool]\nkey_file = '/k'\n"
      "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:8080'\n"
      "[[source]]\nname = 'hub'\ntype = 'gateway'\n{}\n"
      "[[target]]\nname = 'office'\ntype = 'gateway'\nurl = 'http://127.0.0.1:1'\ngateway_key = '/g'\nkey_file = '/d'\n"
      "[[target]]\nname = 'plc'\ntype = 'http'\nurl = 'http://127.0.0.1:2'\n{}\n{}",
      source, plc, routes));
}

constexpr const char* kRestRoute = "[[route]]\nsubjects = ['>']\ntargets = ['office']\n";
constexpr const char* kHubRoute = "[[route]]\nsources = ['hub']\nsubjects = ['cmd.>']\ntargets = ['plc']\n";

std::string texts_of(const std::vector<Finding>& findings) {
  std::string texts;
  for (const Finding& finding : findings) texts += finding.text + '\n';
  return texts;
}

TEST(DownlinkRoutes, EachSource_TakesOnlyItsOwnRoutes) {
  const LoadedConfig loaded = config_with_routes(std::string(kRestRoute) + kHubRoute);
  ASSERT_EQ(texts_of(loaded.errors) + texts_of(loaded.warnings), "");
  std::vector<RouteRule> rules;
  rules.reserve(loaded.config.routes.size());
  for (const RouteConfig& route : loaded.config.routes)
    rules.push_back({.subjects = route.subjects,
                     .route = static_cast<RouteNumber>(rules.size() + 1),
                     .sources = source_filter(loaded.config, route)});
  std::ranges::reverse(rules);
  const Router router(rules);
  const auto route_of = [&](const char* source, const char* subject, bool is_relayed = false) {
    Envelope envelope{source, subject, {}, {}, {}};
    if (is_relayed) envelope.provenance = {"other", {}, {"EDGE"}};
    const auto routed = router.route(envelope);
    return std::holds_alternative<Routed>(routed) ? static_cast<int>(std::get<Routed>(routed).route) : 0;
  };
  EXPECT_EQ(route_of("hub", "cmd.valve"), 2);
  EXPECT_EQ(route_of("hub", "engine.rpm"), 0);
  EXPECT_EQ(route_of("in", "cmd.valve"), 1);
  EXPECT_EQ(route_of("hub", "cmd.valve", true), 1) << "that is the name of another device's source";
}

TEST(DownlinkRoutes, Check_RefusesWhatWouldBreakTheRule) {
  const std::string good = std::string(kHubRoute) + kRestRoute;
  const auto hub_route = [](const char* sources, const char* target) {
    return fmt::format("[[route]]\nsources = [{}]\nsubjects = ['cmd.>']\ntargets = ['{}']\n{}", sources, target,
                       kRestRoute);
  };
  for (const auto& [loaded, part] : std::vector<std::pair<LoadedConfig, const char*>>{
           {config_with_routes(""), "is in no route"},
           {config_with_routes(kRestRoute), "is in no route"},
           {config_with_routes(hub_route("'hub', 'in'", "plc")), "and another one"},
           {config_with_routes(hub_route("'hub'", "office")), "back to a gateway"},
           {config_with_routes(hub_route("'hbu'", "plc")), "\"hbu\" not found"},
           {config_with_routes(good, "target = 'plc'"), "and a url"},
           {config_with_routes(good, "target = 'office'\nidentity = 'payload_hash'"), "gives each message its key"},
           {config_with_routes(good, "target = 'office'\n[[source]]\nname = 'b'\ntype = 'gateway'\ntarget = 'office'"),
            "second source"}})
    EXPECT_NE(texts_of(loaded.errors).find(part), std::string::npos) << part << ": " << texts_of(loaded.errors);
  EXPECT_EQ(texts_of(config_with_routes(good, "target = 'office'", "").warnings), "");
  EXPECT_NE(texts_of(config_with_routes(kHubRoute).warnings).find("can take no route"), std::string::npos);
}

TEST(DownlinkWire, EmptyOutbox_AddsAtMost32Bytes) {
  DownlinkWorld world;
  DeviceHealth health;
  health.totals.emplace();
  const Bytes plain = world.identity.seal(world.gateway_key, {}, {"", "", health, true});
  const Bytes receipt = seal_receipt(world.gateway_channel, {short_digest(plain), {}, {}});
  const auto request = world.request();
  EXPECT_LE(request.message.size() + world.answer(request).size(), plain.size() + receipt.size() + 32);
}

TEST(DownlinkWire, FullReceipt_FitsIntoTheLargestReport) {
  DeviceHealth health{"10.10.10-rc10", UINT64_MAX, UINT64_MAX, 1000h, UINT64_MAX, UINT64_MAX,
                      UINT64_MAX,      UINT64_MAX, UINT64_MAX, 1000h, {}};
  const auto longest = std::ranges::max(kAlertTypes, {}, [](const AlertType& type) { return type.code.size(); });
  health.holds.assign(8, std::string(longest.code));
  health.stamp = {UINT32_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, 1000h};
  for (int reason = 1; reason <= 8; ++reason) health.quarantine_reasons[static_cast<Reason>(reason)] = UINT64_MAX;
  health.totals = {.gone = 1ULL << 48, .marks = {2, {1, 1, 1ULL << 48, 1ULL << 48}}, .taken = 1ULL << 48};
  health.totals->confirmed = ConfirmedCount{1, 1ULL << 48, 0, {ConfirmedCount::kMostCheckpoints, {1, 1, 1ULL << 48}}};
  health.takes_messages = true;
  const DownlinkRequest request{
      kMostRequestedBytes,
      {{40, MessageDigest{1}}, {24, MessageDigest{2}}, MessageProgress{{}, kMostRequestedBytes, {3}}}};
  const Bytes encoded = encode_health(health, request);
  EXPECT_LE(encoded.size(), 1024U);
  DownlinkRequest decoded;
  EXPECT_TRUE(decode_health(encoded, &decoded).value_or(DeviceHealth()).takes_messages);
  EXPECT_EQ(decoded, request);
}

TEST(DownlinkWire, MalformedMessage_SpoilsTheWholeReply) {
  DownlinkWorld world;
  const auto request = world.request();
  const auto verdict = [&](const std::string& key, const std::string& expires) {
    OutboxAnswer answer{1'700'000'000s, 0, {DueRecord()}};
    answer.messages[0].key = key;
    answer.messages[0].envelope = {"", "cmd.valve", {{std::string(kExpiresHeader), expires}}, {}, {}};
    const Bytes reply =
        seal_reply(world.gateway_channel, MessageKind::receipt, encode_receipt({short_digest(request.message), {}, {}}),
                   encode_outbox_answer(answer, "pump"));
    const GatewayReply opened =
        open_reply(world.identity.channel(world.gateway_key), reply, short_digest(request.message), 0);
    return opened.outbox ? std::string("good") : refusal_code(std::get<Refusal>(opened.outcomes)).code;
  };
  EXPECT_EQ(verdict("hub:a:1", "2030-01-01T00:00:00Z"), "good");
  EXPECT_EQ(verdict("req:pump:in::/reading:1", "2030-01-01T00:00:00Z"), "receipt_malformed");
  EXPECT_EQ(verdict("hub:a:1", "soon"), "receipt_malformed");
}

}  // namespace
}  // namespace holdfast
