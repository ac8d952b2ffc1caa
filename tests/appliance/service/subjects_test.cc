// The rules of appliance/service/subjects/RULES.md on a simulated clock and a simulated disk.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <random>

#include "appliance/service/config/config_file.h"
#include "appliance/service/notify/notify_message.h"
#include "appliance/service/subjects/subject_list.h"
#include "appliance/service/subjects/subject_watch.h"
#include "appliance/service/web/html.h"
#include "forwarder/clients/mqtt/typed_pattern.h"
#include "spool/fs/state_file.h"
#include "spool/key_rotation.h"
#include "tests/support/seed.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kSubjectsTick = 10s, kSensorPeriod = 10min;

std::string sensor_subject(int number) {
  return fmt::format("tele.well-{}.SENSOR", number);
}

// A device or a hub that expects its sensors every 15 minutes, and its owner's notifications.
class SubjectsTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(world.open() && world.close());
    world.forget();
    expectations = {{{"tele.*.SENSOR"}, 15min}};
    config.sources.emplace_back().name = status.sources.emplace_back().status.name = "in";
    source().state = SourceState::flowing;
    status.running = true;
    notify.url.text = "https://ntfy.example";
    start();
  }

  SourceStatus& source() { return status.sources[0].status; }
  Nanoseconds wall() const { return clock.wall().since_1970; }
  void start() {
    config.feature_settings = {expectations};
    watch = open_subject_watch(config, world.fs, disk, world.key, clock);
  }
  void restart() {
    watch->save();
    start();
  }
  void cut_power(Nanoseconds off = 0s) {
    disk.lose_power(random());
    clock.advance(off);
    clock.reboot();
    start();
  }

  void hear(const std::string& subject, const std::function<void(Incoming&)>& alter = {}) {
    Incoming message;
    message.envelope.source = "in";
    message.envelope.subject = subject;
    if (alter) alter(message);
    watch->observe({&message, 1});
  }

  // Each sensor has its own phase. What it sends while nobody listens is lost.
  void run(Nanoseconds time) {
    for (; time > 0s; time -= kSubjectsTick) {
      clock.advance(kSubjectsTick);
      for (int number = 0; number < sensors; ++number) {
        const bool is_due = (wall() + number * 15s) % kSensorPeriod < kSubjectsTick;
        if (is_due && !dead.contains(number) && source().state == SourceState::flowing) accept(sensor_subject(number));
      }
      watch->note(status);
      watch->tick();
      const std::vector<Alert> alerts = watch->alerts();
      has_alerted = has_alerted || !alerts.empty();
      policy.note(observe(alerts, status), kSubjectsTick, Occasion::running);
      if (const auto notice = policy.due_message(Occasion::running)) {
        messages.push_back(compose_message("farm", *notice).text);
        policy.message_ended(*notice, {}, false);
      }
    }
  }

  virtual void accept(const std::string& subject) { hear(subject); }
  std::string problem() const { return watch->alerts().empty() ? "" : watch->alerts()[0].problem; }
  Json::List listed() const { return (*watch->list({}))["subjects"].list(); }

  std::mt19937_64 random{test_seed()};
  SpoolWorld world;
  SimulatedClock& clock = world.clock;
  SimulatedFileSystem disk;
  Config config;
  ApplianceStatus status;
  Expectations expectations;
  std::shared_ptr<SubjectWatch> watch;
  NotifyConfig notify;
  NotifyPolicy policy{notify, {}, 0s};
  int sensors = 40;
  std::set<int> dead;
  std::vector<std::string> messages;
  bool has_alerted = false;
};

using DeviceSubjects = SubjectsTest;

TEST_F(DeviceSubjects, EachDeadSensor_GivesOneMessage_AndTheirReturnAnother) {
  run(1h);
  dead = {7};
  run(21min);
  ASSERT_EQ(messages.size(), 1U);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "subject tele.well-7.SENSOR", messages[0]);
  run(24h);
  dead.insert(30);
  run(21min);
  ASSERT_EQ(messages.size(), 2U);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "2 expected subjects are silent: tele.well-30.SENSOR", messages[1]);
  dead.clear();
  run(24h);
  ASSERT_EQ(messages.size(), 3U);
  EXPECT_EQ(messages[2], "farm: all is well again.");
}

