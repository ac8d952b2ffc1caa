// Schedules and budget periods. Time zones are POSIX TZ strings, so that no zone database is needed.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <ctime>

#include "forwarder/settings/quantity.h"
#include "forwarder/uplink/schedule.h"
#include "forwarder/uplink/uplink_config.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Entries = std::vector<std::string>;

constexpr const char* kBerlin = "CET-1CEST,M3.5.0,M10.5.0/3";  // 2026: March 29 and October 25, at 01:00 UTC
constexpr const char* kLordHowe = "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0";  // shifts by half an hour
constexpr const char* kHavana = "CST5CDT,M3.2.0/0,M11.1.0/1";              // skips and repeats the hour after midnight
constexpr const char* kSantiago = "<-04>4<-03>,M9.1.6/24,M4.1.6/24";       // repeats the hour before midnight

class Calendar : public ::testing::Test {
 protected:
  void SetUp() override { set_zone("UTC0"); }
  static void set_zone(const char* zone) { ::setenv("TZ", zone, 1); }
};

// From "2026-01-05 08:00".
Nanoseconds utc(const char* text) {
  std::tm parts{};
  EXPECT_NE(::strptime(text, "%Y-%m-%d %H:%M", &parts), nullptr) << text;
  return std::chrono::seconds(::timegm(&parts));
}

std::string minute_text(Nanoseconds time) {
  return wall_text(time.count()).substr(0, 16);
}

Schedule schedule_of(const Entries& entries) {
  const auto schedule = Schedule::parse(entries);
  EXPECT_TRUE(schedule.ok()) << schedule.error().text;
  return schedule.ok() ? *schedule : Schedule();
}

std::string phase_text(const Entries& entries, const char* time, double stagger = 0) {
  const SchedulePhase phase = schedule_of(entries).at(utc(time), stagger);
  return (phase.open ? "open until " : "closed until ") + (phase.until ? minute_text(*phase.until) : "never");
}

// The windows that begin in one week, like "1 08:00-1 17:00" for Monday's office hours.
std::string week_text(const Entries& entries) {
  const Schedule schedule = schedule_of(entries);
  if (schedule.always_open()) return "always";
  const Nanoseconds monday = utc("2026-06-01 00:00");
  std::string text;
  for (Nanoseconds time = monday - 1ns;;) {
    const SchedulePhase phase = schedule.at(time);
    time = phase.until.value_or(Nanoseconds::max());
    if (time >= monday + 7 * 24h) return text;
    if (phase.open) continue;
    text += fmt::format("{}{}-{}", text.empty() ? "" : ", ", minute_text(time).substr(9),
                        minute_text(schedule.at(time).until.value_or(0ns)).substr(9));
  }
}

TEST_F(Calendar, Entries_AreAcceptedInEveryClearSpelling) {
  const std::pair<const char*, Entries> cases[] = {
      {"1 09:00-1 17:00, 2 09:00-2 17:00",
       {"mon,tue 09:00-17:00", "Mon-Tue 9:00-17:00", " MONDAY, Tuesday  9:00 \u2013 17:00 ", "mo tu 0900-1700",
        "mon..tues 9-17", "mon to tue 9am to 5pm", "09:00-17:00 mon-tue", "Mon-Tue: 9.00-17.00", "mon-tue, 9:00-17:00",
        "mondays and tuesdays\u00a009:00:00-17:00:00", "mon 9:00-17:00; tue 9:00-17:00", "mon,tue 9-13,13-17"}},
      {"6 00:00-8 00:00", {"sat,sun", "Sat-Sun", "weekend", "sun sat", "sat,sun 00:00-24:00", "sat 0:00-mon 0:00"}},
      {"1 00:00-6 00:00", {"weekdays", "mon-fri", "mon-weds,thurs,fri"}},
      {"5 00:00-9 00:00", {"fri-mon"}},
      {"5 22:00-6 06:00", {"fri 22:00-06:00", "fri 10pm-6am", "fri 22-6", "fri 22:00 - sat 06:00"}},
      {"7 22:00-8 06:00", {"sun 22:00-06:00"}},
      {"3 22:00-4 00:00", {"wed 22:00-24:00", "wed 22:00-00:00", "wed 10 p.m. - 12 a.m."}},
      {"3 00:30-3 12:30", {"wed 12:30am-12:30pm"}},
      {"5 18:00-8 06:00", {"fri 18:00-mon 06:00"}},
      {"4 08:00-4 12:00, 4 13:00-4 17:00", {"thu 08:00-12:00,13:00-17:00", "thu 13:00-17:00 8:00-12:00"}},
      {"always", {"00:00-24:00", "mon-sun", "tue-mon", "daily", "always", "06:00-18:00,18:00-06:00"}},
  };
  for (const auto& [week, spellings] : cases) {
    for (const std::string& entry : spellings) EXPECT_EQ(week_text({entry}), week) << entry;
  }
}

