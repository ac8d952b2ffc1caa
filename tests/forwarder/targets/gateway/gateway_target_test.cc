// The gateway target over both transports: what it sends, and what it makes of each kind of reply.
#include "forwarder/targets/gateway/gateway_target.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <future>
#include <numeric>
#include <random>

#include "forwarder/bundle/bundle_path.h"
#include "forwarder/bundle/part.h"
#include "forwarder/certify/certification.h"
#include "forwarder/targets/gateway/gateway_factory.h"
#include "forwarder/uplink/target_link.h"
#include "tests/forwarder/delivered.h"
#include "tests/forwarder/targets/documented_answers.h"
#include "tests/forwarder/targets/gateway/gateway_world.h"
#include "tests/forwarder/targets/growing_call.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Request = GatewayWorld::Request;

constexpr Priority kRoutine = kUrgentPriority + 1;

// Their payloads do not compress.
std::vector<DueRecord> random_records(std::uint64_t count, std::size_t bytes, std::uint64_t first = 1) {
  std::vector<DueRecord> records;
  for (std::uint64_t number = first; number < first + count; ++number) {
    std::mt19937_64 random(number);
    std::string payload(bytes, '\0');
    std::ranges::generate(payload, [&] { return static_cast<char>(random()); });
    records.push_back(made_record(number, payload));
    records.back().priority = kRoutine;
  }
  return records;
}

void expect_held(const Delivered& delivered, const std::string& code) {
  ASSERT_TRUE(delivered.result.ok()) << code << ": " << delivered.result.error().text;
  ASSERT_EQ(delivered.count(OutcomeKind::hold_target), delivered.outcomes.size()) << code;
  for (const auto& outcome : delivered.outcomes) EXPECT_EQ(outcome.value_or(Outcome()).state, code);
}

// Records are held with the code, and a probe fails with it.
void expect_refused(Target& target, const std::string& code) {
  expect_held(deliver(target, random_records(3, 10)), code);
  const Result<void> probed = target.contact();
  ASSERT_FALSE(probed.ok()) << code;
  EXPECT_EQ(code_of(probed.error()), code);
}

void expect_delivered(Target& target, const std::vector<DueRecord>& records) {
  const Delivered delivered = deliver(target, records);
  EXPECT_TRUE(delivered.result.ok()) << delivered.result.error().text;
  EXPECT_EQ(delivered.count(OutcomeKind::delivered), records.size());
}

Receipt confirming(const Request& request) {
  return {request.digest, std::nullopt, std::vector<Outcome>(request.bundle.records.size())};
}

using GatewayTransport = testing::TestWithParam<Transport>;
HOLDFAST_OVER_BOTH_TRANSPORTS(GatewayTransport);

// --- Replies

TEST_P(GatewayTransport, RepliesOtherThanItsOwnReceipt_HoldTheTargetWithTheirCode) {
  GatewayWorld world(GetParam());
  const Channel to_another_device(ChannelSide::gateway, world.gateway(), random_key_pair().public_key());
  const Channel from_another_gateway(ChannelSide::gateway, random_key_pair(), world.device().public_key());
  const auto altered = [&](const std::function<void(Receipt&)>& alter) -> GatewayWorld::Script {
    return [&world, alter](const Request& request) {
      Receipt receipt = confirming(request);
      alter(receipt);
      return seal_receipt(world.channel(), receipt);
    };
  };
  const char* other_data = GetParam() == Transport::nats ? "receipt_forged" : kNotAGateway;
  std::vector<std::pair<std::string, GatewayWorld::Script>> cases{
      {other_data, [](const Request&) { return Bytes(40, '{'); }},
      {other_data, [](const Request& request) { return encode_receipt(confirming(request)); }},
      {"receipt_forged",
       [&](const Request& request) {
         Bytes reply = seal_receipt(world.channel(), confirming(request));
         reply.back() ^= 1U;
         return reply;
       }},
      {"receipt_foreign", [&](const Request& one) { return seal_receipt(to_another_device, confirming(one)); }},
      {"receipt_foreign", [&](const Request& one) { return seal_receipt(from_another_gateway, confirming(one)); }},
      {"receipt_stale", altered([](Receipt& receipt) { receipt.bundle.front() ^= 1U; })},
      {"receipt_malformed", altered([](Receipt& receipt) { receipt.outcomes.emplace_back(); })},
      {"site_refused", altered([](Receipt& receipt) { receipt = {receipt.bundle, Refusal::site_refused, {}}; })},
  };
  for (const Refusal refusal : {Refusal::bundle_version, Refusal::bundle_truncated, Refusal::bundle_altered,
                                Refusal::gateway_key_unknown, Refusal::device_unknown, Refusal::gateway_busy})
    cases.emplace_back(refusal_code(refusal).code, [refusal](const Request&) { return clear_refusal(refusal); });

  const auto target = world.target();
  for (const auto& [code, script] : cases) {
    world.script(script);
    expect_refused(*target, code);
  }
  world.script({});
  expect_delivered(*target, random_records(3, 10));
}

struct FollowedRefill final : RefillLink {
  RefillReport report() const override { return {.id = id}; }
  Result<void> follow(const std::optional<RefillOrder>& order) override {
    if (is_disk_full) return Error{ErrorKind::full, "full"};
    id = order ? order->id : 0;
    return {};
  }

  RefillId id = 7;
  bool is_disk_full = false;
};

TEST_P(GatewayTransport, RefusedCopies_AreDroppedOnlyAfterAnAuthenticRefusalAndASavedCancel) {
  GatewayWorld world(GetParam());
  std::vector<DueRecord> records = random_records(5, 10);
  records[1].refill = records[3].refill = 7;
  const Refusal refusal = Refusal::refill_unknown;
  const auto link = std::make_shared<FollowedRefill>();
  const auto target = world.target();
  target->set_device({.health = {}, .refills = link});
  world.script([](const Request&) { return clear_refusal(Refusal::refill_unknown); });
  expect_held(deliver(*target, std::vector{records[1]}), refusal_code(refusal).code);
  world.script([&](const Request& request) {
    const bool has_copies = request.bundle.origin.refill != 0;
    return seal_receipt(world.channel(), has_copies ? Receipt{request.digest, refusal, {}} : confirming(request));
  });
  link->is_disk_full = true;
  expect_held(deliver(*target, std::vector{records[1]}), refusal_code(refusal).code);
  EXPECT_EQ(link->id, 7U);
  link->is_disk_full = false;
  const Delivered delivered = deliver(*target, records);
  EXPECT_EQ(delivered.count(OutcomeKind::delivered), 3U);
  EXPECT_EQ(delivered.count(OutcomeKind::duplicate), 2U);
  EXPECT_EQ(link->id, 0U);
}