TEST_F(DeviceSubjects, FortyThatFailTogether_GiveOneMessage) {
  run(1h);
  sensors = 0;
  run(24h);
  ASSERT_EQ(messages.size(), 1U);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "40 expected subjects are silent", messages[0]);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "and 30 more", messages[0]);
  EXPECT_EQ(watch->alerts()[0].logged_text().find("well"), std::string::npos);
}

TEST_F(DeviceSubjects, Alert_BeginsAtTheLimit_AndNeitherAReplayNorAnIgnoredMessageEndsIt) {
  sensors = 0;
  run(10s);
  hear(sensor_subject(1));
  run(15min - 10s);
  EXPECT_FALSE(has_alerted);
  run(10s);
  hear(sensor_subject(1), [](Incoming& message) { message.is_replay = true; });
  hear(sensor_subject(1), [](Incoming& message) { message.ignored = true; });
  EXPECT_EQ(problem(), "subject tele.well-1.SENSOR is silent, and is expected every 15 min");
  hear(sensor_subject(1));
  EXPECT_EQ(problem(), "");
}

TEST_F(DeviceSubjects, SensorWithOnlyARetainedMessage_IsListedAndWatched) {
  sensors = 0;
  hear(sensor_subject(2), [](Incoming& message) { message.is_replay = true; });
  restart();
  EXPECT_TRUE(listed().at(0)["only_retained"].flag());
  run(16min);
  EXPECT_EQ(problem(), "subject tele.well-2.SENSOR has never been heard, and is expected every 15 min");
}

TEST_F(DeviceSubjects, RaisedLimit_EndsAnAlertOnlyIfTheSilenceIsShorter) {
  sensors = 0;
  hear(sensor_subject(1));
  run(3h);
  expectations[0].every = 1h;
  cut_power();
  EXPECT_NE(problem(), "");
  expectations = {{{"tele.*.SENSOR"}, 4h}, {{"gauge"}, 1min}};
  restart();
  EXPECT_EQ(problem(), "");
  run(50min);
  expectations[1].every = 45min;
  restart();
  EXPECT_EQ(problem(), "subject gauge has never been heard, and is expected every 45 min");
}

TEST_F(DeviceSubjects, Repeat_IsASignOfLife_UnlessItIsAFileThatIsReadAgain) {
  sensors = 0;
  Nanoseconds written = wall();
  const auto repeat = [&](Incoming& message) {
    message.verdict.kind = VerdictKind::duplicate;
    message.envelope.origin.timestamp_ns = written.count();
  };
  hear(sensor_subject(1));
  run(1h);
  hear(sensor_subject(1), repeat);
  EXPECT_EQ(problem(), "");
  static const LoadedConfig directory = parse_config("[[source]]\ntype = \"directory\"\n", "/");
  config.sources[0].files = directory.config.sources.at(0).files;
  restart();
  run(1h);
  hear(sensor_subject(1), repeat);
  hear(sensor_subject(2), repeat);
  EXPECT_NE(problem(), "");
  EXPECT_EQ(listed().size(), 1U);
  EXPECT_EQ(listed().at(0)["count"].count(), 2U);
  written = wall();
  hear(sensor_subject(1), repeat);
  EXPECT_EQ(problem(), "");
}

