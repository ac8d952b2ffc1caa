// Messages from a real gateway to real devices, over both transports and in both modes.
#include <sys/stat.h>
#include <unistd.h>

#include <map>
#include <random>

#include "tests/integration/gateway/receiving_device.h"
#include "tests/integration/sync_device.h"
#include "tests/support/paths.h"
#include "tests/support/pattern.h"

namespace holdfast {
namespace {

// Over NATS the gateway has no spool, and over HTTP it has one, unless a case says otherwise.
class RealDownlink : public testing::TestWithParam<Transport> {
 protected:
  void start(bool swaps_mode = false) {
    if ((GetParam() == Transport::http) != swaps_mode) return hub.start(hub.warehouse.table());
    hub.configure_stateless(hub.warehouse.table());
    hub.gateway.start();
  }
  void configure() const { hub.configure_stateless(hub.warehouse.table()); }

  ProgramAnswer send(const std::string& site, const std::string& subject, const std::string& payload,
                     std::vector<std::string> options = {}) const {
    replace_file(hub.office.directory / "payload", payload);
    options.insert(options.begin(), {"outbox", "send", site, subject, hub.office.directory / "payload"});
    return hub.command(options);
  }
  Json listed() const { return parse_json(hub.command({"outbox", "list", "--json"}).out).value_or(Json())["messages"]; }
  std::string states() const {
    std::string text;
    const Json messages = listed();
    for (const Json& message : messages.list()) text += (text.empty() ? "" : " ") + message["state"].text();
    return text;
  }
  std::string outcomes() const {
    std::string text;
    const Json messages = listed();
    for (const Json& message : messages.list())
      text += fmt::format("{}{}/{}", text.empty() ? "" : " ", message["outcome"].text(), message["reason"].text());
    return text;
  }
  Json fleet_row(const std::string& site) const {
    const Json fleet = parse_json(hub.command({"fleet", "--json"}).out).value_or(Json());
    for (const Json& row : fleet["devices"].list()) {
      if (row["site"].text() == site) return row;
    }
    return {};
  }