TEST_F(Calendar, BadEntry_IsQuotedWithItsProblemAndARightForm) {
  const std::pair<const char*, Entries> cases[] = {
      {"begins and ends at the same time", {"08:00-08:00", "00:00-00:00", "mon 12am-12am"}},
      {"has a time that does not exist", {"25:00", "22:00-25:00", "08:60-09:00", "22:00-24:01", "13pm-2pm", "0am-1am"}},
      {"has a time without an end", {"10pm", "mon 08:00", "08:00 17:00", "24/7"}},
      {"begins at 24:00", {"24:00-06:00"}},
      {"is ambiguous",
       {"9-5", "1-5", "9-5pm", "mon-mon", "22:00-06:00, sat,sun", "8:00-9:00 mon 10:00-11:00", "18:00-mon 06:00",
        "mon 08:00-mon 09:00", "thu,fri 18:00-mon 06:00"}},
      {"has an unknown day", {"funday", "mon-fry", "t", "s", "22:00-06:00 UTC", "never"}},
      {"is not a schedule",
       {"", " ", ",", "-", "mon-", "08:00-", "8:0-9:0", "800-900", "99999999999-1", "*", "mon/2", "\xff",
        "08:00-09:00-"}},
  };
  for (const auto& [problem, entries] : cases) {
    for (const std::string& entry : entries) {
      const auto schedule = Schedule::parse(Entries{"sat", entry});
      ASSERT_FALSE(schedule.ok()) << entry;
      EXPECT_EQ(schedule.error().kind, ErrorKind::invalid);
      const std::string& text = schedule.error().text;
      EXPECT_TRUE(text.starts_with(fmt::format("\"{}\" {}", entry, problem))) << text;
      EXPECT_NE(text.find('"', entry.size() + 2), std::string::npos) << text;
    }
  }
  EXPECT_FALSE(Schedule::parse({}).ok());
  EXPECT_FALSE(Schedule::parse(Entries{"mon" + std::string(300, ' ')}).ok());
}

TEST_F(Calendar, AdjacentWindows_Merge) {
  EXPECT_EQ(week_text({"22:00-06:00", "sat,sun"}),
            "1 22:00-2 06:00, 2 22:00-3 06:00, 3 22:00-4 06:00, 4 22:00-5 06:00, 5 22:00-8 06:00");
  EXPECT_EQ(week_text({"sun", "mon"}), "7 00:00-9 00:00");
  EXPECT_EQ(week_text({"sun 22:00-06:00", "mon 01:00-02:00", "mon 05:00-07:00"}), "7 22:00-8 07:00");
  EXPECT_EQ(phase_text({"weekdays", "weekends"}, "2026-06-01 12:00"), "open until never");
}

TEST_F(Calendar, Window_IncludesItsStartAndExcludesItsEnd) {
  const Schedule schedule = schedule_of({"08:00-09:00"});
  const Nanoseconds start = utc("2026-06-01 08:00");
  EXPECT_FALSE(schedule.at(start - 1ns).open);
  EXPECT_EQ(schedule.at(start - 1ns).until, start);
  EXPECT_TRUE(schedule.at(start).open);
  EXPECT_TRUE(schedule.at(start + 1h - 1ns).open);
  EXPECT_FALSE(schedule.at(start + 1h).open);
}