TEST_F(DeviceSubjects, SubjectsWithAnId_DisplaceNoRegularOne_AndFewAreSaved) {
  hear("a.pump");
  hear("a.pump");
  restart();
  for (int number = 0; number < 20'000; ++number) hear(fmt::format("orders.{:036}.status", number));
  restart();
  EXPECT_EQ(listed().at(0)["subject"].text(), "a.pump");
  EXPECT_LT(read_file(disk, kSubjectsFile, 1 << 21)->size(), 51'000U);
}

TEST_F(DeviceSubjects, PageAndAlert_NameNoUnwatchedSubject_AndNoRelayedPath) {
  sensors = 0;
  hear("hook.SECRET");
  EXPECT_EQ(watch->page_section(20'000).source(), "");
  config.sources[0].lines.keys["relay"] = 1;
  expectations.push_back({{"bot.SECRET"}, 15min});
  restart();
  hear("tele.SECRET.SENSOR");
  run(1h);
  EXPECT_EQ(problem(), "2 expected subjects are silent: (a relayed path), (a relayed path)");
  config.sources[0].lines.keys.clear();
  expectations.pop_back();
  restart();
  const std::string page = watch->page_section(20'000).source();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "(a relayed path)", page);
  EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "SECRET", page);
  EXPECT_EQ(listed().at(1)["subject"].text(), "tele.SECRET.SENSOR");
}

TEST_F(DeviceSubjects, MonthOfRebootsOutagesAndEvents_RaisesNoAlert) {
  sensors = 12;
  for (const Nanoseconds end = wall() + std::chrono::days(30); wall() < end;) {
    run(kSubjectsTick * static_cast<int>(70 + random() % 1000));
    hear("door.opened");
    const Nanoseconds pause = kSubjectsTick * static_cast<int>(random() % (random() % 4 == 0 ? 2000 : 90));
    switch (random() % 4) {
      case 0:
        cut_power(pause);
        break;
      case 1:
        watch->save();
        cut_power(pause);
        break;
      case 2:
        clock.advance(pause + 2min);  // a suspend
        break;
      default:
        source().state = SourceState::connecting;
        run(pause);
        source().state = SourceState::flowing;
    }
    ASSERT_FALSE(has_alerted) << problem();
  }
  EXPECT_EQ(listed().size(), 13U);
}

TEST_F(DeviceSubjects, DeadSensor_IsFoundThroughShortRuns_AndItsAlertSurvivesAPowerCut) {
  sensors = 0;
  hear(sensor_subject(1));
  int runs = 0;
  for (; !has_alerted && runs < 20; ++runs) {
    run(9min);
    cut_power(1h);
  }
  EXPECT_EQ(runs, 6);
  EXPECT_NE(problem(), "");
  hear(sensor_subject(1));
  run(10s);
  cut_power();
  EXPECT_EQ(problem(), "");
}

TEST_F(DeviceSubjects, SilentSource_BlamesNoSubject) {
  run(1h);
  sensors = 0;
  status.silent_sources = {{"source_silent", "in", ""}};
  run(2h);
  EXPECT_FALSE(has_alerted);
}

TEST_F(DeviceSubjects, PatternWithoutWildcards_IsExpectedFromTheStart_UntilItsRuleGoes) {
  expectations.push_back({{"gauge"}, 1h});
  restart();
  run(1h + 10s);
  EXPECT_EQ(problem(), "subject gauge has never been heard, and is expected every 1 h");
  EXPECT_TRUE((*watch->forget(Json::Fields{{"subject", "gauge"}}))["still_expected"].flag());
  expectations.pop_back();
  restart();
  EXPECT_EQ(listed().size(), 40U);
}

TEST_F(DeviceSubjects, Forget_EndsTheWatchDurably) {
  run(1h);
  dead = {3};
  run(1h);
  EXPECT_EQ(watch->forget(Json::Fields{{"subject", "tele.well-99.SENSOR"}}).error().kind, ErrorKind::not_found);
  EXPECT_EQ((*watch->forget(Json::Fields{{"subject", "tele/well-3/SENSOR"}}))["changed"].count(), 1U);
  cut_power();
  run(1h);
  EXPECT_EQ(problem(), "");
  EXPECT_EQ(listed().size(), 39U);
}

TEST_F(DeviceSubjects, List_LosesAtMostFifteenMinutesInAPowerCut_AndOutlastsAKeyRotation) {
  sensors = 1;
  run(10h);
  cut_power();
  EXPECT_GE(listed().at(0)["count"].count(), 58U);
  const Bytes file = *read_file(disk, kSubjectsFile, 1 << 20);
  EXPECT_EQ(as_text(file).find("well"), std::string::npos);
  SecretKey next = SecretKey::random();
  ASSERT_TRUE(rotate_key(world.fs, world.key, next, [] { return Result<void>(); }).ok());
  world.key = std::move(next);
  start();
  EXPECT_EQ(listed().size(), 1U);
}

TEST_F(DeviceSubjects, NewWatchedSubject_SurvivesAPowerCutAtOnce) {
  sensors = 0;
  hear("door.opened");
  run(1h);
  hear("tele.new.SENSOR");
  watch->tick();
  cut_power();
  run(1h);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "tele.new.SENSOR", problem());
}

TEST_F(DeviceSubjects, WithoutExpectations_OnlyTheFirstMessageIsSavedEarly) {
  sensors = 0;
  expectations.clear();
  start();
  hear("door.opened");
  watch->tick();
  cut_power();
  hear("door.closed");
  run(14min);
  cut_power();
  ASSERT_EQ(listed().size(), 1U);
  EXPECT_EQ(listed().at(0)["subject"].text(), "door.opened");
}

TEST_F(DeviceSubjects, DamagedFile_CountsAsEmpty) {
  run(1h);
  Bytes file = *read_file(disk, kSubjectsFile, 1 << 20);
  file.at(random() % file.size()) ^= 1;
  ASSERT_TRUE(replace_file(disk, kSubjectsFile, file, FileSync::content_and_name).ok());
  start();
  EXPECT_TRUE(listed().empty());
}

TEST_F(DeviceSubjects, IdleDevice_WritesNothing) {
  sensors = 0;
  hear("door.opened");
  hear(sensor_subject(1));
  run(1h);
  const auto steps = disk.steps();
  run(24h);
  EXPECT_EQ(disk.steps(), steps);
}

TEST_F(DeviceSubjects, SteppedClock_ChangesNoAge) {
  sensors = 0;
  hear(sensor_subject(1));
  run(5min);
  clock.set_wall(wall() + 900h);
  run(1min);
  EXPECT_EQ(listed().at(0)["age_s"].count(), 360U);
  EXPECT_FALSE(has_alerted);
}

TEST_F(DeviceSubjects, NewSubjects_DisplaceOnlyUnwatchedOnes_AndAFullListSaysSo) {
  run(1h);
  for (int number = 0; number < 30'000; ++number) hear(fmt::format("order.{}", number));
  std::size_t total = 0, watched = 0;
  Json after;
  do {
    const Json page = *watch->list(Json::Fields{{"after", after}});
    for (const Json& one : page["subjects"].list()) watched += one["every_s"].count() == 900;
    total += page["subjects"].list().size();
    after = page["next"];
  } while (!after.is_null());
  EXPECT_EQ(total, kMostListedSubjects);
  EXPECT_EQ(watched, 40U);
  EXPECT_EQ(problem(), "");
  for (int number = 0; number <= 10'000; ++number) hear(sensor_subject(number));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "the list of subjects is full", problem());
}

TEST_F(DeviceSubjects, Page_ShowsOverdueOnesFirst_WithTheirGaps_WithinItsBytes) {
  clock.set_wall(480'000h);
  hear("tele.<b>.SENSOR");
  run(20h);
  dead = {9};
  run(2h);
  hear("tele.<b>.SENSOR");
  const std::string page = watch->page_section(5000).source();
  EXPECT_LE(page.size(), 5000U);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, R"(<ul><li class="attention"><p>tele.well-9.SENSOR</p>)", page);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, R"(d="M3 .5h40")", page);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, " more. ", page);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "<p>tele.&lt;b&gt;.SENSOR</p>", watch->page_section(20'000).source());
}

TEST(TypedPattern, TopicWithADot_IsConverted_AndItsSubjectIsNot) {
  using Patterns = std::vector<std::string>;
  EXPECT_EQ(patterns_of_typed("tele/192.168.1.5/SENSOR"), Patterns{"tele.192//168//1//5.SENSOR"});
  EXPECT_EQ(patterns_of_typed("t/a b.c"), Patterns{"t.a%20b//c"});
  EXPECT_EQ(patterns_of_typed("flow.m3/h"), (Patterns{"flow//m3.h", "flow.m3/h"}));
  for (const char* subject : {"tele.192//168//1//5.SENSOR", "/.a./", "a./././.b", "a.////", "*.m3/h"})
    EXPECT_EQ(patterns_of_typed(subject), Patterns{subject});
}

// The sensors are at a site, whose device delivers to this hub.
class HubSubjects : public SubjectsTest {
 protected:
  HubSubjects() { config.takes_custody = true; }

  void accept(const std::string& subject) override {
    if (!is_device_on) return;
    sequence += sequence_step;
    queue.emplace_back(subject, Acceptance{sequence, wall().count(), true});
    if (is_linked) deliver(0);
  }
  void deliver(std::size_t place) {
    hear(queue[place].first,
         [&](Incoming& one) { one.envelope.provenance = Provenance{"north", queue[place].second}; });
    queue.erase(queue.begin() + static_cast<std::ptrdiff_t>(place));
    watch->note(status);
    has_alerted = has_alerted || !watch->alerts().empty();
  }
  void report(Nanoseconds excused_until = 0s) {
    const Nanoseconds arrived = queue.empty() ? wall() : Nanoseconds(queue.front().second.wall_ns) - 1s;
    watch->note_report("north", {wall(), arrived, excused_until, device_run});
    watch->note(status);
    has_alerted = has_alerted || !watch->alerts().empty();
  }
  // As after an outage or from a stick. The newest record may come first.
  void deliver_backlog() {
    report();
    if (!queue.empty() && random() % 2 == 0) deliver(queue.size() - 1);
    while (!queue.empty()) deliver(0);
    report();
  }
  void reboot_device(Nanoseconds off) {
    is_device_on = false;
    run(off);
    is_device_on = true;
    sequence += 1000;
    ++device_run;
    if (is_linked) report();
  }

  std::deque<std::pair<std::string, Acceptance>> queue;
  std::uint64_t sequence = 0, sequence_step = 1, device_run = 1;
  bool is_linked = true, is_device_on = true;
};

TEST_F(HubSubjects, EachDeadSensor_GivesOneMessage_AndTheirReturnAnother) {
  run(1h);
  dead = {7};
  run(22min);
  ASSERT_EQ(messages.size(), 1U);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "subject tele.well-7.SENSOR at north is silent", messages[0]);
  EXPECT_EQ(watch->overdue_by_site().at("north"), 1U);
  restart();
  run(24h);
  dead.clear();
  run(24h);
  EXPECT_EQ(messages.size(), 2U);
}

TEST_F(HubSubjects, Backlog_IsJudgedByWhenTheDeviceAcceptedIt) {
  is_linked = false;
  for (int day = 0; day < 3; ++day) {
    run(10h);
    dead = {5};  // it returns before the delivery
    run(2h);
    dead.clear();
    run(12h);
    deliver_backlog();
  }
  EXPECT_FALSE(has_alerted);
  run(23h);
  dead = {7};
  run(1h);
  deliver_backlog();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "subject tele.well-7.SENSOR at north is silent", problem());
}

TEST_F(HubSubjects, SiteWithLocalRoutesAndNightlyReboots_IsJudgedByItsReports) {
  is_linked = false;
  sequence_step = 2;
  run(20h);
  dead = {7};
  reboot_device(2min);
  run(4h);
  deliver_backlog();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "subject tele.well-7.SENSOR at north is silent", problem());
}

TEST_F(HubSubjects, UrgentRecordsThatPassTheBacklog_BlameNoSensor) {
  run(1h);
  is_linked = false;
  for (int minute = 0; minute < 600; ++minute) {
    run(1min);
    accept("alarm");
    deliver(queue.size() - 1);
    report();
  }
  EXPECT_FALSE(has_alerted);
}

TEST_F(HubSubjects, SiteThatOnlyReports_HasLostAllItsSensors_ButOneThatWasOffHasNot) {
  run(1h);
  report();
  reboot_device(100h);
  EXPECT_FALSE(has_alerted);
  run(1h);
  sensors = 0;
  run(24h);
  EXPECT_FALSE(has_alerted);
  report();
  run(1h);
  ASSERT_EQ(messages.size(), 1U);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "40 expected subjects are silent", messages[0]);
}