  CustodyScene hub{GetParam()};
  ReceivingDevice truck{hub, hub.truck};
};

TEST_P(RealDownlink, KilledGateway_DeliversInOrderToTwoSleepingDevices) {
  const ReceivingDevice other(hub, hub.other);
  configure();
  ASSERT_TRUE(exits_saying(send("truck-*", "cmd.rate", "1", {"--id", "first", "-H", "Content-Type: text/plain"}), 0,
                           "2 sites"));
  start(true);
  ASSERT_EQ(send("truck-1", "cmd.rate", "2").code, 0);
  hub.gateway.program.kill();
  ASSERT_EQ(send("*", "cmd.rate", "3").code, 0);
  hub.gateway.start();
  EXPECT_EQ(fleet_row("truck-1")["outbox_waiting"].count(), 3U);
  EXPECT_TRUE(eventually([&] { return has(hub.gateway.get("/").body, "3 messages waiting in the outbox"); }));

  EXPECT_TRUE(exits_saying(truck.sync(), 0, "3 records to plc"));
  EXPECT_EQ(states(), "received queued received received queued");
  EXPECT_TRUE(exits_saying(other.sync(), 0, "2 records to plc"));
  EXPECT_EQ(outcomes(), "delivered/ delivered/ delivered/ delivered/ delivered/");
  EXPECT_EQ(truck.received(), "1 2 3");
  EXPECT_EQ(other.received(), "1 3");
  const StubRequest first = truck.application.stored().at(0);
  EXPECT_EQ(first.header("idempotency-key"), listed().list().at(0)["key"].text());
  EXPECT_TRUE(first.header("idempotency-key").starts_with("hub:first:"));
  EXPECT_EQ(first.header("content-type"), "text/plain");
  EXPECT_TRUE(eventually([&] { return fleet_row("truck-1")["takes_messages"].flag(); }));
  EXPECT_EQ(fleet_row("truck-1")["outbox_waiting"].count(), 0U);
}

TEST_P(RealDownlink, RunningDevice_PollsAcrossAReload_AndKeepsTheRoutesApart) {
  start();
  truck.configure("", "poll = '1s'");
  truck.box.start();
  ASSERT_EQ(send("truck-1", "engine.rpm", "9000").code, 0);
  ASSERT_EQ(send("truck-1", "cmd.valve", "open").code, 0);
  truck.post("/cmd/valve");
  EXPECT_TRUE(eventually([&] { return states() == "refused received"; })) << states();
  EXPECT_TRUE(hub.warehouse.gets(1) && truck.application.gets(1));
  EXPECT_EQ(hub.warehouse.stored().at(0).body, "21.5");
  EXPECT_EQ(truck.box.status()["accounting"]["quarantined"].count(), 0U);
  EXPECT_TRUE(hub.raises("code", "outbox_undelivered"));
  EXPECT_TRUE(exits_saying(hub.command({"alert", "clear"}), 0, "1 message"));
  EXPECT_TRUE(eventually([&] { return hub.alert("code", "outbox_undelivered").is_null(); }));

  truck.configure("", "poll = '1s'\nbatch = 1");
  ASSERT_EQ(truck.box.command({"reload"}).code, 0);
  ASSERT_EQ(send("truck-1", "cmd.valve", "close").code, 0);
  EXPECT_TRUE(truck.application.gets(2));
  EXPECT_EQ(truck.received(), "open close");
}

TEST_P(RealDownlink, Sync_SucceedsOnlyAfterTheGatewayHasAnswered) {
  start();
  EXPECT_TRUE(exits_saying(truck.sync(), 0, "nothing to deliver"));
  truck.box.start();
  for (const char* payload : {"1", "2"}) {
    ASSERT_EQ(send("truck-1", "cmd.rate", payload).code, 0);
    EXPECT_EQ(truck.sync().code, 0);
    EXPECT_TRUE(truck.received().ends_with(payload));
    EXPECT_TRUE(states().ends_with("received"));
  }
  ASSERT_EQ(hub.stop(), 0);
  EXPECT_TRUE(exits_saying(truck.sync("2s"), 75, "source hub"));
  ASSERT_EQ(truck.box.terminate(), 0);
  EXPECT_TRUE(exits_saying(truck.sync("2s"), 75, "source hub"));
}

// S1, S2 and S4 of appliance/intake/sources/RULES.md.
TEST_P(RealDownlink, SourceRules_HoldForABacklogThatExceedsTheSpool_AndAcrossARename) {
  start();
  const auto edit = [&](const std::string& from, const std::string& to) {
    const std::string file = truck.box.config_file();
    replace_file(file, replace_matches(file_text(file), from, to));
  };
  edit("journal_bytes", "max_records = 3\njournal_bytes");
  for (int number = 1; number <= 8; ++number) ASSERT_EQ(send("truck-1", "cmd.rate", std::to_string(number)).code, 0);
  EXPECT_TRUE(exits_saying(truck.sync(), 0, "8 records to plc"));

  ASSERT_EQ(send("truck-1", "cmd.rate", "9").code, 0);
  EXPECT_EQ(truck.box.command({"status"}).code, 75);
  EXPECT_TRUE(states().ends_with("received queued"));
  edit("'hub'", "'owner'");
  EXPECT_TRUE(exits_saying(truck.sync(), 0, "1 record to plc"));
  EXPECT_EQ(truck.received(), "1 2 3 4 5 6 7 8 9");
  EXPECT_TRUE(states().ends_with("received received"));
}

TEST_P(RealDownlink, HeldUploads_DoNotDelayMessages) {
  hub.warehouse.answer(503);
  hub.configure_stateless(hub.warehouse.table());
  hub.gateway.start();
  truck.configure("", "poll = '1s'");
  truck.box.start();
  truck.post("/reading");
  ASSERT_TRUE(eventually([&] { return hub.warehouse.stub().requests() >= 2; }));
  ASSERT_EQ(send("truck-1", "cmd.valve", "open").code, 0);
  EXPECT_TRUE(eventually([&] { return states() == "received"; }));
  EXPECT_TRUE(truck.application.gets(1));
}

TEST_P(RealDownlink, Budget_KeepsALargeMessageAtTheHub) {
  start();
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): only noise
  std::string large(200'000, '\0');
  for (char& byte : large) byte = static_cast<char>(random());
  ASSERT_EQ(send("truck-1", "cmd.file", large).code, 0);
  ASSERT_EQ(send("truck-1", "cmd.rate", "1").code, 0);
  truck.configure("100kB/day");
  truck.box.start();
  EXPECT_TRUE(exits_saying(truck.sync(), 75, "does not fit"));
  EXPECT_TRUE(truck.raises("downlink_waits_for_budget"));
  EXPECT_EQ(states(), "queued queued");
  EXPECT_LT(truck.link.bytes(), 5000U);

  ASSERT_EQ(truck.box.command({"uplink", "open", "modem", "--bytes", "1MB"}).code, 0);
  EXPECT_TRUE(truck.application.gets(2));
  EXPECT_TRUE(truck.received() == large + " 1");
}

TEST_P(RealDownlink, EmptyOutbox_AddsNoRequestToADelivery) {
  hub.configure_stateless(hub.warehouse.table());
  hub.gateway.start();
  const auto requests_of = [&](const std::optional<std::string>& source, bool with_service) {
    truck.configure("10MB/day", source);
    truck.box.start();
    truck.post("/reading");
    if (!with_service) truck.box.terminate();
    const double before = hub.gateway.metric("bundles_total");
    EXPECT_EQ(truck.sync().code, 0);
    if (with_service) truck.box.terminate();
    return hub.gateway.metric("bundles_total") - before;
  };
  for (const bool with_service : {false, true}) {
    const double usual = requests_of(std::nullopt, with_service);
    EXPECT_EQ(usual, 1);
    EXPECT_EQ(requests_of("", with_service), usual) << with_service;
  }
}

HOLDFAST_OVER_BOTH_TRANSPORTS(RealDownlink);

class OutboxCommands : public RealDownlink {};

TEST_P(OutboxCommands, BadInput_QueuesNothing) {
  configure();
  EXPECT_TRUE(exits_saying(hub.command({"outbox", "list"}), 0, "No messages"));
  EXPECT_TRUE(exits_saying(send("truck-3", "cmd.rate", "1"), 1, "no enrolled site"));
  EXPECT_TRUE(exits_saying(send("*-3", "cmd.rate", "1"), 1, "no enrolled site"));
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.>", "1"), 1, "subject"));
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.rate", std::string(300'000, 'x')), 1, "256 KiB"));
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.rate", "1", {"--expire-after", "366d"}), 1, "365d"));
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.rate", "1", {"-H", "Holdfast-Priority: flash"}), 1, "reserved"));
  EXPECT_EQ(states(), "");

  const std::vector<std::string> options{"--id", "a", "-H", "Holdfast-Path: rate.txt"};
  EXPECT_EQ(send("t*k*1", "cmd.rate", "1", options).code, 0);
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.rate", "1", options), 0, "not queued again"));
  EXPECT_TRUE(exits_saying(send("truck-*", "cmd.rate", "2", options), 1, "other content"));
  EXPECT_EQ(states(), "queued");
  EXPECT_EQ(hub.command({"outbox", "cancel", "truck-1", "a"}).code, 0);
  EXPECT_TRUE(exits_saying(hub.command({"outbox", "cancel", "truck-1", "a"}), 1, "cancelled"));
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.rate", "1", options), 1, "another id"));
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.rate", "1", {"--wait", "soon"}), 1, "--wait"));
  EXPECT_EQ(states(), "cancelled");
  EXPECT_TRUE(exits_saying(hub.command({"outbox", "cancel", "truck-2", "a"}), 1, "not found"));
}

TEST_P(OutboxCommands, DamagedFile_RaisesAnAlert_AndBlocksNothing) {
  start();
  ASSERT_EQ(send("truck-1", "cmd.rate", "1").code, 0);
  replace_file(hub.office.directory / "gateway-state/outbox/site-truck-1", "garbage");
  EXPECT_TRUE(hub.raises("code", "outbox_damaged"));
  ASSERT_EQ(send("truck-1", "cmd.rate", "2").code, 0);
  EXPECT_EQ(truck.sync().code, 0);
  EXPECT_EQ(truck.received(), "2");
  EXPECT_TRUE(exits_saying(hub.command({"outbox", "list"}), 0, "damaged"));
  EXPECT_TRUE(exits_saying(hub.command({"alert", "clear", "--code", "outbox_damaged"}), 0, "damaged"));
  EXPECT_TRUE(eventually([&] { return hub.alert("code", "outbox_damaged").is_null(); }));
}

TEST_P(OutboxCommands, UnderSudo_WriteFilesOfTheGatewaysUser) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs root";
  constexpr uid_t kNobody = 65534;
  configure();
  const std::string state = hub.office.directory / "gateway-state";
  std::filesystem::create_directory(state);
  ASSERT_EQ(::chmod(hub.office.directory.path().c_str(), 0755), 0);
  ASSERT_EQ(::chown(state.c_str(), kNobody, kNobody), 0);
  ASSERT_TRUE(exits_saying(send("truck-1", "cmd.rate", "1"), 0, "Queued"));
  for (const auto& entry : std::filesystem::recursive_directory_iterator(state)) {
    struct stat facts{};
    ASSERT_EQ(::stat(entry.path().c_str(), &facts), 0);
    EXPECT_EQ(facts.st_uid, kNobody) << entry.path();
    EXPECT_EQ(facts.st_mode & 077, 0U) << entry.path();
  }
}

TEST_P(OutboxCommands, UnderSudo_FollowNoLinkOfTheGatewaysUser) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs root";
  constexpr uid_t kNobody = 65534;
  start();
  ASSERT_EQ(send("truck-1", "cmd.rate", "1", {"--id", "a"}).code, 0);
  ASSERT_EQ(hub.stop(), 0);
  const std::string state = hub.office.directory / "gateway-state", of_root = hub.office.directory / "of-root";
  std::filesystem::rename(state, of_root);
  std::filesystem::create_directory(state);
  ASSERT_EQ(::chmod(hub.office.directory.path().c_str(), 0755), 0);
  ASSERT_EQ(::chown(state.c_str(), kNobody, kNobody), 0);
  for (const char* name : {"/outbox", "/custody"}) {
    std::filesystem::create_directory_symlink(of_root + name, state + name);
    ASSERT_EQ(::lchown((state + name).c_str(), kNobody, kNobody), 0);
  }
  const auto files_of_root = [&] {
    std::map<std::string, std::filesystem::file_time_type> files;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(of_root))
      files[entry.path()] = entry.last_write_time();
    return files;
  };
  const auto before = files_of_root();
  EXPECT_NE(send("truck-1", "cmd.rate", "2", {"--replace"}).code, 0);
  for (const std::vector<std::string>& words : std::vector<std::vector<std::string>>{
           {"outbox", "cancel", "truck-1", "a"}, {"outbox", "list"}, {"alert", "clear"}, {"audit"}})
    EXPECT_NE(hub.command(words).code, 0) << words[0];
  (void)hub.command({"sync"});
  EXPECT_TRUE(exits_saying(hub.command({"gateway", "remove", "truck-1"}), 0, "may still wait"));
  EXPECT_TRUE(files_of_root() == before);
}

