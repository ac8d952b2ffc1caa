// Continues the messages that a released hub had for a device (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>

#include "crypto/secret.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/bundle/reply.h"
#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using StatesById = std::map<std::string, std::string>;

constexpr std::chrono::hours kAfterTheShortDeadlines(2);

class ReleasedMessages : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("messages"));
    box.configure({.tables = fmt::format("{}url = 'http://127.0.0.1:{}'\n{}"
                                         "[[source]]\nname = 'hub'\ntype = 'gateway'\ntarget = 'office'\n"
                                         "[[route]]\nsources = ['hub']\nsubjects = ['cmd.>']\ntargets = ['app']\n",
                                         office_target(), port, api.target("app")),
                   .spool = kFixtureJournal,
                   .site = "truck"});
    configure_gateway(fmt::format("listen = '127.0.0.1:{}'\n{}", port, hub.target("api")));
  }

  void start_gateway() {
    const std::string log = path("gateway.log");
    gateway.start({holdfast_binary(), "gateway", "--config", path("gateway.toml")}, {log, log}, staged_environment());
    ASSERT_TRUE(eventually([&] { return web_request(port, "/").status != 0; })) << file_text(log);
  }
  StatesById states() const {
    StatesById found;
    const Json listed = staged_gateway({"outbox", "list"});
    for (const Json& message : listed["messages"].list()) found[message["id"].text()] = message["state"].text();
    return found;
  }
  // As the release listed it.
  std::string key_of(const std::string& id) const {
    const Json listed = written("outbox.json");
    for (const Json& message : listed["messages"].list()) {
      if (message["id"].text() == id) return message["key"].text();
    }
    return "";
  }

  const int port = free_port();
  Program gateway;
};

TEST_P(ReleasedMessages, Outbox_ListsWhatTheReleaseListed) {
  set_clock(std::chrono::minutes(10));
  const Json before = written("outbox.json")["messages"], now = staged_gateway({"outbox", "list"})["messages"];
  ASSERT_EQ(before.list().size(), 7U);
  ASSERT_EQ(now.list().size(), 7U);
  for (std::size_t index = 0; index < now.list().size(); ++index) {
    for (const auto& [name, value] : before.list()[index].fields())
      EXPECT_EQ(json_text(now.list()[index][name]), json_text(value)) << name;
  }
  const Json truck = staged_gateway({"fleet"})["devices"].list().at(0);
  EXPECT_TRUE(truck["takes_messages"].flag());
  EXPECT_EQ(truck["outbox_waiting"].count(), 3U);
}

// Two more messages were not delivered, but their alert was cleared.
TEST_P(ReleasedMessages, Alert_CountsOnlyTheNewFailures) {
  set_clock(kAfterTheShortDeadlines);
  ASSERT_NO_FATAL_FAILURE(start_gateway());
  std::string alert;
  ASSERT_TRUE(eventually([&] {
    alert = alert_text(run_staged({"status"}, "gateway.toml"), "outbox_undelivered");
    return !alert.empty();
  }));
  EXPECT_NE(alert.find("truck: 2"), std::string::npos) << alert;
}

// No gateway runs, so only the source's state has the hub's time.
TEST_P(ReleasedMessages, Device_EnforcesDeadlinesByTheSavedTime) {
  set_clock(kAfterTheShortDeadlines);
  EXPECT_EQ(run_staged({"sync", "--spool-only", "--target", "app"}).code, 75);
  EXPECT_EQ(api.take(), (PayloadsByKey{{key_of("received"), "received"}}));
  EXPECT_EQ(staged({"audit"})["expired"].count(), 1U);
}

// The hub no longer offers the unconfirmed messages, so only the saved receipt can change their states.
TEST_P(ReleasedMessages, NextCall_BringsTheSavedReceipt_AndFetchesTheQueuedMessage) {
  set_clock(kAfterTheShortDeadlines);
  StatesById expected{{"cancelled", "cancelled"}, {"expired", "expired"},   {"received", "received"},
                      {"refused", "refused"},     {"brief", "unconfirmed"}, {"unrouted", "unconfirmed"},
                      {"queued", "queued"}};
  EXPECT_EQ(states(), expected);
  ASSERT_NO_FATAL_FAILURE(start_gateway());
  ASSERT_NO_FATAL_FAILURE(start_staged());
  ASSERT_TRUE(delivered(box, 2)) << json_text(box.status());
  EXPECT_EQ(api.take(), (PayloadsByKey{{key_of("received"), "received"}, {key_of("queued"), "queued"}}));
  EXPECT_EQ(api.header_of(key_of("queued"), "holdfast-header-unit"), "bar");
  expected["brief"] = expected["queued"] = "received";
  expected["unrouted"] = "refused";
  EXPECT_TRUE(eventually([&] { return states() == expected; })) << testing::PrintToString(states());
}

TEST_P(ReleasedMessages, Reply_HasTheMessagesAndTheHubsTime) {
  ASSERT_TRUE(init_crypto());
  const auto device = read_key_pair_file(path("device.key"));
  const auto office = read_public_key_file(path("office.key.pub"));
  ASSERT_TRUE(device.ok() && office.ok());
  const std::string request = file_text(path("request")), reply = file_text(path("reply"));
  const OutboxAnswer outbox =
      open_reply(Channel(ChannelSide::device, *device, *office), as_bytes(reply), short_digest(as_bytes(request)), 0)
          .outbox.value_or(OutboxAnswer());
  const std::chrono::sys_days day = std::chrono::year(2026) / 3 / 1;
  const Nanoseconds time_of_day = outbox.hub_time.value_or(Nanoseconds(0)) - day.time_since_epoch();
  EXPECT_EQ(std::chrono::floor<std::chrono::minutes>(time_of_day).count(), 12 * 60 + 1);
  EXPECT_EQ(outbox.next_bytes, 0U);
  ASSERT_EQ(outbox.messages.size(), 2U);
  EXPECT_EQ(outbox.messages[0].key, key_of("brief"));
  EXPECT_EQ(outbox.messages[0].envelope.subject, "cmd.valve");
  EXPECT_EQ(as_text(outbox.messages[0].envelope.payload), "brief");
  EXPECT_EQ(outbox.messages[1].key, key_of("unrouted"));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedMessages, testing::Values(kRelease050));

using ReleasedLateOutbox = ReleasedMessages;

// The clock is before the deadlines, so the states can only come from the file.
TEST_P(ReleasedLateOutbox, UnconfirmedMessages_KeepTheirState) {
  replace("gateway-state", "gateway-late");
  set_clock(std::chrono::minutes(10));
  const StatesById found = states();
  ASSERT_EQ(found.size(), 7U);
  EXPECT_EQ(found.at("brief"), "unconfirmed");
  EXPECT_EQ(found.at("unrouted"), "unconfirmed");
  EXPECT_EQ(found.at("queued"), "queued");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedLateOutbox, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast
