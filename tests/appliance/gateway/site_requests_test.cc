// A hub's requests to its sites, without a running gateway (appliance/gateway/refill/RULES.md).
#include <gtest/gtest.h>

#include "appliance/gateway/refill/request_file.h"
#include "appliance/gateway/refill/request_store.h"
#include "appliance/gateway/refill/request_views.h"
#include "crypto/digest.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/bundle/part.h"
#include "forwarder/bundle/reply.h"
#include "forwarder/hub_mark.h"
#include "forwarder/refill_claims.h"
#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// A site that has lost 40 records between the seconds 100 and 200, at a hub with the targets "db" and "hook".
struct AskedSite {
  AskedSite() {
    row.health = health({});
    row.balance.losses = {{LossKind::unaccounted, 1, 40, 100s, 200s, "", 40, 200s}};
  }
  static DeviceHealth health(const std::optional<RefillReport>& report) {
    DeviceHealth health;
    health.totals.emplace();
    health.refill = report.value_or(RefillReport());
    return health;
  }
  SiteRequest& last() { return site.requests.back(); }
  void ask(const std::string& target = "db", RefillPeriod period = {100s, 200s}) {
    ASSERT_TRUE(site.add({site.requests.size() + 2, {target}, period}));
    site.note_report(health({}), 1s);
  }
  void find_loss(const std::vector<std::string>& targets = {"db", "hook"}) {
    request_lost_period(site, row, {targets, std::vector<std::string>()}, 1s);
  }
  void report(RefillState state, std::uint64_t sent) {
    site.note_report(health(RefillReport{{}, last().attempt.id, state, sent, sent}), 1s);
  }
  RefillState finish(std::uint64_t sent, RefillState state = RefillState::done, CopiesAtHub held = {},
                     Nanoseconds former_spool = {}) {
    site.note_copies(last().attempt.id, {sent}, {});
    report(state, sent);
    site.note_held(RefillAttempt(last().attempt), held, former_spool, 1s);
    return last().state;
  }
  std::string remainder() const {
    return what_remains(site, unaccounted_loss(row.balance).value_or(UnaccountedLoss()),
                        std::vector<std::string>{"db", "hook"});
  }

  SiteRequests site;
  FleetRow row;
};

TEST(SiteRequestRules, Done_NeedsEveryCopyAtTheTarget_AndOneSpool) {
  const auto outcome = [](RefillState reported, CopiesAtHub held, Nanoseconds former_spool) {
    AskedSite asked;
    asked.ask();
    return asked.finish(5, reported, held, former_spool);
  };
  EXPECT_EQ(outcome(RefillState::done, {}, 100s), RefillState::done);
  EXPECT_EQ(outcome(RefillState::sending, {}, 0s), RefillState::sending);
  EXPECT_EQ(outcome(RefillState::done, {.waiting = 1}, 0s), RefillState::sending);
  EXPECT_EQ(outcome(RefillState::done, {.failed = 1}, 0s), RefillState::incomplete);
  EXPECT_EQ(outcome(RefillState::incomplete, {}, 0s), RefillState::incomplete);
  EXPECT_EQ(outcome(RefillState::done, {}, 101s), RefillState::incomplete);
  EXPECT_EQ(outcome(RefillState::done, {.history = {7}}, 0s), RefillState::waiting);
}

TEST(SiteRequestRules, Done_IgnoresACountFromBeforeTheLastCopies) {
  AskedSite asked;
  asked.ask();
  const RefillAttempt before = asked.last().attempt;
  asked.finish(5, RefillState::done, {.waiting = 5});
  asked.site.note_held(before, {}, {}, 1s);
  EXPECT_EQ(asked.last().state, RefillState::sending);
}

TEST(SiteRequestRules, Restart_FollowsForgottenCopiesOrAnAbandonedAttempt_UpToEightTimes) {
  AskedSite asked;
  asked.ask();
  for (int round = 0; round < 8; ++round) {
    const RefillId attempt = asked.last().attempt.id;
    asked.site.note_copies(attempt, {4}, {});
    round % 2 == 0 ? asked.report(RefillState::done, 5) : asked.report(RefillState::cancelled, 4);
    ASSERT_NE(asked.site.current(), nullptr);
    EXPECT_NE(asked.site.current()->attempt.id, attempt);
    EXPECT_EQ(asked.site.abandoned.back(), attempt);
  }
  asked.report(RefillState::cancelled, 0);
  EXPECT_TRUE(asked.last().raises_alert());
}

