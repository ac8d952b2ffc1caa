// The hub's outbox on a simulated disk.
#include <array>

#include "tests/appliance/gateway/outbox/downlink_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

struct HubOutbox {
  Result<std::vector<QueuedMessage>> send(NewMessage message, const std::vector<std::string>& sites = {"pump"}) {
    return outbox.send(sites, std::move(message));
  }
  OutboxAnswer fetch(std::size_t bytes = 100'000, const MessageReceipt& receipt = {}) {
    const auto answer = outbox.exchange("pump", {bytes, receipt});
    return answer ? *answer : OutboxAnswer();
  }
  std::string states(const std::string& site = "pump") const { return listed_states(outbox, site); }

  const bool crypto_ready = init_crypto();
  SimulatedFileSystem disk;
  SimulatedClock clock;
  Outbox outbox{disk, clock, 0s};
};

MessageReceipt receipt_of(const OutboxAnswer& answer) {
  MessageReceipt receipt;
  for (const DueRecord& message : answer.messages) receipt.received.push_back(message_digest(message.key));
  return receipt;
}

TEST(Outbox, RepeatedId_AddsNothing_AndOtherContentIsRefusedForAllSites) {
  HubOutbox hub;
  const auto first = hub.send(hub_message("a")), again = hub.send(hub_message("a"));
  ASSERT_TRUE(first.ok() && again.ok());
  EXPECT_EQ(again->front().entry.key(), first->front().entry.key());
  EXPECT_FALSE(again->front().is_new);
  const auto files = hub.disk.files();
  EXPECT_EQ(hub.send(hub_message("a", "cmd.other"), {"buoy", "pump"}).error().kind, ErrorKind::invalid);
  EXPECT_EQ(hub.disk.files(), files);
  EXPECT_EQ(hub.states(), "a:queued");

  hub.clock.advance(1h + kOutcomesListedFor - 1s);
  EXPECT_EQ(hub.states(), "a:expired");
  hub.clock.advance(1s);
  const auto reused = hub.send(hub_message("a"));
  ASSERT_TRUE(reused.ok());
  EXPECT_NE(reused->front().entry.key(), first->front().entry.key());
}

TEST(Outbox, ReplaceAndCancel_WithdrawWhateverWaits) {
  HubOutbox hub;
  ASSERT_TRUE(hub.send(hub_message("sent")).ok());
  ASSERT_TRUE(hub.send(hub_message("file", "cmd.file")).ok());
  const OutboxAnswer lost = hub.fetch();
  ASSERT_EQ(lost.messages.size(), 2U);
  NewMessage newest = hub_message("new");
  newest.replaces = true;
  ASSERT_TRUE(hub.send(hub_message("old")).ok() && hub.send(hub_message("other", "cmd.rate")).ok() &&
              hub.send(newest).ok());
  EXPECT_EQ(hub.states(), "sent:unconfirmed file:sent old:cancelled other:queued new:queued");
  const std::vector<std::string> sites{"pump"};
  EXPECT_FALSE(hub.outbox.cancel(sites, "sent")->front().is_new);
  EXPECT_TRUE(hub.outbox.cancel(sites, "other")->front().is_new);
  EXPECT_TRUE(hub.outbox.cancel(sites, "file")->front().is_new);
  EXPECT_EQ(hub.fetch(0).next_bytes, hub.outbox.read("pump")->entries.back().bytes);
  EXPECT_TRUE(std::ranges::none_of(hub.outbox.read("pump")->entries, &OutboxEntry::raises_alert));
  hub.clock.advance(1h);
  EXPECT_EQ(hub.states(), "sent:unconfirmed file:unconfirmed old:cancelled other:cancelled new:expired");
  EXPECT_TRUE(hub.fetch(1000, receipt_of(lost)).messages.empty());
  EXPECT_EQ(hub.states(), "sent:received file:received old:cancelled other:cancelled new:expired");
  EXPECT_EQ(hub.outbox.read("pump")->entries[0].result, MessageResult()) << "that device reports no outcomes";
  ASSERT_TRUE(hub.outbox.tidy().ok());
  EXPECT_EQ(hub.disk.files("message-"), std::vector<std::string>());
}

TEST(Outbox, MessageThatDoesNotFit_BlocksLaterOnes) {
  HubOutbox hub;
  NewMessage large = hub_message("large");
  large.payload.resize(kLargestHubPayload);
  ASSERT_TRUE(hub.send(large).ok() && hub.send(hub_message("small")).ok());
  const OutboxAnswer first = hub.fetch();
  EXPECT_TRUE(first.messages.empty());
  const OutboxAnswer second = hub.fetch(first.next_bytes.value_or(0));
  ASSERT_EQ(second.messages.size(), 1U);
  EXPECT_EQ(second.messages[0].envelope.payload, large.payload);
  EXPECT_EQ(hub.states(), "large:sent small:queued");
}

TEST(Outbox, BadMessages_AreRefused) {
  HubOutbox hub;
  std::vector<NewMessage> bad(9, hub_message("a"));
  bad[0].subject = "cmd.*";
  bad[1].id = "a b";
  bad[2].id = std::string(65, 'x');
  bad[3].expire_after = 999ms;
  bad[4].expire_after = kLongestMessageLife + 1s;
  bad[5].payload.resize(kLargestHubPayload + 1);
  bad[6].headers = {{"holdfast-EXPIRES", "2030-01-01T00:00:00Z"}};
  bad[7].headers = {{"Note", std::string(kLargestHubHeaders, 'x')}};
  bad[8].subject = std::string(1025, 'x');
  for (const NewMessage& message : bad) EXPECT_EQ(hub.send(message).error().kind, ErrorKind::invalid);
  hub.clock.set_wall(100s);
  EXPECT_EQ(hub.send(hub_message("a")).error().kind, ErrorKind::invalid);
  EXPECT_EQ(hub.disk.files(), std::vector<std::string>());
}