TEST_P(OutboxCommands, SiteThatIsNotEnrolled_KeepsNoMessageUnnoticed) {
  start();
  ASSERT_EQ(send("truck-*", "cmd.wipe", "1", {"--id", "wipe"}).code, 0);
  EXPECT_TRUE(exits_saying(hub.command({"gateway", "remove", "truck-1"}), 0, "Cancelled message wipe"));
  EXPECT_EQ(states(), "cancelled queued");
  hub.office.enroll(hub.truck.line());
  EXPECT_TRUE(eventually([&] { return has(json_text(hub.alert("code", "outbox_undelivered")), "truck-2: 1"); }));
}

// With the script that the guide gives to a web application.
TEST_P(OutboxCommands, Wait_ExitsByTheOutcome) {
  const std::string guide = file_text(source_dir() + "/docs/guides/fleet/messages.md");
  const std::size_t begin = guide.find("#!/bin/sh");
  ASSERT_NE(begin, std::string::npos);
  const std::string script = hub.office.directory / "send-command";
  replace_file(script, replace_matches(guide.substr(begin, guide.find("```", begin) - begin), "/usr/bin/holdfast",
                                       holdfast_binary()));
  const auto run = [&](const char* subject, const char* id) {
    return run_program({"sh", "-c",
                        fmt::format("printf {0} | HOLDFAST_CONFIG='{1}' sh '{2}' truck-1 {3} {0}", id,
                                    hub.gateway.config_file(), script, subject)});
  };
  start();
  truck.configure("", "poll = '1s'");
  const std::string file = truck.box.config_file();
  replace_file(file, replace_matches(file_text(file), "journal_bytes", "requeue_every = '1s'\njournal_bytes"));
  // An optional target that is down delays no outcome.
  replace_file(
      file,
      replace_matches(file_text(file), "'plc'\\]", "'plc', 'log']") +
          fmt::format("\n[[target]]\nname = 'log'\ntype = 'http'\nurl = 'http://127.0.0.1:{}'\nrequired = false\n",
                      free_port()));
  truck.application.answer(503);
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.open", "open", {"--wait", "100ms"}), 75, "not yet known"));
  truck.box.start();
  EXPECT_TRUE(eventually([&] { return outcomes() == "waiting/server_error"; })) << outcomes();
  EXPECT_EQ(fleet_row("truck-1")["messages_on_device"].count(), 1U);
  EXPECT_NE(hub.command({"fleet"}).out.find("1 waiting on the device"), std::string::npos);
  truck.application.answer(422, "cmd.speed");
  EXPECT_TRUE(exits_saying(run("speed", "90"), 1, "failed (rejected, HTTP 422)"));
  truck.application.answer(500, "cmd.bad");
  ASSERT_EQ(send("truck-1", "cmd.bad", "bad").code, 0);
  for (int repeat = 0; repeat < 2; ++repeat) EXPECT_TRUE(exits_saying(run("stop", "stop"), 0, "delivered"));
  EXPECT_EQ(outcomes(), "delivered/ failed/rejected failed/server_error delivered/");
  EXPECT_TRUE(hub.raises("code", "outbox_undelivered"));
  EXPECT_EQ(run("stop", "again").code, 0);
  EXPECT_TRUE(exits_saying(send("truck-1", "cmd.stop", "stop", {"--id", "stop", "--replace"}), 1, "a newer one"));
  EXPECT_EQ(truck.received(), "open stop again");
  EXPECT_EQ(fleet_row("truck-1")["quarantined"].count(), 0U);
}

TEST_P(OutboxCommands, MessageThatWaitsOnARemovedDevice_BecomesUnconfirmed) {
  start();
  truck.configure("", "poll = '1s'");
  truck.application.answer(503);
  ASSERT_EQ(send("truck-1", "cmd.open", "open").code, 0);
  truck.box.start();
  ASSERT_TRUE(eventually([&] { return outcomes() == "waiting/server_error"; })) << outcomes();
  truck.box.kill9();
  EXPECT_TRUE(exits_saying(hub.command({"gateway", "remove", "truck-1"}), 0, "may still run it"));
  EXPECT_EQ(states(), "unconfirmed");
}

INSTANTIATE_TEST_SUITE_P(Over, OutboxCommands, testing::Values(Transport::http), testing::PrintToStringParamName());

}  // namespace
}  // namespace holdfast