TEST(SiteRequestRules, Queue_HoldsSixteen_AndAnAlertOutlastsThirtyDays) {
  AskedSite asked;
  for (int count = 0; count < 16; ++count) asked.ask();
  EXPECT_FALSE(asked.site.add({99}));
  asked.site.cancel(asked.site.requests[0], 1s);
  EXPECT_EQ(asked.site.current(), &asked.site.requests[1]);
  asked.site.note_report(DeviceHealth(), 1s);  // as from an earlier release
  EXPECT_EQ(asked.site.current(), nullptr);
  asked.site.forget_old(std::chrono::days(30));
  EXPECT_EQ(asked.site.requests.size(), 16U);
  asked.site.forget_old(std::chrono::days(31));
  EXPECT_EQ(asked.site.requests.size(), 15U);
}

TEST(LossRefills, Request_IsMadeOnce_AndOnlyIfTheDeviceKeepsRecords) {
  AskedSite asked;
  asked.row.health = DeviceHealth();
  asked.find_loss();
  EXPECT_EQ(asked.site, SiteRequests());
  asked.row.health = AskedSite::health({});
  asked.find_loss();
  ASSERT_EQ(asked.site.requests.size(), 1U);
  EXPECT_EQ(asked.last().period, (RefillPeriod{100s, 200s}));
  asked.site.cancel(asked.last(), 1s);
  asked.find_loss();
  EXPECT_EQ(asked.site.requests.size(), 1U);
  for (int growth = 0; growth < 5; ++growth) {
    asked.row.balance.losses[0].noticed += 1s;
    asked.find_loss();
    asked.site.cancel(asked.last(), 1s);
  }
  EXPECT_EQ(asked.site.requests.size(), 3U);
}

TEST(LossRefills, Loss_EndsOnlyWithADoneRefillOfEnoughRecords) {
  const auto remainder = [](std::uint64_t sent, RefillState state, CopiesAtHub held) {
    AskedSite asked;
    asked.find_loss();
    asked.finish(sent, state, held);
    return asked.remainder();
  };
  const std::string start = "they may be missing at targets db and hook: the refill ";
  EXPECT_EQ(remainder(40, RefillState::done, {}), "");
  EXPECT_EQ(remainder(39, RefillState::done, {}), start + "has found only 39 records");
  EXPECT_EQ(remainder(40, RefillState::incomplete, {}), start + "is incomplete");
  EXPECT_EQ(remainder(40, RefillState::done, {.waiting = 1}), start + "is sending");
}

TEST(LossRefills, Loss_NeedsEachRequiredTarget_ForItsWholePeriod_AfterItWasNoticed) {
  AskedSite asked;
  asked.ask("hook");
  asked.finish(40);
  asked.find_loss({"db"});
  asked.finish(40);
  for (const RefillPeriod period : {RefillPeriod{101s, 200s}, RefillPeriod{100s, 199s}, RefillPeriod{100s, 200s}}) {
    EXPECT_EQ(asked.remainder(), "they may be missing at target hook: the others have been refilled");
    asked.ask("hook", period);
    asked.finish(40);
  }
  EXPECT_EQ(asked.remainder(), "");
}

TEST(LossRefills, OptionalTarget_DoesNotKeepTheLossFromEnding) {
  AskedSite asked;
  const std::vector<std::string> required{"db", "hook"}, optional{"archive"};
  request_lost_period(asked.site, asked.row, {optional, required}, 1s);
  asked.finish(40);
  EXPECT_TRUE(asked.site.requests.front().is_open());
  EXPECT_EQ(asked.remainder(), "");
}

TEST(SiteRequestFile, AnyDamage_ReadsAsAnIncompleteRequest) {
  AskedSite asked;
  asked.find_loss();
  asked.finish(40);
  Bytes bytes = encode_site_requests(asked.site);
  EXPECT_EQ(decode_site_requests(bytes), asked.site);
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    bytes[at] ^= 1;
    for (const ByteView damaged : {ByteView(bytes), ByteView(bytes).first(at)})
      EXPECT_TRUE(decode_site_requests(damaged).requests.at(0).raises_alert()) << at;
    bytes[at] ^= 1;
  }
}

