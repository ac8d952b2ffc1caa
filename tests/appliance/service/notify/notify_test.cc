// The rules of appliance/service/notify/RULES.md on a simulated clock and a simulated disk. Slack's and Discord's
// formats are only compared with their documented limits.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/service/notify/notify_message.h"
#include "appliance/service/notify/notify_settings.h"
#include "crypto/text.h"
#include "tests/support/seed.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using std::chrono::days;

constexpr Nanoseconds kNotifyTick = 5s, kSomeDate = days(20'000);

bool mentions(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

Alert failing_target(const char* cause, AlertCode code = "target_on_hold") {
  Alert alert{code, "db", fmt::format("target db fails ({})", cause), "repair it", severity_of(cause), true};
  alert.cause = cause;
  return alert;
}

Alert plain_alert(AlertCode code, const std::string& about = "") {
  return {code, about, std::string(code) + " happened", "repair it"};
}

enum class WallClock : std::uint8_t { synchronised, unset, late_ntp, battery };

// A machine with one target, whose alerts the test sets.
struct NotifyWorld {
  NotifyWorld() {
    config.url.text = config.heartbeat_url.text = "https://ntfy.example";
    target().target = status.spool.targets.emplace_back().name = "db";
    target().last_delivered = 0s;
  }

  ForwarderStatus& target() {
    return (status.targets.empty() ? status.targets.emplace_back() : status.targets[0]).status;
  }

  ClockReading clocks() const {
    const bool is_trusted = wall == WallClock::synchronised || (wall == WallClock::late_ntp && uptime > 0s);
    const bool is_set = is_trusted || wall == WallClock::battery;
    return {std::to_string(boots), uptime, {is_set ? kSomeDate + now + clock_error : uptime, is_trusted}};
  }

  void start() {
    file.emplace(disk, "notify.state", true);
    timer.emplace(clocks());
    const auto saved = file->load();
    policy.emplace(config, saved ? saved->state : NotifyState(), saved ? timer->resume(saved->at, config.after) : 0s);
  }

  void save() {
    ++saves;
    (void)file->save({policy->state(), timer->reading()});
    policy->note_saved();
  }

  void power_off_for(Nanoseconds time) {
    policy.reset();
    disk.lose_power(seed + static_cast<std::uint64_t>(++boots));
    now += time;
    uptime = 0s;
  }

  void reload() {
    save();
    policy.reset();
  }

  void step(Occasion occasion, bool may_beat = true) {
    if (!policy) start();
    now += kNotifyTick;
    uptime += kNotifyTick;
    policy->note(observe(alerts, status), timer->advance(clocks()), occasion);
    if (const auto notice = policy->due_message(occasion)) {
      ++attempts;
      if (failure.text.empty()) {
        messages.push_back(compose_message("pump-7", *notice).text);
        sent_at.push_back(now);
      }
      policy->message_ended(*notice, failure, false);
    }
    if (may_beat && policy->is_heartbeat_due(occasion)) {
      ++heartbeats;
      policy->heartbeat_ended({}, false);
    }
    if (policy->needs_saving() || occasion == Occasion::end_of_sync) save();
  }

  void run(Nanoseconds time, std::vector<Alert> present = {}) {
    alerts = std::move(present);
    status.running = true;
    for (const Nanoseconds end = now + time; now < end;) step(Occasion::running);
  }

  void sync_and_sleep(std::vector<Alert> present, Nanoseconds sleep = 6h) {
    alerts = std::move(present);
    status.running = false;
    step(Occasion::end_of_sync, alerts.empty());
    power_off_for(sleep);
  }

  const std::uint64_t seed = test_seed();
  NotifyConfig config;
  ApplianceStatus status;
  std::vector<Alert> alerts;
  WallClock wall = WallClock::synchronised;
  Nanoseconds now{0}, uptime{0}, clock_error{0};
  int boots = 0, attempts = 0, heartbeats = 0, saves = 0;
  SendFailure failure;
  SimulatedFileSystem disk;
  std::optional<NotifyStateFile> file;
  std::optional<ElapsedTime> timer;
  std::optional<NotifyPolicy> policy;
  std::vector<std::string> messages;
  std::vector<Nanoseconds> sent_at;
};

constexpr std::array kWallClocks{WallClock::synchronised, WallClock::unset, WallClock::late_ntp, WallClock::battery};
constexpr const char* kAllClear = "pump-7: all is well again.";

TEST(Notify, Fault_IsReportedAfterFiveMinutes_AndSoIsItsEnd) {
  NotifyWorld world;
  world.run(290s, {failing_target("credentials_refused")});
  EXPECT_TRUE(world.messages.empty());
  world.run(days(6), {failing_target("credentials_refused")});
  ASSERT_EQ(world.messages.size(), 1U);
  EXPECT_EQ(world.messages[0], "pump-7 needs attention: target db fails (credentials_refused).\nRepair it.");
  EXPECT_LE(world.sent_at[0], 310s);
  EXPECT_EQ(world.heartbeats, 0);
  world.run(290s);
  EXPECT_EQ(world.messages.size(), 1U);
  world.run(days(8));
  ASSERT_EQ(world.messages.size(), 2U);
  EXPECT_EQ(world.messages[1], kAllClear);
}

TEST(Notify, FurtherAlert_GivesAFurtherMessage_AndALastingOneIsRepeatedWeekly) {
  NotifyWorld world;
  world.run(1h, {plain_alert("quarantine")});
  world.run(days(15), {plain_alert("quarantine"), plain_alert("intake_paused")});
  ASSERT_EQ(world.messages.size(), 4U);
  EXPECT_TRUE(world.messages[1].starts_with("pump-7 needs attention: intake_paused"));
  EXPECT_TRUE(mentions(world.messages[1], "Quarantine"));
  EXPECT_TRUE(world.messages[2].starts_with("pump-7 still needs attention"));
  EXPECT_EQ(world.sent_at[2] - world.sent_at[1], days(7));
}

TEST(Notify, EndOfAnAlert_IsReportedWhileAnotherStands_AlsoAcrossAReload) {
  for (const bool reloads : {false, true}) {
    NotifyWorld world;
    const Alert standing = plain_alert("gateway_clock_untrusted");
    world.run(1h, {standing, plain_alert("quarantine")});
    world.failure = {"unreachable", true};
    world.run(10min, {standing});
    if (reloads) world.reload();
    world.failure = {};
    world.run(days(1), {standing});
    ASSERT_EQ(world.messages.size(), 2U);
    EXPECT_EQ(world.messages[1], fmt::format("pump-7: this is over: \"{}\".\n\npump-7 still needs attention: "
                                             "gateway_clock_untrusted happened.\nRepair it.",
                                             reloads ? "quarantine" : "quarantine happened"));
    world.run(1h);
    EXPECT_EQ(world.messages.back(), kAllClear);
  }
}

TEST(Notify, AlertThatFlapsBesideAnother_SpendsFewMessagesOnItsEnds_AndTheLastIsReported) {
  NotifyWorld world;
  const Alert standing = plain_alert("gateway_clock_untrusted");
  while (world.now < 23h) {
    world.run(20min, {standing, plain_alert("quarantine")});
    world.run(20min, {standing});
  }
  const auto is_end = [](const std::string& text) { return text.starts_with("pump-7: this is over"); };
  EXPECT_EQ(world.messages.size(), kMostMessagesADay);
  EXPECT_EQ(std::ranges::count_if(world.messages, is_end), 5);
  world.run(3h, {standing, plain_alert("quarantine")});
  world.run(days(2), {standing});
  EXPECT_TRUE(is_end(world.messages.back())) << world.messages.back();
}

TEST(Notify, SilentSubjects_EndOneByOne_UnlessTheyReturnTogether) {
  const auto silent = [](std::vector<std::uint32_t> ids) {
    Alert alert{"subjects_silent", "", fmt::format("{} silent, such as well-{}", ids.size(), ids.front()), ""};
    alert.subject_ids = std::move(ids);
    return std::vector{alert};
  };
  NotifyWorld world;
  world.run(1h, silent({7}));
  world.run(1h, silent({7, 8, 9, 30}));
  world.run(1h, silent({8, 9, 30}));
  world.run(3min, silent({9, 30}));
  world.run(1h, silent({30}));
  ASSERT_EQ(world.messages.size(), 4U);
  EXPECT_TRUE(world.messages[2].starts_with("pump-7: this is over: \"1 silent, such as well-7\"."))
      << world.messages[2];
  EXPECT_EQ(
      world.messages[3],
      "pump-7: this is over: the silence of 2 subjects.\n\npump-7 still needs attention: 1 silent, such as well-30.");
  EXPECT_FALSE(mentions(json_text(encode_notify_state({world.policy->state(), {}})), "well-"));
}

TEST(Notify, Outage_IsReportedAfterADay_AndAgainIfItBecomesAFault) {
  NotifyWorld world;
  world.run(23h, {failing_target("unreachable")});
  EXPECT_TRUE(world.messages.empty());
  EXPECT_GT(world.heartbeats, 270);
  world.run(2h, {failing_target("no_answer")});
  const int heartbeats = world.heartbeats;
  world.run(2h, {failing_target("unreachable")});
  EXPECT_EQ(world.messages.size(), 1U);
  EXPECT_EQ(world.heartbeats, heartbeats);
  world.run(1h, {failing_target("credentials_refused")});
  world.run(1h, {failing_target("unreachable")});
  world.run(1h, {failing_target("credentials_refused")});
  EXPECT_EQ(world.messages.size(), 2U);
}

TEST(Notify, RebootsReloadsAndClockSteps_RepeatNothing) {
  for (const WallClock wall : kWallClocks) {
    NotifyWorld world;
    world.wall = wall;
    world.run(10min, {failing_target("credentials_refused")});
    world.target().last_delivered.reset();
    world.target().reached = false;
    for (int round = 0; round < 6; ++round) {
      if (wall == WallClock::battery) world.clock_error = days(round % 2 == 0 ? 3000 : 0);
      world.power_off_for(1h);
      world.run(1h);  // it gathers records, and has not tried the target yet
      world.run(10min, {failing_target("credentials_refused", "target_not_reached")});
      world.reload();
      world.run(10min, {failing_target("credentials_refused", "lane_on_hold")});
    }
    EXPECT_EQ(world.messages.size(), 1U) << static_cast<int>(wall);
  }
}

TEST(Notify, FaultAcrossShortRuns_IsReportedOnce_WithAnyClock) {
  for (const WallClock wall : kWallClocks) {
    SCOPED_TRACE(static_cast<int>(wall));
    NotifyWorld world;
    world.wall = wall;
    for (int run = 0; run < 20; ++run) {
      world.sync_and_sleep({failing_target("credentials_refused")});
      EXPECT_EQ(world.messages.size(), run == 0 ? 0U : 1U);
    }
    for (int run = 0; run < 3; ++run) world.sync_and_sleep({});
    EXPECT_EQ(world.messages, (std::vector<std::string>{world.messages.at(0), kAllClear}));
    EXPECT_EQ(world.heartbeats, 3);

    // A service that loses its power after three minutes.
    for (int run = 0; run < 20; ++run) {
      world.run(3min, {plain_alert("intake_paused")});
      world.power_off_for(1h);
    }
    EXPECT_EQ(world.messages.size(), 3U);
  }
}

TEST(Notify, OutageAcrossSyncRuns_IsReportedAfterADay) {
  for (const WallClock wall : {WallClock::synchronised, WallClock::late_ntp, WallClock::battery}) {
    NotifyWorld world;
    world.wall = wall;
    for (int run = 0; run < 10; ++run) world.sync_and_sleep({failing_target("unreachable")});
    ASSERT_EQ(world.sent_at.size(), 1U);
    EXPECT_EQ(std::chrono::floor<std::chrono::hours>(world.sent_at[0]), 24h);
  }
}

TEST(Notify, SyncWithoutTheService_ProvesNothingAboutListenersOrTheFleet) {
  for (const Alert& alert : {plain_alert("source_on_hold", "devices"), plain_alert("devices_late")}) {
    NotifyWorld world;
    world.run(10min, {alert});
    world.power_off_for(1h);
    world.sync_and_sleep({plain_alert("target_held", "db")});  // as with --target
    world.sync_and_sleep({plain_alert("target_held", "db")});
    world.run(1h, {alert});
    EXPECT_EQ(world.messages.size(), 1U);
  }
}

TEST(Notify, MonthOfHarmlessEvents_GivesNoMessage) {
  for (const WallClock wall : kWallClocks) {
    NotifyWorld world;
    world.wall = wall;
    const Alert outage = failing_target("unreachable"), no_broker = plain_alert("source_not_connected", "broker");
    while (world.now < days(31)) {
      world.run(90s, {no_broker, outage});  // the broker and the modem start later
      world.run(2h);
      world.run(3h, {outage});
      world.run(4min, {plain_alert("config_changed")});
      world.reload();
      world.run(2min, {plain_alert("slow_disk")});
      world.run(2min, {outage});
      if (world.boots % 3 == 1) {  // parked outside its uplink's hours
        world.target().link.wait = LinkWait::closed;
        world.run(days(2), {outage});
        world.target().link.wait = LinkWait::none;
      }
      world.run(2min, {no_broker, outage});
      world.power_off_for(world.boots % 3 == 0 ? days(3) : Nanoseconds(10h));
    }
    EXPECT_EQ(world.messages, std::vector<std::string>()) << static_cast<int>(wall);
  }
}

TEST(Notify, LinkThatFlapsForDays_GivesAtMostTwentyADay_AndNeverEndsOnAFalseAllClear) {
  for (const Nanoseconds period : {Nanoseconds(1min), Nanoseconds(6min), Nanoseconds(40min)}) {
    NotifyWorld world;
    world.config.outage_after = 5min;
    while (world.now < days(3)) {
      world.run(period, {failing_target("unreachable")});
      if (period > 5min) {
        EXPECT_NE(world.messages.back(), kAllClear);
      }
      world.run(period);
      if (world.now % 7 == 0s) world.power_off_for(1s);
    }
    for (std::size_t index = 1; index < world.sent_at.size(); ++index) {
      EXPECT_GE(world.sent_at[index] - world.sent_at[index - 1], 5min);
      if (index >= kMostMessagesADay) {
        EXPECT_GT(world.sent_at[index] - world.sent_at[index - kMostMessagesADay], 24h);
      }
    }
    world.run(days(2));
    EXPECT_EQ(world.messages.empty(), period < 5min);
    EXPECT_TRUE(world.messages.empty() || world.messages.back() == kAllClear);
  }
}

std::vector<Alert> alerts_about_late_trucks(int first, int count) {
  FleetView view;
  for (int number = first; number < first + count; ++number) {
    FleetRow& row = view.rows.emplace_back();
    row.site = fmt::format("truck-{:03}", number);
    row.state = FleetState::late;
  }
  return assess_gateway({}, view).alerts;
}

TEST(Notify, TwoHundredDevicesThatFailTogether_GiveOneMessageWithTenNames) {
  NotifyWorld world;
  for (int late = 10; late <= 200; late += 10) world.run(2min, alerts_about_late_trucks(0, late));
  world.run(1h, alerts_about_late_trucks(0, 200));
  ASSERT_EQ(world.messages.size(), 1U);
  EXPECT_TRUE(mentions(world.messages[0], "truck-008, truck-009 and 190 more.")) << world.messages[0];

  world.power_off_for(1min);
  for (int back = 0; back < 200; back += 50) world.run(10min, alerts_about_late_trucks(back, 200 - back));
  EXPECT_EQ(world.messages.size(), 1U);
  world.run(10min, alerts_about_late_trucks(150, 51));
  ASSERT_EQ(world.messages.size(), 2U);
  EXPECT_TRUE(mentions(world.messages[1], "Devices: truck-200, truck-150")) << world.messages[1];
}

TEST(Notify, LargeFleetThatRecoversSlowly_GivesNoFurtherMessage) {
  NotifyWorld world;
  for (int back = 0; back <= 900; back += 300) world.run(6min, alerts_about_late_trucks(back, 1000 - back));
  EXPECT_EQ(world.messages.size(), 1U);
}

TEST(Notify, AfterAnOutageOfTheServer_OnlyWhatStillHoldsIsSent_AndAnyLoss) {
  NotifyWorld world;
  world.failure = {"unreachable", true};
  world.run(1h, {plain_alert("intake_paused")});
  EXPECT_FALSE(world.policy->state().message_failure.text.empty());
  world.run(1min);
  EXPECT_TRUE(world.policy->state().message_failure.text.empty());
  world.run(10min, {plain_alert("records_evicted")});
  world.power_off_for(1h);
  world.run(days(1), {plain_alert("quarantine")});
  EXPECT_LT(world.attempts, 80);
  world.failure = {};
  world.run(1h, {plain_alert("quarantine")});
  ASSERT_EQ(world.messages.size(), 1U);
  EXPECT_TRUE(mentions(world.messages[0], "quarantine") && mentions(world.messages[0], "records_evicted"));
  EXPECT_FALSE(mentions(world.messages[0], "intake_paused"));
}

TEST(Notify, Loss_IsReportedAtOnce_ButNotTheEndOfAReportedSilence) {
  NotifyWorld world;
  world.run(1h, {plain_alert("source_silent", "gauge")});
  world.run(10min, {plain_alert("source_was_silent", "gauge")});
  world.run(1h);
  EXPECT_EQ(world.messages, (std::vector<std::string>{world.messages.at(0), kAllClear}));
  world.run(kNotifyTick, {plain_alert("source_was_silent", "gauge")});
  EXPECT_EQ(world.messages.size(), 3U);
}

TEST(Notify, HeartbeatOnAnUplink_FollowsDeliveries_UnlessItHasAnInterval) {
  NotifyWorld world;
  world.run(1h);
  EXPECT_EQ(world.heartbeats, 12);
  EXPECT_EQ(world.saves, 1) << "an idle service only creates the file";
  world.config.uplinks = {"modem"};
  world.run(days(1));
  EXPECT_EQ(world.heartbeats, 12);
  world.policy->note_traffic();
  world.run(1h);
  EXPECT_EQ(world.heartbeats, 13);
  world.config.heartbeat_every = 24h;
  for (int hour = 0; hour < 48; ++hour) {
    world.run(30min);
    world.power_off_for(30min);
  }
  EXPECT_LE(world.heartbeats, 16);
  EXPECT_GE(world.heartbeats, 15);
}

TEST(Notify, FullDisk_RepeatsNothingAfterARestart_AndADamagedFileOnlyOnce) {
  NotifyWorld world;
  world.run(1min);
  world.disk.set_capacity(0, 0);
  for (int run = 0; run < 3; ++run) {
    world.run(1h, {plain_alert("intake_paused")});
    world.power_off_for(1min);
  }
  EXPECT_EQ(world.messages.size(), 1U);

  NotifyWorld damaged;
  damaged.disk.plant("notify.state", Bytes(5000, 'x'));
  for (int run = 0; run < 3; ++run) {
    damaged.run(1h, {plain_alert("intake_paused")});
    damaged.power_off_for(1min);
  }
  EXPECT_EQ(damaged.messages.size(), 1U);
}

TEST(NotifyMessage, QuotedText_MakesNoMentionLinkOrHeader_AndFitsEachService) {
  const std::string quoted =
      "<!channel> @everyone [a](https://x.example) WWW.x.example ```\r\nBcc: a@x.example\n.\n\xff";
  std::string long_text;
  for (int count = 0; count < 3000; ++count) long_text += "\xc3\xa4";
  Notice notice;
  notice.alerts.assign(40, Json::Fields{{"problem", quoted + long_text}, {"action", quoted}});
  const NotifyMessage message = compose_message("pump-7", notice);
  EXPECT_TRUE(is_utf8(message.text) && message.text.ends_with(" more alerts.")) << message.text;
  for (const char* part : {"://", "](", "@everyone", "WWW.", "\nBcc", "\r"})
    EXPECT_FALSE(mentions(message.text, part)) << part;

  const Json slack = parse_json(http_body_of(message, NotifyFormat::slack)).value_or(Json());
  EXPECT_TRUE(mentions(slack["text"].text(), "&lt;!channel&gt;"));
  EXPECT_EQ(slack["blocks"].list().at(0)["text"]["type"].text(), "plain_text");
  const Json discord = parse_json(http_body_of(message, NotifyFormat::discord)).value_or(Json());
  EXPECT_LE(discord["content"].text().size(), 2000U);
  EXPECT_EQ(std::ranges::count(discord["content"].text(), '`'), 6);
  EXPECT_EQ(json_text(discord["allowed_mentions"]), R"({"parse":[]})");

  NotifyConfig config;
  config.from = "pump@plant.example";
  config.to = {"ops@plant.example"};
  EXPECT_FALSE(mentions(mail_of(message, config, "id", 5s), "Date:"));
  EXPECT_TRUE(mentions(mail_of(message, config, "id", kSomeDate), "\r\nDate: Fri, 04 Oct 2024 00:00:00 +0000\r\n"));
}

TEST(NotifyUrl, Login_IsSplitOff_ButAnAtSignInThePathIsNone) {
  const auto mail = parse_notify_url("SMTPS://ops@plant.example:p%40ss/1@mail.example:465", MailUrl::allowed);
  ASSERT_TRUE(mail.ok());
  EXPECT_EQ(mail->address + ' ' + mail->user + ' ' + mail->password,
            "smtps://mail.example:465 ops@plant.example p@ss/1");
  const auto hook = parse_notify_url("https://hook.example:8443/a@b.example", MailUrl::refused);
  ASSERT_TRUE(hook.ok());
  EXPECT_TRUE(!hook->has_login && hook->host == "hook.example");
  for (const char* wrong : {"", "ntfy.example/secret", "ftp://x.example/secret", "smtp://x.example", "https:///secret",
                            "http://a:secret@x.example", "https://x.example/a secret"}) {
    const auto url = parse_notify_url(wrong, MailUrl::refused);
    EXPECT_TRUE(!url.ok() && !mentions(url.error().text, "secret")) << wrong;
  }
}

}  // namespace
}  // namespace holdfast
