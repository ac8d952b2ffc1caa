// Reports that arrive while a gateway is starting, and the records that it delivers before it has stored them.
#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "appliance/gateway/fleet/fleet_service.h"
#include "tests/support/patience.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

class DeferredReport : public testing::Test {
 protected:
  explicit DeferredReport(bool by_stick = false) : gateway(options(by_stick), log) {}

  FleetOptions options(bool by_stick = false) const {
    FleetOptions made{{{}, "", directory / "fleet.db"}};
    made.contact_every = Nanoseconds(1);
    made.by_stick = by_stick;
    made.awaits_hub = true;
    return made;
  }
  ReportStamp report(std::uint64_t backlog, std::uint64_t next_sequence) {
    return report_to(gateway, backlog, next_sequence);
  }
  ReportStamp report_to(FleetService& receiver, std::uint64_t backlog, std::uint64_t next_sequence) const {
    DeviceHealth health{};
    health.version = "1.2.3";
    health.backlog_records = backlog;
    health.stamp = ReportStamp{7, 1, next_sequence, next_sequence, made_at};
    health.totals = SpoolTotals{.spool = 7, .made_at = made_at, .knows_time = true, .taken = next_sequence - 1};
    receiver.note_bundle(device.key, device.site, health);
    return *health.stamp;
  }
  void conclude(const std::vector<FleetOutcome>& outcomes, const std::optional<ReportStamp>& stamp = {}) {
    (void)gateway.note_outcomes(device.key, device.site, outcomes, stamp);
  }
  void deliver_range(std::uint64_t first, std::uint64_t records, const ReportStamp& stamp) {
    std::vector<FleetOutcome> outcomes(records, {"a"});
    for (std::uint64_t place = 0; place < records; ++place) outcomes[place].sequence = first + place;
    conclude(outcomes, stamp);
  }
  // The row once it shows every earlier write: the store keeps their order, and the other device's comes last.
  FleetRow row_after_start() {
    gateway.put_hub({1, system_clock().wall().since_1970});
    gateway.note_bundle(other.key, other.site, std::nullopt);
    EXPECT_TRUE(eventually([&] { return gateway.view({&other, 1}).totals.never_seen == 0; }));
    const FleetView view = gateway.view({&device, 1});
    return *std::ranges::find(view.rows, device.site, &FleetRow::site);
  }
  static std::uint64_t backlog_of(const FleetRow& row) { return row.health ? row.health->backlog_records : UINT64_MAX; }
  bool is_complete(const FleetRow& row) const { return row.balance.complete_until >= Nanoseconds(made_at); }

  const std::chrono::seconds made_at = std::chrono::floor<std::chrono::seconds>(system_clock().wall().since_1970);
  const FleetMember device{PublicKey{{1}}, "truck"}, other{PublicKey{{2}}, "boat"};
  TemporaryDirectory directory;
  Log log{LogLevel::error, LogFormat::text};
  FleetService gateway;
};

TEST_F(DeferredReport, RecordsThatTravelWithIt_EmptyTheBacklog_AndCompleteTheSite) {
  conclude({{"a", 1}, {"a", 2}}, report(2, 3));
  const FleetRow row = row_after_start();
  EXPECT_EQ(backlog_of(row), 0U);
  EXPECT_TRUE(is_complete(row));
}

TEST_F(DeferredReport, RecordsOfLaterMessages_AreSubtracted_ButProveNoTime) {
  conclude({{"a", 1}}, report(3, 4));
  for (const std::uint64_t sequence : {2U, 3U}) {
    gateway.note_bundle(device.key, device.site, std::nullopt);
    conclude({{"a", sequence}});
  }
  gateway.note_bundle(device.key, device.site, std::nullopt);
  const FleetRow row = row_after_start();
  EXPECT_EQ(backlog_of(row), 0U);
  EXPECT_FALSE(is_complete(row));
}

TEST_F(DeferredReport, HeldRejectedAndNewerRecords_AreNotSubtracted) {
  conclude({{"a", 1}, {"a", 2, "subject_forbidden"}, {"b", 3, "", 0, true}, {"c", 4}}, report(3, 4));
  const FleetRow row = row_after_start();
  EXPECT_EQ(backlog_of(row), 2U);
  EXPECT_EQ(row.refused, std::vector<std::string>{"subject_forbidden"});
  EXPECT_FALSE(is_complete(row));
}

TEST_F(DeferredReport, RecordsBeforeANewerReport_AreNotSubtractedFromIt) {
  conclude({{"a", 1}, {"a", 2}}, report(2, 3));
  conclude({{"a", 3}}, report(3, 6));
  const FleetRow row = row_after_start();
  EXPECT_EQ(backlog_of(row), 2U);
  EXPECT_FALSE(is_complete(row));
}

TEST_F(DeferredReport, RecordsBeforeANewerReportToAnotherGateway_AreNotSubtractedFromIt) {
  conclude({{"a", 1}, {"a", 2}}, report(2, 3));
  FleetService second({options().place}, log);
  report_to(second, 3, 6);
  ASSERT_TRUE(eventually([&] { return gateway.view({&device, 1}).totals.backlog_records == 3; }));
  EXPECT_EQ(backlog_of(row_after_start()), 3U);
}

TEST_F(DeferredReport, RecordsOfReplacedReports_DoNotCountTowardsTheLimit) {
  constexpr std::uint64_t kRecords = 1000;
  for (std::uint64_t first = 1; first < 50 * kRecords; first += kRecords)
    deliver_range(first, kRecords, report(kRecords, first + kRecords));
  EXPECT_EQ(backlog_of(row_after_start()), 0U);
}

TEST_F(DeferredReport, RecordsBeyondTheLimit_StayInTheBacklog) {
  const ReportStamp stamp = report(21'000, 21'001);
  for (std::uint64_t first = 1; first < 21'000; first += 1000) deliver_range(first, 1000, stamp);
  const FleetRow row = row_after_start();
  EXPECT_EQ(backlog_of(row), 1000U);
  EXPECT_FALSE(is_complete(row));
}

TEST_F(DeferredReport, RecordWithAnUntrustedTime_IsCountedOnce) {
  FleetOutcome outcome{"a", 1};
  outcome.has_untrusted_time = true;
  conclude({outcome}, report(1, 2));
  EXPECT_EQ(row_after_start().balance.untrusted_times, 1U);
}

class DeferredStickReport : public DeferredReport {
 protected:
  DeferredStickReport() : DeferredReport(true) {}
};

TEST_F(DeferredStickReport, RepeatInAnotherFile_DoesNotCompleteTheSite) {
  conclude({{"a", 1}}, report(2, 3));
  gateway.end_file();
  conclude({{"a", 1}});
  const FleetRow row = row_after_start();
  EXPECT_EQ(backlog_of(row), 2U);
  EXPECT_FALSE(is_complete(row));
}

}  // namespace
}  // namespace holdfast