bool add_request_to_both(FileSystem& disk) {
  const auto add = [](const std::string&, SiteRequests& site) {
    site.add({2, {"db"}});
    return Result<void>();
  };
  return change_site_requests(disk, std::vector<std::string>{"a", "b"}, add, {}).ok();
}

std::ptrdiff_t open_requests_of(FileSystem& disk, const char* site) {
  const auto stored = read_site_requests(disk, site);
  return stored ? std::ranges::count_if(stored->requests, &SiteRequest::is_open) : -1;
}

TEST(SiteRequestFile, PowerCutAtEveryStep_KeepsWhatWasConfirmed) {
  bool struck = true;
  for (std::uint64_t step = 1; struck; ++step) {
    for (const Loss loss : {Loss::drop_all, Loss::keep_names, Loss::keep_bytes, Loss::keep_names_and_sizes}) {
      SimulatedFileSystem disk;
      ASSERT_TRUE(add_request_to_both(disk));
      disk.fail_at(disk.steps() + step, {});
      const bool is_confirmed = add_request_to_both(disk);
      struck = disk.counts().struck > 0;
      disk.clear_faults();
      disk.lose_power(loss);
      for (const char* site : {"a", "b"}) ASSERT_GE(open_requests_of(disk, site), is_confirmed ? 2 : 1) << step;
    }
  }
}

TEST(SiteRequestFile, FailureAtEveryStep_StoresNothing) {
  bool struck = true;
  for (std::uint64_t step = 1; struck; ++step) {
    SimulatedFileSystem disk;
    disk.fail_at(step, {FaultKind::full, false});
    const bool is_confirmed = add_request_to_both(disk);
    struck = disk.counts().struck > 0;
    disk.clear_faults();
    for (const char* site : {"a", "b"}) ASSERT_EQ(open_requests_of(disk, site), is_confirmed ? 1 : 0) << step;
  }
}

TEST(SiteRequestRules, PeriodByDelivery_BeginsWithTheHubsBacklog_AndIsRefusedByNameForAnOldDevice) {
  AskedSite asked;
  ASSERT_TRUE(asked.site.add({.id = 2, .targets = {"db"}, .period = {900s, 1000s, true}, .arrived_since = 500s}));
  asked.site.note_report(AskedSite::health({}), 1s);
  const RefillAnswer answer{asked.last().order()};
  EXPECT_EQ(answer.order, (RefillOrder{asked.last().attempt.id, 440s, 1060s, true}));
  EXPECT_EQ(decode_refill_answer(encode_refill_answer(answer)), answer);
  EXPECT_EQ(decode_site_requests(encode_site_requests(asked.site)), asked.site);

  asked.ask();
  asked.site.note_report(AskedSite::health(decode_refill_report(Bytes{0, 0})), 1s);  // as release 0.6.0 sends it
  EXPECT_NE(asked.site.requests.front().gap.find("--delivered-since"), std::string::npos);
  EXPECT_EQ(asked.site.current(), &asked.last());
}

TEST(SiteRequestRules, PeriodBeforeTheKeptRecords_RaisesNoAlert_UnlessCopiesFail) {
  for (const std::uint64_t failed : {0U, 1U}) {
    AskedSite asked;
    asked.ask();
    asked.site.note_copies(asked.last().attempt.id, {5}, {});
    const RefillReport report{150s, asked.last().attempt.id, RefillState::incomplete, 5, 5, true, true};
    asked.site.note_report(AskedSite::health(decode_refill_report(encode_refill_report(report))), 1s);
    asked.site.note_held(RefillAttempt(asked.last().attempt), {.failed = failed}, {}, 1s);
    EXPECT_EQ(asked.last().state, RefillState::incomplete);
    EXPECT_EQ(asked.last().raises_alert(), failed > 0);
  }
}

