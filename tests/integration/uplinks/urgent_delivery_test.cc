// Rules D2 and D6 with the real program: alarms pass whatever else is pending, and gathering meets its deadlines.
#include <fmt/format.h>

#include <filesystem>
#include <fstream>

#include "tests/integration/field_scene.h"
#include "tests/support/paths.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kMonthly = "budget = \"300MB/month\"\n";
// D2 allows 15 s. The rest is for a loaded machine; the cut_link benchmark measures the bound itself.
constexpr double kAlarmSeconds = 30;

void expect_prompt_alarms(FieldDevice& device, const RelayedHub& hub, std::size_t count) {
  ASSERT_TRUE(arrive(device, hub, kAlarm, count));
  EXPECT_LT(in_seconds(hub.worst_delay(kAlarm)), kAlarmSeconds);
  fmt::print("worst alarm delay: {:.1f} s\n", in_seconds(hub.worst_delay(kAlarm)));
}

void gather_until_expiry_is_near() {
  RelayedHub hub;
  FieldDevice device({hub.target(), kMonthly, "expire_after = \"12s\""});
  device.post(kReading);
  ASSERT_TRUE(arrive(device, hub, kReading, 1));
  EXPECT_GT(in_seconds(hub.worst_delay(kReading)), 3) << "it did not gather";
}

void gather_until_the_hours_end() {
  // In this time zone it is 13:57:54 now, so the last two minutes begin in 6 s.
  const auto now = std::chrono::floor<std::chrono::seconds>(system_clock().wall().since_1970);
  const std::chrono::hh_mm_ss behind((now - (13h + 57min + 54s)) % 24h);
  const std::string zone =
      fmt::format("TZ=ZONE{}:{:02}:{:02}", behind.hours().count(), behind.minutes().count(), behind.seconds().count());
  RelayedHub hub;
  FieldDevice device({.target = hub.target(),
                      .uplink = fmt::format("{}hours = \"11:00-14:00\"\ntrust_clock = true", kMonthly),
                      .environment = {zone}});
  device.post(kReading);
  ASSERT_TRUE(arrive(device, hub, kReading, 1));
  EXPECT_GT(in_seconds(hub.stored(kReading).at(0).received_at - now), 5) << "it did not gather";
}

TEST(Gathering, EndsBeforeARecordExpires_AndBeforeTheHoursEnd) {
  in_parallel({gather_until_expiry_is_near, gather_until_the_hours_end});
}

struct FailedPhotos {
  const char* name;
  StubAnswer answer;
  bool spends_budget = false;
  const char* budget = "60MB";
  std::size_t count = 6, bytes = 5'000'000;
};

void pass_failed_photos(const FailedPhotos& photos) {
  SCOPED_TRACE(photos.name);
  RelayedHub hub;
  hub.answer_all(photos.answer);
  FieldDevice device({hub.target(), fmt::format("budget = \"{}/month\"\ngather = 0", photos.budget)});
  for (std::size_t photo = 0; photo < photos.count; ++photo) device.post(kPhoto, photos.bytes);
  // Only an operator can make retries use up the budget.
  const auto has_given_way = [&] {
    const Json target = device.target();
    if (target["link"]["wait"].text() == "budget") return true;
    if (photos.spends_budget) device.kick();
    return !photos.spends_budget && target["next_attempt_s"].number() > 60;
  };
  ASSERT_TRUE(comes_true(device, has_given_way));
  EXPECT_GT(hub.requests(kPhoto), 0u);
  EXPECT_TRUE(comes_true(device, [&] { return device.box().status()["health"].text() != "ok"; }));

  hub.answer_all({});
  device.post(kAlarm);
  expect_prompt_alarms(device, hub, 1);
}

TEST(Alarm, OnABudget_PassesPhotosThatHaveFailed) {
  in_parallel({[] { pass_failed_photos({"502", bare_answer(502)}); },
               [] { pass_failed_photos({"no response", bare_answer(204, Manner::close_unanswered)}); },
               [] { pass_failed_photos({"budget spent", bare_answer(502), true}); },
               [] { pass_failed_photos({"one of 17 MB", bare_answer(502), false, "50MB", 1, 17'000'000}); }});
}