TEST_F(HubSubjects, SubjectThatReachesARelayTarget_IsNotNamed) {
  config.targets.emplace_back().lines.keys["relay"] = 1;
  restart();
  run(1h);
  dead = {7};
  run(1h);
  EXPECT_EQ(problem(), "subject (a relayed path) at north is silent, and is expected every 15 min");
}

TEST_F(HubSubjects, MonthOfRebootsAndOutagesAtBothEnds_RaisesNoAlert) {
  sensors = 12;
  for (const Nanoseconds end = wall() + std::chrono::days(30); wall() < end;) {
    run(kSubjectsTick * static_cast<int>(200 + random() % 1000));
    accept("door.opened");
    const Nanoseconds pause = kSubjectsTick * static_cast<int>(random() % (random() % 4 == 0 ? 2000 : 90));
    const std::uint64_t event = random() % 4;
    if (event == 0) {
      reboot_device(pause);
    } else if (event == 1) {  // the hub, after which the device sends its backlog
      cut_power();
    } else if (event == 2 && is_linked) {  // the device's broker
      report(Nanoseconds::max());
      source().state = SourceState::connecting;
      run(pause);
      source().state = SourceState::flowing;
      report();
    } else if ((is_linked = !is_linked)) {
      deliver_backlog();
    }
    ASSERT_FALSE(has_alerted) << problem();
  }
}

TEST_F(HubSubjects, PatternWithoutWildcards_IsExpectedFromAnySite) {
  expectations.push_back({{"gauge"}, 1h});
  restart();
  run(2h);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "subject gauge has never been heard", problem());
  accept("gauge");
  EXPECT_EQ(problem(), "");
  EXPECT_EQ(listed().size(), 41U);
}

}  // namespace
}  // namespace holdfast