TEST(SiteRequestRules, Replacing_HoldsForEveryAttempt) {
  for (const RefillId id : {RefillId{2}, kReplacingIdPrefix | 2}) {
    SiteRequests site;
    ASSERT_TRUE(site.add({id, {"db"}}));
    EXPECT_EQ(is_replacing(site.requests[0].order().id), is_replacing(id));
    site.restart(site.requests[0], 1s);
    EXPECT_EQ(is_replacing(site.requests[0].order().id), is_replacing(id));
  }
}

TEST(SiteRequestRules, Claims_StandInEveryAttempt_OfAnAutomaticOrSharedRequest) {
  AskedSite asked;
  asked.find_loss();
  ASSERT_TRUE(asked.site.add({keeping_claims(2), {"db"}}));
  asked.ask();
  ASSERT_EQ(asked.site.requests.size(), 3U);
  for (SiteRequest& request : asked.site.requests) {
    EXPECT_EQ(keeps_claims(request.order().id), &request != &asked.last());
    asked.site.restart(request, 1s);
    EXPECT_EQ(keeps_claims(request.order().id), &request != &asked.last());
    request.attempt.copies.is_unchecked = true;
    EXPECT_EQ(request.status("a").is_unchecked, !request.is_automatic);
  }
}

TEST(SiteRequestFile, ReplacingRequest_AndOneByDelivery_AreKept) {
  for (const SiteRequest& request :
       {SiteRequest{kReplacingIdPrefix | 2, {"db"}}, SiteRequest{3, {"db"}, {1s, 2s, true}}}) {
    SiteRequests site;
    ASSERT_TRUE(site.add(request));
    EXPECT_EQ(decode_site_requests(encode_site_requests(site)), site);
  }
}

TEST(RefillWire, State_FollowsAllOtherFieldsOfAReport) {
  for (const int shape : {0, 1, 2, 3}) {
    DeviceHealth health = AskedSite::health(RefillReport{7s, UINT64_MAX, RefillState::sending, 3, 9});
    health.takes_messages = shape % 2 == 1;
    if (shape >= 2) health.totals = SpoolTotals{.confirmed = ConfirmedCount{1, 2, 2}};
    const Bytes with_state = encode_health(health);
    EXPECT_EQ(decode_health(with_state), health);
    health.refill.reset();
    EXPECT_TRUE(as_text(with_state).starts_with(as_text(encode_health(health))));
  }
}

TEST(RefillWire, Request_TravelsWithAnyAnswerOfTheOutbox_ButNotInARecordedReply) {
  TestDevice device{"pump"};
  const KeyPair key = new_key_pair();
  const Channel gateway(ChannelSide::gateway, key, device.key.public_key());
  std::vector<DueRecord> messages = device.records({"cmd"});
  messages[0].key = "hub:a:1";
  messages[0].envelope.headers.push_back({std::string(kExpiresHeader), "2030-01-01T00:00:00Z"});
  const RefillAnswer answer{RefillOrder{5, 1s, 2s}};
  for (const OutboxAnswer& outbox : {OutboxAnswer(), OutboxAnswer{1s, 0}, OutboxAnswer{1s, 0, messages},
                                     OutboxAnswer{1s, 9, {}, MessagePart{{}, 1, 0, 9, {1, 2}}}}) {
    const Bytes encoded = outbox.hub_time ? encode_outbox_answer(outbox, "pump") : Bytes();
    const Bytes reply = seal_reply(gateway, MessageKind::receipt, encode_receipt({}), encoded, answer);
    const GatewayReply opened = open_reply(device.channel(key), reply, {}, 0);
    EXPECT_EQ(opened.refill, answer);
    EXPECT_EQ(encode_outbox_answer(opened.outbox.value_or(OutboxAnswer()), "pump"),
              encode_outbox_answer(outbox, "pump"));
    EXPECT_FALSE(open_reply(device.channel(key), reply, {1}, 0).refill);
  }
}

TEST(RefillWire, CopyInParts_IsAnotherTransferThanItsOriginal) {
  DueRecord record = TestDevice{"pump"}.records({"photo"}).front();
  const TransferId original = transfer_id({}, SplitRecord({"pump", "pump"}, record).offer());
  record.refill = 5;
  EXPECT_NE(transfer_id({}, SplitRecord({"pump", "pump"}, record).offer()), original);
}

}  // namespace
}  // namespace holdfast