TEST_P(GatewayTransport, ReplayedReceiptForTheSameRecords_IsStale) {
  GatewayWorld world(GetParam());
  const auto target = world.target();
  expect_delivered(*target, random_records(3, 10));
  world.script([&, first = world.requests().at(0)](const Request&) { return world.store(first); });
  expect_refused(*target, "receipt_stale");
}

TEST_P(GatewayTransport, OutcomesReachTheirRecords_WhenUrgentOnesGoFirst) {
  GatewayWorld world(GetParam());
  world.script([&](const Request& request) {
    Receipt receipt{request.digest, std::nullopt, {}};
    for (const DueRecord& record : request.bundle.records) {
      receipt.outcomes.push_back(record.sequence == 7 ? hold_lane(kSubjectForbidden)
                                                      : rejected(Reason::rejected, std::to_string(record.sequence)));
    }
    return seal_receipt(world.channel(), receipt);
  });
  std::vector<DueRecord> records = random_records(200, 500);
  records.back().priority = kUrgentPriority;
  const Delivered delivered = deliver(*world.target(), records);
  ASSERT_EQ(delivered.count(OutcomeKind::rejected), 199U);
  for (std::size_t place = 0; place < records.size(); ++place) {
    const Outcome outcome = delivered.outcomes[place].value_or(Outcome());
    EXPECT_EQ(place == 6 ? outcome.state : outcome.words, place == 6 ? kSubjectForbidden : std::to_string(place + 1));
  }
  ASSERT_GT(world.requests().size(), 1U);
  EXPECT_EQ(world.requests().front().bundle.records.back().sequence, 200U);
}

TEST_P(GatewayTransport, RecordsOfAFormerSite_TravelApart_AndItsRefusalHoldsOnlyThem) {
  GatewayWorld world(GetParam());
  world.script([&](const Request& request) {
    const bool refuses = request.bundle.origin.key_site == "old:1";
    return refuses ? seal_receipt(world.channel(), {request.digest, Refusal::site_refused, {}}) : world.store(request);
  });
  std::vector<DueRecord> records = random_records(60, 10);
  const std::vector<std::string> sites{"old%3A1", "truck-07", "older"};
  for (DueRecord& record : records) record.key = fmt::format("gen:{}:{}", sites[record.sequence % 3], record.sequence);
  const auto target = world.target();
  std::size_t unsent = 0;
  target->on_unsent([&](std::size_t) { ++unsent; });
  ASSERT_TRUE(target->contact().ok());
  const Delivered delivered = deliver(*target, records);
  EXPECT_EQ(delivered.count(OutcomeKind::delivered), 40U);
  EXPECT_EQ(delivered.count(OutcomeKind::hold_lane), 20U);
  EXPECT_EQ(unsent, 20U);
  const Outcome held = delivered.outcomes[2].value_or(Outcome());
  EXPECT_STREQ(held.state, "site_refused");
  EXPECT_NE(held.detail.find("`truck-07 formerly old:1`"), std::string::npos) << held.detail;
  EXPECT_EQ(world.requests().size(), 1U + 3);

  // A device whose own site is refused must not blame a former one.
  world.script([&](const Request& request) {
    return seal_receipt(world.channel(), {request.digest, Refusal::site_refused, {}});
  });
  EXPECT_FALSE(target->contact().ok());
  expect_held(deliver(*target, {records[2]}), "site_refused");
}

TEST(GatewayTarget, NoListener_IsNamed) {
  GatewayWorld world;
  GatewayTargetOptions options = world.options();
  options.subject = "elsewhere";
  GatewayTarget target(options);
  expect_refused(target, "no_gateway");
}