TEST_F(Calendar, Stagger_DelaysOnlyTheStartOfAMergedWindow) {
  EXPECT_EQ(phase_text({"08:00-08:20"}, "2026-06-01 08:00", 0.5), "closed until 2026-06-01 08:01");
  EXPECT_EQ(phase_text({"08:00-08:20"}, "2026-06-01 08:02", 1), "open until 2026-06-01 08:20");
  EXPECT_EQ(phase_text({"22:00-06:00"}, "2026-06-01 12:00", 1), "closed until 2026-06-01 22:10");
  EXPECT_EQ(phase_text({"sun", "mon"}, "2026-06-01 00:01", 1), "open until 2026-06-02 00:00");
  EXPECT_EQ(phase_text({"sun 23:55-06:00"}, "2026-06-01 00:01", 1), "closed until 2026-06-01 00:05");
}

TEST_F(Calendar, Schedule_FollowsDaylightSaving) {
  set_zone(kBerlin);
  EXPECT_EQ(phase_text({"22:00-06:00"}, "2026-03-28 21:00"), "open until 2026-03-29 04:00");
  EXPECT_EQ(phase_text({"22:00-06:00"}, "2026-10-24 20:00"), "open until 2026-10-25 05:00");
  EXPECT_EQ(phase_text({"fri 12:00-13:00"}, "2026-03-27 13:00"), "closed until 2026-04-03 10:00");
  // In the skipped hour.
  EXPECT_EQ(phase_text({"02:30-04:00"}, "2026-03-29 00:00"), "closed until 2026-03-29 01:00");
  EXPECT_EQ(phase_text({"01:00-02:30"}, "2026-03-29 00:00"), "open until 2026-03-29 01:00");
  EXPECT_EQ(phase_text({"02:00-03:00"}, "2026-03-29 00:00"), "closed until 2026-03-30 00:00");
  // In the repeated hour.
  EXPECT_EQ(phase_text({"02:00-03:00"}, "2026-10-25 00:00"), "open until 2026-10-25 02:00");
  EXPECT_EQ(phase_text({"02:00-02:30"}, "2026-10-25 00:30"), "closed until 2026-10-25 01:00");
  set_zone(kLordHowe);
  EXPECT_EQ(phase_text({"22:00-06:00"}, "2026-10-03 11:30"), "open until 2026-10-03 19:00");
}

TEST_F(Calendar, Schedule_WorksAround1970) {
  EXPECT_EQ(phase_text({"thu"}, "1970-01-01 00:00"), "open until 1970-01-02 00:00");
  EXPECT_EQ(phase_text({"thu"}, "1969-12-27 00:00"), "closed until 1970-01-01 00:00");
  set_zone("EST5");
  EXPECT_EQ(phase_text({"wed 18:00-20:00"}, "1970-01-01 00:00"), "open until 1970-01-01 01:00");
  set_zone("<+0545>-5:45");
  EXPECT_EQ(phase_text({"22:00-06:00"}, "1970-01-01 00:00"), "open until 1970-01-01 00:15");
}

TEST_F(Calendar, Until_IsTheFirstChangeOfState) {
  const std::pair<const char*, const char*> changes[] = {
      {kBerlin, "2026-03-29 00:00"},   {kBerlin, "2026-10-25 00:00"},   {kLordHowe, "2026-04-04 00:00"},
      {kLordHowe, "2026-10-03 00:00"}, {kHavana, "2026-03-08 00:00"},   {kHavana, "2026-11-01 00:00"},
      {kSantiago, "2026-04-05 00:00"}, {kSantiago, "2026-09-06 00:00"},
  };
  for (const auto& [zone, day] : changes) {
    set_zone(zone);
    for (const char* entry : {"22:00-06:00", "sun", "02:00-02:15", "01:45-02:30", "23:30-00:30", "sun 02:15-02:00"}) {
      const Schedule schedule = schedule_of({entry});
      SchedulePhase last = schedule.at(utc(day) - 48h);
      for (Nanoseconds time = utc(day) - 48h; time < utc(day) + 72h; time += 15min) {
        const SchedulePhase phase = schedule.at(time);
        ASSERT_GT(phase.until, time);
        ASSERT_EQ(phase.open != last.open, last.until == time) << zone << ' ' << entry << ' ' << minute_text(time);
        ASSERT_EQ(phase.until == last.until, phase.open == last.open) << zone << ' ' << entry;
        last = phase;
      }
    }
  }
}