TEST(Outbox, FullSite_TakesOnlyAReplacement_AndHandsOut64AtATime) {
  HubOutbox hub;
  ASSERT_TRUE(hub.send(hub_message("0")).ok());
  SiteMessages messages = *hub.outbox.read("pump");
  while (messages.entries.size() < kMostWaitingMessages)
    messages.entries.emplace_back(messages.entries.back()).id = std::to_string(messages.entries.size());
  hub.disk.plant(site_file_name("pump"), as_bytes(encode_site_messages(messages)));
  NewMessage next = hub_message("next");
  EXPECT_FALSE(hub.send(next).ok());
  EXPECT_EQ(hub.fetch().messages.size(), kMostMessagesInReply);
  next.replaces = true;
  EXPECT_EQ(hub.send(next)->front().replaced, kMostWaitingMessages);
}

TEST(Outbox, DamagedFiles_AreCounted_AndBlockNothing) {
  HubOutbox hub;
  for (const char* id : {"a", "b", "c"}) ASSERT_TRUE(hub.send(hub_message(id)).ok());
  hub.disk.flip(hub.disk.find("payload of a").at(0), 20);
  const Bytes list = hub.disk.bytes(site_file_name("pump"));
  hub.disk.flip(site_file_name("pump"), as_text(list).find("queued b"));
  EXPECT_EQ(hub.fetch().messages.size(), 1U);
  EXPECT_EQ(hub.states(), "a:expired c:sent");
  EXPECT_EQ(hub.outbox.read("pump")->damaged, 2U);
  ASSERT_TRUE(hub.outbox.clear(std::vector<std::string>{"pump"}, false, true).ok());
  EXPECT_EQ(hub.outbox.read("pump")->damaged, 0U);

  for (const std::size_t size : {0U, 30U}) {
    hub.disk.cut_to(site_file_name("pump"), size);
    EXPECT_GE(hub.outbox.read("pump")->damaged, 1U);
    ASSERT_TRUE(hub.send(hub_message("d")).ok());
    EXPECT_EQ(hub.fetch().messages.size(), 1U);
    EXPECT_GE(hub.outbox.read("pump")->damaged, 1U);
  }
}

TEST(Outbox, LockedByAnotherProcess_IsReadButNotChanged) {
  HubOutbox hub;
  ASSERT_TRUE(hub.send(hub_message("a")).ok());
  const auto held = hub.disk.lock(kOutboxLock);
  EXPECT_GT(hub.fetch(0).next_bytes, 0U);
  EXPECT_EQ(hub.outbox.exchange("pump", {1000}).error().kind, ErrorKind::unavailable);
  EXPECT_EQ(hub.states(), "a:queued");
}

constexpr std::array kOutboxLosses{Loss::drop_all, Loss::keep_names, Loss::keep_bytes, Loss::keep_names_and_sizes};

TEST(OutboxCrash, PowerCutAtEveryStep_KeepsWhatEachCallHasConfirmed) {
  std::vector<std::string> sites{"pump"};
  while (sites.size() < 19) sites.push_back(std::to_string(sites.size()));  // enough to be synced together
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    for (const Loss loss : kOutboxLosses) {
      SCOPED_TRACE(fmt::format("step {}, loss {}", step, static_cast<int>(loss)));
      HubOutbox hub;
      hub.disk.fail_at(step, {});
      const bool is_queued = hub.send(hub_message("a"), sites).ok();
      const OutboxAnswer answer = hub.fetch();
      const bool is_confirmed = !answer.messages.empty() && hub.fetch(0, receipt_of(answer)).next_bytes.has_value();
      (void)hub.outbox.tidy();
      struck = hub.disk.counts().struck > 0;
      hub.disk.clear_faults();
      hub.disk.lose_power(loss);

      const std::string state = hub.states();
      EXPECT_TRUE(!is_confirmed || state == "a:received") << state;
      EXPECT_TRUE(answer.messages.empty() || state == "a:sent" || state == "a:received") << state;
      for (const std::string& site : std::span(sites).subspan(1)) {
        EXPECT_EQ(hub.outbox.read(site)->damaged, 0U);
        if (!is_queued && hub.states(site).empty()) continue;
        const auto fetched = hub.outbox.exchange(site, {1000});
        ASSERT_TRUE(fetched.ok() && fetched->messages.size() == 1);
        EXPECT_EQ(as_text(fetched->messages[0].envelope.payload), "payload of a");
      }
    }
  }
}

TEST(OutboxCrash, KillAtEveryStep_ThenARepeat_SurvivesAPowerCut) {
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    HubOutbox hub;
    hub.disk.fail_at(step, {FaultKind::unavailable, true});
    (void)hub.send(hub_message("a"));
    struck = hub.disk.counts().struck > 0;
    hub.disk.clear_faults();
    hub.disk.restart_without_power_loss();
    ASSERT_TRUE(hub.send(hub_message("a")).ok());
    hub.disk.lose_power(Loss::drop_all);
    EXPECT_EQ(hub.fetch().messages.size(), 1U) << step;
  }
}

TEST(OutboxCrash, FullDiskAtEveryStep_QueuesNothing_AndKeepsEarlierMessages) {
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    HubOutbox hub;
    ASSERT_TRUE(hub.send(hub_message("a")).ok());
    hub.disk.fail_at(hub.disk.steps() + step, {FaultKind::full, true});
    const bool is_queued = hub.send(hub_message("b")).ok();
    struck = hub.disk.counts().struck > 0;
    EXPECT_EQ(hub.states(), is_queued ? "a:queued b:queued" : "a:queued") << step;
  }
}

}  // namespace
}  // namespace holdfast