TEST(GatewayTarget, DeniedPublishOrSubscription_IsNamed) {
  GatewayWorld world({.jetstream = false, .extra = R"(no_auth_user: all
      authorization { users = [ { user: all, password: p },
      { user: mute, password: p, permissions: { publish: { deny: "holdfast.>" } } },
      { user: deaf, password: p, permissions: { subscribe: { deny: "_INBOX.>" } } },
      { user: least, password: p, permissions: { publish: "holdfast.gateway", subscribe: "_INBOX.>" } } ] })"});
  const auto as_user = [&](const std::string& user) {
    GatewayTargetOptions options = world.options();
    options.nats.url = fmt::format("nats://{}:p@127.0.0.1:{}", user, world.server().port());
    return std::make_unique<GatewayTarget>(options);
  };
  expect_refused(*as_user("mute"), "gateway_not_permitted");
  expect_refused(*as_user("deaf"), "gateway_not_permitted");
  expect_delivered(*as_user("least"), random_records(3, 10, 100));
}

TEST(GatewayTarget, EveryCode_IsRegisteredAndDocumented) {
  std::string page;
  for (const std::string& line : documented_lines("gateway")) page += line;
  std::vector<std::string> codes{kNoGateway, kGatewayNotPermitted, kGatewayNoAnswer, "stick_only"};
  codes.insert(codes.end(), {kNotAGateway, kGatewayForbidden, kGatewayUnavailable, kRequestTooLarge});
  for (const Code& code : bundle_codes()) codes.emplace_back(code.code);
  for (const std::string& code : codes) {
    EXPECT_EQ(known_code(code), code);
    EXPECT_NE(page.find('`' + code + '`'), std::string::npos) << code;
  }
}

// --- Timeouts

TEST(GatewayTarget, ResponderThatDies_CostsAResend) {
  GatewayWorld world;
  GatewayTargetOptions options = world.options();
  options.silence_limit = 1s;
  GatewayTarget target(options);
  world.hang(target);
  auto delivering = std::async(std::launch::async, [&] { return deliver(target, random_records(3, 10)); });
  EXPECT_TRUE(eventually([&] { return !world.requests().empty(); }));
  world.stop_listening();
  expect_held(delivering.get(), "gateway_no_answer");
  EXPECT_TRUE(world.upstream().empty());

  // The first bundle's receipt arrives now, just before that of a bundle with as many records.
  world.script([&, late = world.requests().at(0)](const Request& request) {
    world.reply(late, world.store(late));
    return seal_receipt(world.channel(), {request.digest, std::nullopt, std::vector(3, retry("refused"))});
  });
  world.listen();
  EXPECT_EQ(deliver(target, random_records(3, 10, 100)).count(OutcomeKind::retry), 3U);
}

TEST(GatewayTarget, KeepAlives_ProlongOnlyTheirOwnBundle) {
  GatewayWorld world;
  GatewayTargetOptions options = world.options();
  options.silence_limit = 1s;
  GatewayTarget target(options);
  world.hang(target);
  std::vector<DueRecord> records = random_records(2, 20'000);
  records[1].envelope.subject = "telemetry.b";  // so that it does not wait for the first (D14)
  std::atomic<int> held = 0, confirmed = 0;
  auto delivering = std::async(std::launch::async, [&] {
    const std::vector<Delivery> window{{&records[0], ""}, {&records[1], ""}};
    return target.deliver(window, [&](std::size_t place, const Outcome& outcome) {
      if (place == 0 && is_accepted(outcome)) ++confirmed;
      if (place == 1 && outcome.state == std::string_view("gateway_no_answer")) ++held;
    });
  });
  EXPECT_TRUE(eventually([&] { return world.requests().size() == 2; }));
  const Request first = world.requests().at(0);
  const auto keep_alive = [&] {
    world.reply(first, {});
    return held == 1;
  };
  // Limit: the silent bundle must time out within it.
  EXPECT_TRUE(eventually(keep_alive, 20s, 200ms));
  world.reply(first, world.store(first));
  EXPECT_TRUE(delivering.get().ok());
  EXPECT_EQ(confirmed, 1);
}

TEST(GatewayTarget, FrozenServer_IsAnErrorWithoutOutcomes) {
  GatewayWorld world;
  GatewayTargetOptions options = world.options();
  options.silence_limit = 1s;
  GatewayTarget target(options);
  ASSERT_TRUE(target.probe().ok());
  world.server().freeze();
  const Delivered delivered = deliver(target, random_records(3, 10));
  world.server().thaw();
  EXPECT_FALSE(delivered.result.ok());
  EXPECT_TRUE(delivered.kinds().empty());
  expect_delivered(target, random_records(3, 10, 100));
}

// 1 KiB/s and the default limit, both scaled by 15. The bundle needs more than three limits.
TEST(GatewayTarget, SlowLinkWithADeepBuffer_SendsNothingTwice) {
  GatewayWorld world;
  TcpRelay link(world.server().port());
  link.buffer_deeply(std::size_t{15} << 10);
  GatewayTargetOptions options = world.options();
  options.nats.url = fmt::format("nats://127.0.0.1:{}", link.port());
  options.silence_limit = 1s;
  GatewayTarget target(options);
  expect_delivered(target, random_records(1, 50'000));
  EXPECT_EQ(world.requests().size(), 1U);
}

// --- What is sent

TEST(GatewayTarget, WithoutAPartsCache_OversizeIsHeldAlone_AndOtherBundlesFitTheServer) {
  constexpr std::size_t kMaxPayload = 8192;
  GatewayWorld world({.jetstream = false, .max_payload = kMaxPayload});
  const auto target = world.target();
  // These fit once they are compressed, and make the estimate far too low for what follows.
  expect_delivered(*target, {made_record(1000, std::string(1'000'000, 'x'))});
  std::vector<DueRecord> records = random_records(100, 1000);
  records[10] = random_records(1, kMaxPayload, 11).front();
  records[20].envelope.payload.assign(kMaxBundleBytes, 'x');
  records[30].envelope.subject = "no..subject";
  records[40].key = "msg:" + to_hex(random_records(1, kMaxPayload).front().envelope.payload);  // not even a part fits
  const Delivered delivered = deliver(*target, records);
  ASSERT_TRUE(delivered.result.ok()) << delivered.result.error().text;
  EXPECT_EQ(delivered.count(OutcomeKind::delivered), 96U);
  for (const std::size_t place : {10, 20})
    EXPECT_STREQ(delivered.outcomes[place].value_or(Outcome()).state, kPartsCacheFailed) << place;
  EXPECT_EQ(delivered.outcomes[40].value_or(Outcome()).reason, Reason::oversize);
  EXPECT_EQ(delivered.outcomes[30].value_or(Outcome()).reason, Reason::unencodable);
  EXPECT_EQ(world.upstream().size(), 97U);
}

TEST(GatewayTarget, Request_HasNoHeadersAndAShortReplySubject_AndCompressionCanBeOff) {
  GatewayWorld world;
  expect_delivered(*world.target(), {made_record(1, std::string(5000, 'x'))});
  GatewayTargetOptions options = world.options();
  options.bundles.compress = false;
  GatewayTarget plain(options);
  expect_delivered(plain, {made_record(2, std::string(5000, 'x'))});
  const std::vector<Request> requests = world.requests();
  ASSERT_EQ(requests.size(), 2U);
  EXPECT_LT(requests[0].bytes, 300U);
  EXPECT_GT(requests[1].bytes, 5000U);
  EXPECT_FALSE(requests[0].has_headers);
  EXPECT_LE(requests[0].reply_to.size(), 20U);
  EXPECT_NE(requests[0].reply_to, requests[1].reply_to);
  EXPECT_EQ(requests[0].bundle.origin.key_site, "truck-07");
}

TEST_P(GatewayTransport, Health_IsSentUntilItArrives_ThenOncePerInterval) {
  GatewayWorld world(GetParam());
  const auto reports = [&] {
    return std::ranges::count_if(world.requests(),
                                 [](const auto& one) { return one.bundle.origin.health.has_value(); });
  };
  DeviceHealth health;
  health.backlog_records = 5;
  const DeviceContext device{[&] { return health; }};
  const auto target = world.target();
  target->set_device(device);
  world.script([](const Request&) { return clear_refusal(Refusal::device_unknown); });
  EXPECT_FALSE(target->contact().ok());
  world.script({});
  expect_delivered(*target, random_records(100, 1000));
  EXPECT_TRUE(target->contact().ok());
  EXPECT_EQ(reports(), 2);
  // Over HTTP, the bundles of one delivery arrive in any order.
  const auto requests = world.requests();
  EXPECT_TRUE(requests.at(0).bundle.origin.health.has_value());
  EXPECT_TRUE(GetParam() == Transport::http || requests.at(1).bundle.origin.health.has_value());
  for (std::size_t index = 1; index < requests.size(); ++index) {
    const BundleOrigin& origin = requests[index].bundle.origin;
    if (!origin.health) continue;
    EXPECT_EQ(origin.health, health);
    EXPECT_EQ(origin.site, "truck-07");
    EXPECT_EQ(origin.key_site, "truck-07");
  }

  GatewayTargetOptions options = world.options();
  options.health_every = 0s;
  GatewayTarget frequent(options);
  frequent.set_device(device);
  EXPECT_TRUE(frequent.contact().ok() && frequent.contact().ok());
  EXPECT_EQ(reports(), 4);
}

TEST_P(GatewayTransport, News_IsWhatTheGatewayCannotWorkOutItself) {
  GatewayWorld world(GetParam());
  DeviceHealth health;
  health.backlog_records = 5;
  health.budget_bytes = health.budget_left = 1'000'000;
  health.stamp = ReportStamp{1, 1, 1, 1000};
  health.holds = {"slow_disk"};
  GatewayTarget target(world.options());
  target.set_device({[&] { return health; }});
  const auto reports_once = [&](bool waits_for_budget) {
    return target.has_news(waits_for_budget) && target.contact().ok() &&
           world.requests().back().bundle.origin.health == health && !target.has_news(waits_for_budget);
  };
  EXPECT_FALSE(target.has_news(false)) << "it makes no first contact";
  expect_delivered(target, random_records(5, 10));
  health.backlog_records = 0;
  EXPECT_FALSE(target.has_news(false));
  health.quarantined = 1;
  EXPECT_TRUE(reports_once(false));
  health.holds.clear();
  EXPECT_TRUE(reports_once(false));

  health.backlog_records = 2;
  EXPECT_FALSE(target.has_news(false));
  EXPECT_TRUE(reports_once(true)) << "it has stopped for its budget";
  health.backlog_records = 9;
  health.budget_left = 990'000;
  EXPECT_FALSE(target.has_news(true));
  health.budget_left = 200'000;
  EXPECT_TRUE(reports_once(true)) << "it has stopped again";

  health.backlog_records = 0;  // a stick's receipts
  world.script([](const Request&) { return clear_refusal(Refusal::gateway_busy); });
  EXPECT_TRUE(target.has_news(false) && !target.contact().ok());
  world.script({});
  EXPECT_TRUE(reports_once(false));
}

TEST(GatewayHealth, IsReportedEarly_OnlyForABacklogThatTheGatewayDoesNotKnow) {
  GatewayWorld world(Transport::http);
  GatewayTargetOptions options = world.options();
  options.backlog_every = 0s;
  GatewayTarget target(options);
  DeviceHealth health;
  target.set_device({[&] { return health; }});
  const auto reports = [&](std::uint64_t sequence, std::uint64_t next_sequence) {
    health.backlog_records = next_sequence - sequence;
    health.stamp = ReportStamp{1, 1, sequence, next_sequence};
    expect_delivered(target, random_records(1, 10, sequence));
    return world.requests().back().bundle.origin.health.has_value();
  };
  EXPECT_TRUE(reports(1, 2));
  EXPECT_FALSE(reports(2, 3)) << "nothing is left";
  EXPECT_TRUE(reports(3, 6003));
  EXPECT_FALSE(reports(4, 6003)) << "the gateway subtracts it";
}

TEST(GatewayHealth, IsReportedAgain_AfterAFailureOverHttp) {
  GatewayWorld world(Transport::http);
  const auto target = world.target();
  target->set_device({[] { return DeviceHealth(); }});
  expect_delivered(*target, random_records(1, 10));
  world.script([](const Request&) { return clear_refusal(Refusal::gateway_busy); });
  EXPECT_FALSE(target->contact().ok());
  world.script({});
  expect_delivered(*target, random_records(1, 10, 2));
  EXPECT_TRUE(world.requests().back().bundle.origin.health.has_value()) << "it may be another gateway";
}

TEST(GatewayHealth, IsReported_ByADeviceThatSendsOnlyRecordsInParts) {
  GatewayWorld world(Transport::http);
  world.http().answer_with([&](const StubRequest& post) -> StubAnswer {
    const ByteView message = as_bytes(post.body);
    if (!is_offer_or_part(message)) return world.answer_post(post);
    const Channel& channel = world.channel();
    const Part part = std::get<Part>(open_offer_or_part(channel, message));
    const PartAnswer answer{short_digest(message), transfer_id(channel.device(), part.offer), {}, {}, accepted()};
    return {200, {}, std::string(as_text(seal_part_answer(channel, answer)))};
  });
  const auto target = world.target();
  target->set_device({[] { return DeviceHealth(); }});
  expect_delivered(*target, random_records(1, 300'000));
  expect_delivered(*target, random_records(1, 300'000, 2));
  const std::vector<Request> requests = world.requests();
  ASSERT_EQ(requests.size(), 1U);
  EXPECT_TRUE(requests[0].bundle.records.empty());
  EXPECT_TRUE(requests[0].bundle.origin.health.has_value());

  // A transfer that lasts is reported at once, unless the last report counted its record.
  GatewayTargetOptions options = world.options();
  options.report_transfer_after = 0s;
  GatewayTarget slow(options);
  DeviceHealth health;
  health.stamp = ReportStamp{1, 1, 1, 4};
  slow.set_device({[&] { return health; }});
  ASSERT_TRUE(slow.contact().ok());
  expect_delivered(slow, random_records(1, 300'000, 3));
  EXPECT_EQ(world.requests().size(), 2U);
  expect_delivered(slow, random_records(1, 300'000, 4));
  EXPECT_EQ(world.requests().size(), 3U);
}

TEST_P(GatewayTransport, ReportInTheMiddleOfADelivery_IsFollowedByAFinalOne) {
  GatewayWorld world(GetParam());
  const DeviceContext device{[] { return DeviceHealth(); }};
  const auto usual = world.target();
  usual->set_device(device);
  expect_delivered(*usual, random_records(300, 1000));
  ASSERT_GT(world.requests().size(), 1U);
  EXPECT_FALSE(world.requests().back().bundle.records.empty());

  GatewayTargetOptions options = world.options();
  options.health_every = 0s;
  GatewayTarget frequent(options);
  frequent.set_device(device);
  expect_delivered(frequent, random_records(300, 1000, 301));
  const Bundle last = world.requests().back().bundle;
  EXPECT_TRUE(last.records.empty() && last.origin.health);
}

TEST_P(GatewayTransport, KeyFiles_AreReadAgainWhenTheyChange) {
  GatewayWorld world(GetParam());
  const auto target = world.target();
  const auto install = [](const std::string& path, const std::string& text) {
    std::ofstream(path + ".new") << text;
    ASSERT_EQ(std::rename((path + ".new").c_str(), path.c_str()), 0);
  };
  const std::string own = file_text(world.key_file()), gateway = file_text(world.gateway_key());
  EXPECT_TRUE(target->contact().ok());
  install(world.gateway_key(), random_key_pair().public_key().text());
  expect_refused(*target, "gateway_key_unknown");
  install(world.gateway_key(), gateway);
  write_private_key(world.key_file() + ".other", random_key_pair());
  install(world.key_file(), file_text(world.key_file() + ".other"));
  expect_refused(*target, "device_unknown");
  install(world.key_file(), "not a key");
  const Delivered unusable = deliver(*target, random_records(1, 10));
  ASSERT_FALSE(unusable.result.ok());
  EXPECT_STREQ(code_of(unusable.result.error()), "file_unusable");
  install(world.key_file(), own);
  expect_delivered(*target, random_records(3, 10));
}

TEST(GatewayTarget, Disconnect_OpensANewConnection) {
  GatewayWorld world;
  const auto target = world.target();
  ASSERT_TRUE(target->probe().ok() && target->probe().ok());
  target->disconnect();
  ASSERT_TRUE(target->probe().ok());
  const auto inbox = [&](std::size_t at) {
    const std::string subject = world.requests().at(at).reply_to;
    return subject.substr(0, subject.rfind('.'));
  };
  EXPECT_EQ(inbox(0), inbox(1));
  EXPECT_NE(inbox(1), inbox(2));
}

TEST_P(GatewayTransport, WireBytes_AreLearnedForEachSizeClass) {
  GatewayWorld world(GetParam());
  const auto target = world.target();
  const DueRecord reading = ordinary_record(0, std::string(100, 'x'));
  const DueRecord photo = random_records(1, 20'000).front();
  EXPECT_GE(target->wire_bytes(reading), 100U);
  std::vector<DueRecord> readings;
  readings.reserve(200);
  for (std::uint64_t n = 1; n <= 200; ++n) readings.push_back(ordinary_record(n, std::string(100, 'x')));
  expect_delivered(*target, readings);
  EXPECT_EQ(world.requests().size(), 1U) << "the first guess splits nothing";
  EXPECT_LT(target->wire_bytes(reading), 20U);
  EXPECT_GE(target->wire_bytes(photo), 20'000U);
  expect_delivered(*target, random_records(3, 20'000, 1000));
  EXPECT_LT(target->wire_bytes(reading), 20U);
  EXPECT_GE(target->wire_bytes(photo), 19'900U);
}

TEST_P(GatewayTransport, SilentGateway_IsNoticed_WhileNewRecordsKeepComing) {
  GatewayWorld world(GetParam());
  world.set_timeout(1s);
  const auto target = world.target();
  world.hang(*target);
  GrowingCall call;
  call.add(urgent_record(0));
  (void)call.run(*target, [&] {
    if (!call.outcomes.empty()) target->interrupt();
    if (call.elapsed() > 50ms * static_cast<std::int64_t>(call.size())) call.add(urgent_record(call.size()));
  });
  EXPECT_LT(call.elapsed(), 15s);
  EXPECT_GT(call.count(OutcomeKind::hold_target), 0U);
}

// --- Over HTTP

class CountingUplink final : public ConnectObserver {
 public:
  explicit CountingUplink(bool metered) : metered_(metered) {}
  bool admit_connection(int /*fd*/, const PeerAddress& /*peer*/) override { return ++connections > 0; }
  bool is_metered() const override { return metered_; }

  std::atomic<int> connections = 0;

 private:
  const bool metered_;
};

TEST(GatewayOverHttp, NoStatus_SettlesOrQuarantinesARecord) {
  GatewayWorld world(Transport::http);
  const auto target = world.target();
  const HttpStub portal;
  const std::vector<std::pair<int, const char*>> cases{
      {200, kNotAGateway},      {201, kNotAGateway},       {204, kNotAGateway},        {400, kNotAGateway},
      {404, kNotAGateway},      {409, kNotAGateway},       {511, kNotAGateway},        {302, "redirected"},
      {307, "redirected"},      {407, "proxy_refused"},    {401, kGatewayForbidden},   {403, kGatewayForbidden},
      {408, "request_timeout"}, {429, "throttled"},        {500, kGatewayUnavailable}, {502, kGatewayUnavailable},
      {413, kRequestTooLarge},  {503, kGatewayUnavailable}};
  for (const auto& one : cases) {
    SCOPED_TRACE(one.first);
    world.http().answer_with([&portal, status = one.first](const StubRequest&) {
      return StubAnswer{
          status, {{"Location", portal.url()}, {"Retry-After", "7"}}, status == 204 ? "" : "<html>Log in"};
    });
    expect_refused(*target, one.second);
  }
  EXPECT_EQ(portal.requests(), 0);
  const Outcome held = deliver(*target, random_records(1, 10)).outcomes.at(0).value_or(Outcome());
  EXPECT_TRUE(held.detail.starts_with("HTTP 503")) << held.detail;
  EXPECT_EQ(held.retry_after, 7s);
}

TEST(GatewayOverHttp, Failure_StopsTheBundlesThatWait) {
  GatewayWorld world(Transport::http);
  world.http().answer_with([](const StubRequest&) { return StubAnswer{502, {}, ""}; });
  GrowingCall call;
  for (DueRecord& record : random_records(100, 1000)) call.add(std::move(record));
  ASSERT_TRUE(call.run(*world.target()).ok());
  EXPECT_EQ(call.count(OutcomeKind::hold_target), 100U);
  EXPECT_EQ(world.http().requests(), 1);
  EXPECT_GT(call.unsent.size(), 50U);
  EXPECT_LT(call.unsent.size(), 100U);
}

// The gateway would call the repeat a duplicate, and the device would take that for a collision of keys.
TEST(GatewayOverHttp, CutResponse_IsAnError_AndTheLibraryDoesNotRepeatTheRequest) {
  GatewayWorld world(Transport::http);
  const auto target = world.target();
  for (const Manner manner : {Manner::close_unanswered, Manner::cut_in_head, Manner::cut_in_body}) {
    world.http().answer_with([&](const StubRequest& request) { return world.answer_post(request); });
    ASSERT_TRUE(target->probe().ok());
    world.http().answer_with([&world, manner](const StubRequest& request) {
      StubAnswer answer = world.answer_post(request);
      answer.manner = manner;
      return answer;
    });
    const int before = world.http().requests();
    GrowingCall call;
    call.add_readings(3);
    EXPECT_FALSE(call.run(*target).ok());
    EXPECT_TRUE(call.outcomes.empty() && call.unsent.empty());
    EXPECT_EQ(world.http().requests(), before + 1);
  }
}

TEST(GatewayOverHttp, Status413_HalvesBundles_ForLaterConnectionsToo) {
  GatewayWorld world(Transport::http);
  std::atomic<int> refused = 0;
  world.http().answer_with([&](const StubRequest& request) {
    if (request.body.size() <= 6000) return world.answer_post(request);
    ++refused;
    return StubAnswer{413, {}, ""};
  });
  const auto target = world.target();
  expect_delivered(*target, random_records(200, 1000));
  EXPECT_GE(refused, 1);
  target->disconnect();
  refused = 0;
  expect_delivered(*target, random_records(200, 1000, 1000));
  EXPECT_EQ(refused, 0);

  // This responder takes no parts.
  const Delivered large = deliver(*target, random_records(1, 10'000, 2000));
  EXPECT_EQ(large.count(OutcomeKind::hold_lane) + large.count(OutcomeKind::hold_target), 1U);
}

TEST(GatewayOverHttp, Status403_LowersTheSize_OnlyIfASmallRequestPasses) {
  GatewayWorld world(Transport::http);
  std::atomic<std::size_t> limit = 0, refused = 0;
  world.http().answer_with([&](const StubRequest& request) {
    if (request.body.size() <= limit) return world.answer_post(request);
    ++refused;
    return StubAnswer{403, {}, ""};
  });
  const auto target = world.target();
  EXPECT_EQ(deliver(*target, random_records(200, 1000)).count(OutcomeKind::hold_target), 200U);
  EXPECT_EQ(refused.exchange(0), 2U) << "one bundle and the probe";
  limit = 6000;
  expect_delivered(*target, random_records(200, 1000));
  EXPECT_GE(refused.exchange(0), 1U);
  target->disconnect();
  expect_delivered(*target, random_records(200, 1000, 1000));
  EXPECT_EQ(refused, 0U);
}

TEST(GatewayOverHttp, OnABudget_OneConnectionCarriesEverything_UntilAnUrgentRecordFindsItStalled) {
  GatewayWorld world(Transport::http);
  world.hang_on_subject();
  const auto uplink = std::make_shared<CountingUplink>(true);
  const ConnectScope scope(uplink);
  GatewayTargetOptions options = world.options();
  GatewayTarget target(options);
  std::vector<DueRecord> records = random_records(400, 1000, 5000);
  records[200].priority = kUrgentPriority;
  expect_delivered(target, records);
  EXPECT_GE(world.requests().size(), 4U);
  EXPECT_EQ(uplink->connections, 1);

  GrowingCall call;
  call.add(ordinary_record(1, "reading", kHangingSubject));
  (void)call.run(target, [&] {
    if (call.size() == 1 && call.elapsed() > 100ms) call.add(urgent_record(2));
    if (call.accepted(1)) target.interrupt();
  });
  EXPECT_TRUE(call.accepted(1));
  EXPECT_LT(call.elapsed(), 15s);
  EXPECT_EQ(uplink->connections, 2);
}

TEST(GatewayOverHttp, OnAFreeLink_BundlesTravelInParallel) {
  GatewayWorld world(Transport::http);
  world.http().answer_with([&](const StubRequest& request) {
    StubAnswer answer = world.answer_post(request);
    answer.delay = 300ms;  // otherwise each reply may arrive before the next bundle is sealed
    return answer;
  });
  const auto uplink = std::make_shared<CountingUplink>(false);
  const ConnectScope scope(uplink);
  expect_delivered(*world.target(), random_records(100, 1000));
  EXPECT_GE(uplink->connections, 2);
  EXPECT_LE(uplink->connections, 4);
}

// The bundle needs twice the timeout, and all of it leaves the device at once.
TEST(GatewayOverHttp, LinkOf1KiBPerSecond_IsNoFailure) {
  GatewayWorld world(Transport::http);
  TcpRelay link(world.http().port());
  link.buffer_deeply(1024);
  GatewayTargetOptions options = world.options();
  options.http = HttpGatewayOptions{fmt::format("http://127.0.0.1:{}", link.port())};
  options.http->client.deadline = 1s;
  GatewayTarget target(options);
  expect_delivered(target, random_records(1, 2300));
  EXPECT_EQ(world.requests().size(), 1U);
}

TEST(BundlePath, AnyPrefixIsAccepted_ButOnlyAWholeKeyId) {
  const KeyId id{0x01, 0x23, 0x45, 0x67, 0x89, 0xab, 0xcd, 0xef};
  EXPECT_EQ(bundle_path(id), "/v1/bundles/0123456789abcdef");
  for (const char* path : {"/v1/bundles/0123456789abcdef", "//v1/bundles/a/v1/bundles/0123456789ABCDEF"})
    EXPECT_EQ(device_of_path(path), id) << path;
  for (const char* path :
       {"", "/v1/bundles/", "/v1/bundles/0123456789abcde", "/v1/bundles/0123456789abcdef0",
        "/v1/bundles/0123456789abcdeg", "/v1/bundles/-123456789abcdef", "/xv1/bundles/0123456789abcdef"})
    EXPECT_FALSE(device_of_path(path)) << path;
}

// --- Planning

TEST(BundlePlanner, LargeRecords_ShareNoBundleWithSmallOrUrgentOnes) {
  BundlePlanner planner(true);
  std::size_t place = 0;
  for (const std::size_t bytes : {20'000, 100, 100, 900'000})
    planner.add(place++, random_records(1, bytes).front(), 0s);
  planner.add(place, urgent_record(1), 0s);
  std::vector<std::pair<std::size_t, std::size_t>> bundles;  // the first place, and the count
  for (BundlePlanner::Plan plan; !(plan = planner.next({}, 8U << 20, 0s)).empty();)
    bundles.emplace_back(plan.front().place, plan.size());
  EXPECT_EQ(bundles, (decltype(bundles){{4, 1}, {0, 1}, {1, 2}, {3, 1}}));
}

TEST(BundlePlanner, UrgentRecord_PassesAFullLoad) {
  constexpr BundlePlanner::Load kFull{1U << 20, BundlePlanner::kMostInFlight};
  BundlePlanner planner(true);
  planner.add(0, random_records(1, 100'000).front(), 0s);
  planner.add(1, urgent_record(2), 0s);
  EXPECT_EQ(planner.next(kFull, 1U << 20, 0s).size(), 1U);
  EXPECT_TRUE(planner.next(kFull, 1U << 20, 5s).empty());
}

// The records in each bundle, if every record compresses to `sealed_each` bytes.
std::vector<std::size_t> plan_all(BundlePlanner& planner, std::size_t count, std::size_t payload,
                                  std::size_t sealed_each) {
  DueRecord record = made_record(1, std::string(payload, 'x'));
  record.priority = kRoutine;
  for (std::size_t place = 0; place < count; ++place) planner.add(place, record, 0s);
  std::vector<std::size_t> sizes;
  for (BundlePlanner::Load load;;) {
    const BundlePlanner::Plan plan = planner.next(load, 1U << 20, 0s);
    if (plan.empty()) return sizes;
    sizes.push_back(plan.size());
    planner.learn(plan, 128 + plan.size() * sealed_each);
    load = {load.sealed + 128 + plan.size() * sealed_each, load.bundled + plan.size() * bundled_size(record)};
  }
}

TEST(BundlePlanner, SplitsIntoFour_IfEachPartIsWorthIt) {
  using Sizes = std::vector<std::size_t>;
  BundlePlanner planner(true);
  EXPECT_EQ(plan_all(planner, 20, 73, 17), Sizes{20});
  EXPECT_EQ(plan_all(planner, 300, 73, 17), Sizes{300});
  EXPECT_EQ(plan_all(planner, 512, 73, 17), Sizes(2, 256));
  EXPECT_EQ(plan_all(planner, 1024, 73, 17), Sizes(4, 256));
  EXPECT_EQ(plan_all(planner, 8192, 73, 17), Sizes(4, 2048));
}

TEST(BundlePlanner, KeepsWhatAGatewayMustDecodeWithinItsLimit) {
  BundlePlanner planner(true);
  const std::vector<std::size_t> sizes = plan_all(planner, 640, 100'000, 100);
  const std::size_t records = std::accumulate(sizes.begin(), sizes.end(), std::size_t{0});
  EXPECT_LE(records * 100'000, BundlePlanner::kMostInFlight);
  EXPECT_GT(records * 100'000, BundlePlanner::kMostInFlight / 2);
  EXPECT_FALSE(planner.next({}, 1U << 20, 0s).empty());
}

TEST(BundlePlanner, TinyBundle_WaitsASecond_UnlessItIsUrgentOrAlone) {
  constexpr BundlePlanner::Load kBusy{5000, 100'000};
  BundlePlanner planner(true);
  DueRecord record = random_records(1, 73).front();
  planner.add(0, record, 10s);
  EXPECT_TRUE(planner.next(kBusy, 1U << 20, 10900ms).empty());
  EXPECT_EQ(planner.next(kBusy, 1U << 20, 11s).size(), 1U);
  planner.add(1, record, 12s);
  EXPECT_EQ(planner.next({}, 1U << 20, 12s).size(), 1U);
  planner.add(2, record, 13s);
  record.priority = kUrgentPriority;
  planner.add(3, record, 13s);
  EXPECT_EQ(planner.next(kBusy, 1U << 20, 13s).size(), 2U);
}

TEST(BundlePlanner, SmallRest_FollowsAFullBundleAtOnce_ButATrickleStillGathers) {
  constexpr BundlePlanner::Load kBusy{16U << 10, 500'000}, kLessBusy{kBusy.sealed - 1, 500'000};
  BundlePlanner planner(true);
  const DueRecord record = random_records(1, 73).front();
  planner.add(0, random_records(1, 20'000).front(), 0s);
  ASSERT_EQ(planner.next({}, 1U << 20, 0s).size(), 1U);
  planner.add(1, record, 0s);
  EXPECT_TRUE(planner.next(kLessBusy, 1U << 20, 0s).empty());
  EXPECT_TRUE(planner.next(kBusy, 1U << 20, 0s, true).empty()) << "no connection is free";
  EXPECT_EQ(planner.next(kBusy, 1U << 20, 0s).size(), 1U);
  planner.add(2, record, 100ms);
  planner.add(3, record, 200ms);
  EXPECT_TRUE(planner.next(kBusy, 1U << 20, 1s).empty());
  EXPECT_EQ(planner.next(kBusy, 1U << 20, 1100ms).size(), 2U);
}

// --- Configuration

struct Configured {
  explicit Configured(const std::string& keys) {
    Findings findings;
    const auto syntax = ConfigTable::parse(keys, findings, [&](ConfigTable& in) {
      factory = std::make_unique<GatewayTargetFactory>(in, TargetContext{"truck-07", "office", {}});
      factory->check_environment(in.lines(), findings);
    });
    EXPECT_FALSE(syntax);
    for (const Finding& finding : findings.errors()) errors += finding.key + ": " + finding.text + '\n';
    for (const Finding& finding : findings.warnings()) warnings += finding.key + ": " + finding.text + '\n';
  }

  std::unique_ptr<GatewayTargetFactory> factory;
  std::string errors, warnings;
};

std::string key_lines(const std::string& key_file, const std::string& gateway_key) {
  return fmt::format("key_file = \"{}\"\ngateway_key = \"{}\"\n", key_file, gateway_key);
}

TEST(GatewayFactory, ReadsAndChecksItsKeys) {
  GatewayWorld world;
  const std::string keys = key_lines(world.key_file(), world.gateway_key());
  ASSERT_EQ(::chmod(world.key_file().c_str(), 0640), 0);
  const Configured by_stick(keys);
  EXPECT_EQ(by_stick.errors + by_stick.warnings, "");
  EXPECT_FALSE(by_stick.factory->traits().uses_network);
  EXPECT_EQ(by_stick.factory->traits().gateway->resend_after, std::chrono::days(7));
  expect_held(deliver(*by_stick.factory->create(), random_records(2, 10)), "stick_only");

  const Configured full(keys + "url = \"hub\"\nsubject = \"up.bundles\"\ncompress = false\nresend_after = \"2d\"");
  EXPECT_EQ(full.errors + full.warnings, "");
  EXPECT_TRUE(full.factory->traits().uses_network);
  EXPECT_EQ(full.factory->options().subject, "up.bundles");
  EXPECT_FALSE(full.factory->traits().gateway->compress);
  EXPECT_EQ(full.factory->traits().gateway->resend_after, std::chrono::days(2));

  const auto expect_in = [](const std::string& text, const char* part) {
    EXPECT_NE(text.find(part), std::string::npos) << part << " is not in: " << text;
  };
  expect_in(Configured("").errors, "gateway_key: is missing");
  expect_in(Configured("").errors, "key_file: is missing");
  expect_in(Configured(keys + "user = \"u\"").errors, "user: requires url");
  expect_in(Configured(keys + "url = \"hub\"\nsubject = \"a.*\"").errors, "subject: ");
  const Configured swapped(key_lines(world.gateway_key(), world.key_file()));
  expect_in(swapped.errors, "holds a public key");
  expect_in(swapped.errors, "holds a private key");
  expect_in(Configured(key_lines(world.key_file(), world.gateway_key() + ".none")).warnings, "cannot be read");
  ASSERT_EQ(::chmod(world.key_file().c_str(), 0644), 0);
  expect_in(Configured(keys).warnings, "open to other users");
  std::ofstream(world.gateway_key()) << world.device().public_key().text();
  expect_in(Configured(keys).warnings, "own public key");
}

TEST(GatewayFactory, HttpUrl_TakesTheKeysOfTheHttpTarget) {
  GatewayWorld world(Transport::http);
  const std::string keys = key_lines(world.key_file(), world.gateway_key());
  ASSERT_EQ(::chmod(world.key_file().c_str(), 0600), 0);
  const Configured secure(keys + "url = 'HTTPS://hub.example/holdfast/'\nproxy = 'proxy.example:3128'\ntimeout = '2m'");
  EXPECT_EQ(secure.errors + secure.warnings, "");
  EXPECT_EQ(secure.factory->address(), "https://hub.example:443");
  const HttpGatewayOptions http = secure.factory->options().http.value_or(HttpGatewayOptions());
  EXPECT_TRUE(http.url.ends_with("://hub.example/holdfast")) << http.url;
  EXPECT_EQ(http.client.proxy, "http://proxy.example:3128");
  EXPECT_EQ(http.client.deadline, 2min);

  const Configured plain(keys + "url = 'http://hub.example'");
  EXPECT_EQ(plain.errors, "");
  EXPECT_NE(plain.warnings.find("key ids and sizes are visible"), std::string::npos) << plain.warnings;
  for (const auto& [lines, error] : {std::pair{"url = 'https://hub/?a=b'", "url: must be like"},
                                     {"url = 'https://u:p@hub'", "without a login"},
                                     {"url = 'https://hub'\nsubject = 'a'", "subject: applies only to a NATS url"},
                                     {"url = 'https://hub'\nin_flight = 7", "in_flight: must be at most 6"},
                                     {"url = 'nats://hub'\nproxy = 'http://p'", "proxy: requires a url that begins"}}) {
    const std::string errors = Configured(keys + lines).errors;
    EXPECT_NE(errors.find(error), std::string::npos) << errors;
  }
}

TEST_P(GatewayTransport, Certification_IsAtBestConditional) {
  GatewayWorld world(GetParam());
  const Configured configured(key_lines(world.key_file(), world.gateway_key()) +
                              fmt::format("url = \"{}\"", world.url()));
  CertificationOptions options;
  options.site = "truck-07";
  options.run = "test";
  options.subject = "certify.a";
  CertifiedTarget certified = configured.factory->for_certification(options.subject);
  certified.make = [&](const std::string& connect_to) {
    GatewayTargetOptions quick = configured.factory->options();
    quick.nats.connect_to = connect_to;
    quick.nats.connect_limit = quick.silence_limit = 1s;
    if (quick.http) {
      if (!connect_to.empty()) quick.http->client.connect_to = {"::" + connect_to};
      quick.http->client.connect_limit = quick.http->client.deadline = 1s;
    }
    return std::make_unique<GatewayTarget>(quick);
  };
  const CertificationReport report = certify(std::move(certified), options);
  std::string properties;
  for (const Property& one : report.properties)
    properties += fmt::format("{} {}: {}\n", one.name, proof_text(one.verdict), one.reason);
  EXPECT_EQ(report.safety, Safety::safe_with_conditions) << properties;
  for (const char* expected : {"delivery conditional", "gateway_targets conditional", "oversize passed"})
    EXPECT_NE(properties.find(expected), std::string::npos) << properties;
}

}  // namespace
}  // namespace holdfast