std::string renewal(BudgetPeriod period, const char* time) {
  return minute_text(period.end_after(utc(time)));
}

TEST_F(Calendar, MonthlyBudget_RenewsOnTheLastDayOfAShorterMonth) {
  const BudgetPeriod last{BudgetPeriod::Unit::month, 31};
  EXPECT_EQ(renewal(last, "2026-01-30 23:59"), "2026-01-31 00:00");
  EXPECT_EQ(renewal(last, "2026-01-31 00:00"), "2026-02-28 00:00");
  EXPECT_EQ(renewal(last, "2026-02-28 00:00"), "2026-03-31 00:00");
  EXPECT_EQ(renewal(last, "2026-03-31 00:00"), "2026-04-30 00:00");
  EXPECT_EQ(renewal(last, "2028-02-28 12:00"), "2028-02-29 00:00");
  EXPECT_EQ(renewal({BudgetPeriod::Unit::month, 29}, "2028-02-01 00:00"), "2028-02-29 00:00");
  EXPECT_EQ(renewal({BudgetPeriod::Unit::month, 14}, "2026-12-14 00:00"), "2027-01-14 00:00");
  EXPECT_EQ(renewal(last, "1970-01-01 00:00"), "1970-01-31 00:00");
  EXPECT_EQ(last.longest(), 31 * 24h);
}

TEST_F(Calendar, Budget_RenewsAtLocalMidnight) {
  const BudgetPeriod daily{BudgetPeriod::Unit::day};
  EXPECT_EQ(daily.longest(), 24h);
  set_zone(kBerlin);
  EXPECT_EQ(renewal(daily, "2026-03-28 23:00"), "2026-03-29 22:00");
  EXPECT_EQ(renewal({}, "2026-10-01 00:00"), "2026-10-31 23:00");
  set_zone(kHavana);
  EXPECT_EQ(renewal(daily, "2026-03-07 12:00"), "2026-03-08 05:00");
  EXPECT_EQ(renewal({}, "2026-10-15 12:00"), "2026-11-01 04:00");
  set_zone(kSantiago);
  EXPECT_EQ(renewal(daily, "2026-04-04 12:00"), "2026-04-05 04:00");
  set_zone("EST5");
  EXPECT_EQ(renewal(daily, "1970-01-01 00:00"), "1970-01-01 05:00");
  EXPECT_EQ(renewal({}, "1970-01-01 00:00"), "1970-01-01 05:00");
}

TEST_F(Calendar, ConsecutivePeriods_HaveConsecutiveNumbers) {
  using enum BudgetPeriod::Unit;
  for (const char* zone : {"UTC0", kBerlin, kLordHowe, kHavana, kSantiago}) {
    set_zone(zone);
    for (const BudgetPeriod period : {BudgetPeriod{day}, {month, 1}, {month, 29}, {month, 30}, {month, 31}}) {
      for (const char* start : {"1969-12-01 00:00", "2027-06-01 00:00"}) {
        for (Nanoseconds time = utc(start); time < utc(start) + 400 * 24h;) {
          const Nanoseconds end = period.end_after(time);
          ASSERT_GT(end, time);
          ASSERT_LE(end - time, period.longest() + 1h);
          ASSERT_EQ(period.number_at(end - 1ns), period.number_at(time)) << zone << ' ' << minute_text(time);
          ASSERT_EQ(period.number_at(end), period.number_at(time) + 1) << zone << ' ' << minute_text(time);
          time = end;
        }
      }
    }
  }
}

}  // namespace
}  // namespace holdfast