TEST(Alarm, UnderAnUntrustedClock_PassesThePhotoThatOverdrewTheAllowance) {
  if (const std::string why = why_no_clock_shift(); !why.empty()) GTEST_SKIP() << why;
  // A date before 2020 is not trusted even if this machine's clock is synchronized.
  const auto shift = std::chrono::floor<std::chrono::seconds>(1'500'000'000s - system_clock().wall().since_1970);
  const TemporaryDirectory directory;
  const std::string launcher = directory / "holdfast";
  std::ofstream(launcher) << fmt::format("#!/bin/sh\nexec '{}' {} '{}' \"$@\"\n", with_clock_binary(), shift.count(),
                                         holdfast_binary());
  std::filesystem::permissions(launcher, std::filesystem::perms::owner_all);
  RelayedHub hub;
  FieldDevice device({.target = hub.target(),
                      .uplink = "hours = \"22:00-06:00\"",
                      .program = launcher,
                      .appliance = "clock_wait = \"0s\""});
  device.post(kPhoto, 5'000'000);
  ASSERT_TRUE(arrive(device, hub, kPhoto, 1));
  ASSERT_TRUE(
      comes_true(device, [&] { return device.box().status()["uplinks"].list().at(0)["state"].text() != "open"; }));
  EXPECT_FALSE(device.alert("uplink_clock_untrusted").is_null());

  device.post(kReading);
  device.post(kAlarm);
  expect_prompt_alarms(device, hub, 1);
  EXPECT_EQ(hub.count(kReading), 0u);
}

TEST(Alarm, EndsALongBackoff) {
  RelayedHub hub(HubType::nats);
  hub.link().refuse(true);
  FieldDevice device({hub.target(), fmt::format("{}rate = \"64kbit/s\"", kMonthly)});
  device.post(kReading);
  // Each failed attempt doubles the backoff.
  const auto waits_long = [&] {
    const Json target = device.target();
    if (target["state"].text() == "holding" && target["next_attempt_s"].number() > 600) return true;
    device.kick();
    return false;
  };
  ASSERT_TRUE(comes_true(device, waits_long));

  hub.link().refuse(false);
  device.post(kAlarm);
  expect_prompt_alarms(device, hub, 1);
  EXPECT_TRUE(arrive(device, hub, kReading, 1));
}

void pass_a_photo_that_hangs_behind_the_gateway() {
  SCOPED_TRACE("a photo hangs behind the gateway");
  const HttpStub photos([](const StubRequest&) { return bare_answer(204, Manner::hang); });
  RelayedHub hub(HubType::gateway, fmt::format("[[target]]\nname = \"photos\"\ntype = \"http\"\nurl = \"{}\"\n\n{}{}",
                                               photos.url(), route({kPhoto}, {"photos"}), route({">"}, {"hub"})));
  FieldDevice device({hub.target()});
  device.post(kPhoto, 500'000);
  ASSERT_TRUE(comes_true(device, [&] { return photos.requests() > 0; }));
  Periodic alarms(0s, 4s, [&] { device.post(kAlarm); });
  run_for(13s, {&alarms});
  expect_prompt_alarms(device, hub, alarms.calls());
}

// Compressed readings must not earn credit for data in flight that the photos then spend.
void pass_photos_that_follow_readings() {
  SCOPED_TRACE("photos follow readings");
  constexpr std::size_t kReadings = 6000;
  RelayedHub hub(HubType::gateway);
  hub.link().slow_down(16'000);
  hub.link().refuse(true);
  FieldDevice device({hub.target()});
  device.post_readings(kReadings);
  for (int photo = 0; photo < 100; ++photo) device.post(kPhoto, 20'000);
  hub.link().refuse(false);
  device.kick();
  ASSERT_TRUE(arrive(device, hub, kReading, kReadings));
  ASSERT_TRUE(arrive(device, hub, kPhoto, 1));
  device.post(kAlarm);
  expect_prompt_alarms(device, hub, 1);
}

// A photo needs 3 s, and no connection lasts longer than 2 s.
void pass_photos_that_cannot_finish(HubType type) {
  SCOPED_TRACE(fmt::format("photos cannot finish, {}", hub_type_name(type)));
  RelayedHub hub(type);
  hub.link().slow_down(300'000);
  hub.cut_every(2s);
  FieldDevice device({hub.target()});
  for (int photo = 0; photo < 12; ++photo) device.post(kPhoto, 900'000);
  Periodic readings(0s, 250ms, [&] { device.post(kReading); }), alarms(1s, 2500ms, [&] { device.post(kAlarm); });
  run_for(12s, {&readings, &alarms});
  expect_prompt_alarms(device, hub, alarms.calls());
  EXPECT_TRUE(arrive(device, hub, kReading, readings.calls()));
  fmt::print("{}: worst reading delay: {:.1f} s\n", hub_type_name(type), in_seconds(hub.worst_delay(kReading)));
}

TEST(Alarm, PassesPhotosThatAreSlowOrNeverArrive) {
  in_parallel({pass_a_photo_that_hangs_behind_the_gateway, pass_photos_that_follow_readings,
               [] { pass_photos_that_cannot_finish(HubType::gateway); },
               [] { pass_photos_that_cannot_finish(HubType::nats); },
               [] { pass_photos_that_cannot_finish(HubType::http); }});
}

}  // namespace
}  // namespace holdfast
