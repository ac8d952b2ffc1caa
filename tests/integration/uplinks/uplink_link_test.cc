// Budgets, schedules and changes of route between network namespaces, judged by the kernel's interface counters.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <thread>

#include "tests/support/patience.h"
#include "tests/support/uplink/uplink_rig.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kOverSatellite = "uplinks = [\"satellite\"]";
constexpr auto kLimit = 90s;
// How long a link is watched for traffic that must not occur. The idle_bytes benchmark watches for longer.
constexpr auto kWatch = 1s;

// The link's counter at the end of the watch, or as soon as it changes.
std::uint64_t watch(const NetworkLink& link) {
  const std::uint64_t before = link.bytes();
  stays([&] { return link.bytes() == before; }, kWatch);
  return link.bytes();
}

class Rig : public UplinkRig {
 public:
  // Every start reads the whole journal, so a small one saves most of the processor time.
  void start(const std::string& uplinks) { UplinkRig::start(uplinks, "journal_bytes = \"4MiB\""); }
  testing::AssertionResult wait_until(const std::function<bool()>& condition, Nanoseconds pause = 10ms) {
    if (eventually(condition, kLimit, pause)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << json_text(box().status());
  }
  testing::AssertionResult carries(const NetworkLink& link, std::uint64_t bytes) {
    return wait_until([&] { return link.bytes() >= bytes; }) << "\ncarried " << link.bytes() << " of " << bytes;
  }
  testing::AssertionResult stores(RemoteServer& server, const char* subject, std::uint64_t count) {
    return wait_until([&] { return server.count(subject) == count; }, 100ms) << "\nstored " << server.count(subject);
  }
  testing::AssertionResult disconnects() {
    return wait_until([&] { return !is_connected(); }, 100ms);
  }
  // The link carries at least `bytes`, and then falls silent.
  testing::AssertionResult stops_after(const NetworkLink& link, std::uint64_t bytes) {
    if (testing::AssertionResult reached = carries(link, bytes); !reached) return reached;
    return wait_until(
        [&] {
          const std::uint64_t before = link.bytes();
          return !is_connected() && watch(link) == before;
        },
        100ms);
  }
  std::uint64_t spent() { return uplink_status("satellite")["budget"]["spent_bytes"].count(); }
  void restart() {
    box().kill9();
    box().start();
  }
};

// Cases mostly wait, so those of one test run on parallel threads, each with its own rig.
class UplinkLink : public testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = why_no_namespaces(); !why.empty()) GTEST_SKIP() << why;
  }
};

struct BudgetCase {
  std::string name;
  RemoteType type;
  LinkMedium medium;
  std::string interface_key;
  std::uint64_t reserve_percent;
};

void spend_budget_with_kills(const BudgetCase& chosen) {
  SCOPED_TRACE(chosen.name);
  constexpr std::uint64_t kBudget = 20'000'000, kPercent = kBudget / 100, kKills = 20;
  constexpr std::uint64_t kRecordBytes = 8000, kBacklog = 2600, kAlarms = 600;
  const std::uint64_t reserve = chosen.reserve_percent * kPercent, general = kBudget - reserve;
  Rig rig;
  NetworkLink& link = rig.add_link({"sat0", chosen.medium, {.bytes_per_second = 16e6, .queue_bytes = 1 << 20}});
  RemoteServer& server = rig.add_target(chosen.type, kOverSatellite);
  link.down();
  rig.start(uplink_table("satellite", fmt::format("budget = \"20MB/month\"\nkeep_for_urgent = \"{}%\"\n{}",
                                                  chosen.reserve_percent, chosen.interface_key)));
  rig.post(kBulk, kBacklog, kRecordBytes);
  link.up();

  for (std::uint64_t kill = 1; kill <= kKills; ++kill) {
    ASSERT_TRUE(rig.carries(link, general * kill / (kKills + 4))) << "before kill " << kill;
    rig.restart();
  }
  ASSERT_TRUE(rig.stops_after(link, 70 * kPercent));
  const std::uint64_t before_alarms = link.bytes();
  EXPECT_LE(before_alarms, general + 2 * kPercent);
  EXPECT_LT(server.count(kBulk), kBacklog);

  // These are more than the reserve holds.
  rig.post(kUrgent, kAlarms, kRecordBytes);
  ASSERT_TRUE(rig.stops_after(link, before_alarms + reserve * 9 / 10));
  EXPECT_LE(link.bytes(), 102 * kPercent);
  EXPECT_GE(server.count(kUrgent) * kRecordBytes, reserve * 3 / 4);
  EXPECT_LT(server.count(kUrgent), kAlarms);
  fmt::print("{}: {} bytes for the backlog, {} in all\n", chosen.name, before_alarms, link.bytes());

  rig.uplink_command({"open", "satellite", "--bytes", "50MB"});
  EXPECT_TRUE(rig.stores(server, kUrgent, kAlarms));
  EXPECT_TRUE(rig.stores(server, kBulk, kBacklog));
}

TEST_F(UplinkLink, TwentyKills_NeitherOverspendNorWasteTheBudget) {
  if (const std::string why = why_no_remote(RemoteType::http); !why.empty()) GTEST_SKIP() << why;
  const std::string interface = "interface = \"sat0\"";
  std::deque<std::jthread> threads;
  for (const BudgetCase& chosen : {BudgetCase{"interface", RemoteType::nats, LinkMedium::ethernet, interface, 20},
                                   {"sockets", RemoteType::http, LinkMedium::modem, "", 20},
                                   {"interface, no reserve", RemoteType::http, LinkMedium::modem, interface, 0},
                                   {"sockets, no reserve", RemoteType::nats, LinkMedium::ethernet, "", 0}})
    threads.emplace_back(spend_budget_with_kills, chosen);
}

void deliver_once_with_a_budget(RemoteType type) {
  SCOPED_TRACE(remote_type_name(type));
  Rig rig;
  const NetworkLink& link = rig.add_link({"sat0"});
  RemoteServer& server = rig.add_target(type, kOverSatellite);
  rig.start(uplink_table("satellite", "budget = \"300MB/month\""));
  rig.post(kBulk, 3, 1000);
  EXPECT_EQ(watch(link), 0u) << "a few ordinary records wait for `gather`";

  rig.post(kUrgent, 200, 1000);
  ASSERT_TRUE(rig.stores(server, kUrgent, 200));
  ASSERT_TRUE(rig.stores(server, kBulk, 3));
  ASSERT_TRUE(rig.stops_after(link, 203'000));
  const auto carried = static_cast<double>(link.bytes());
  EXPECT_NEAR(static_cast<double>(rig.spent()), carried, 0.02 * carried);
}

TEST_F(UplinkLink, EveryTargetType_ConnectsOnlyToDeliver_AndIsCounted) {
  const auto types = {RemoteType::nats_tls, RemoteType::http, RemoteType::s3, RemoteType::postgres, RemoteType::mysql};
  for (const RemoteType type : types) {
    if (const std::string why = why_no_remote(type); !why.empty()) GTEST_SKIP() << why;
  }
  std::deque<std::jthread> threads;
  for (const RemoteType type : types) threads.emplace_back(deliver_once_with_a_budget, type);
}

TEST_F(UplinkLink, OutsideItsHours_CarriesNothingUntilItIsOpened) {
  Rig rig;
  const NetworkLink& link = rig.add_link({"sat0", LinkMedium::ethernet});
  RemoteServer& server = rig.add_target(RemoteType::nats, kOverSatellite);
  rig.start(uplink_table("satellite", closed_hours()));
  rig.post(kBulk, 100, 1000);
  rig.post(kUrgent, 1, 100);
  rig.restart();
  EXPECT_EQ(watch(link), 0u);
  EXPECT_EQ(rig.uplink_status("satellite")["state"].text(), "closed");

  rig.uplink_command({"open", "satellite", "--for", "1h"});
  ASSERT_TRUE(rig.stores(server, kBulk, 100));
  ASSERT_TRUE(rig.stores(server, kUrgent, 1));

  rig.uplink_command({"close", "satellite"});
  ASSERT_TRUE(rig.disconnects());
  const std::uint64_t carried = link.bytes();
  rig.post(kUrgent, 1, 100);
  EXPECT_EQ(watch(link), carried);
}

// A device with a backlog, whose preferred link is down.
struct Truck : Rig {
  Truck(const std::string& satellite_keys, std::uint64_t backlog) {
    depot.down();
    start(uplink_table("depot", "interface = \"wlan0\"") +
          uplink_table("satellite", "interface = \"sat0\"\n" + satellite_keys));
    post(kBulk, backlog, 1000);
  }

  NetworkLink& satellite = add_link({"sat0", LinkMedium::modem, {200e3, 10ms}});
  NetworkLink& depot = add_link({"wlan0", LinkMedium::ethernet, {2e6}, 10});
  RemoteServer& server = add_target(RemoteType::nats, R"(uplinks = ["depot", "satellite"])");
};

TEST_F(UplinkLink, DepotAppears_TrafficMovesThere_AndBackWhenItGoes) {
  // The server may go on retransmitting to the abandoned connection for a while.
  constexpr std::uint64_t kStragglers = 8000, kBacklog = 2000;
  Truck truck("budget = \"300MB/month\"", kBacklog);
  ASSERT_TRUE(truck.carries(truck.satellite, 100'000));

  truck.depot.up();
  ASSERT_TRUE(truck.carries(truck.depot, 600'000));
  const std::uint64_t carried = truck.satellite.bytes(), spent = truck.spent();
  EXPECT_GE(spent, 100'000u);
  ASSERT_TRUE(truck.carries(truck.depot, 1'600'000));
  EXPECT_LE(truck.satellite.bytes(), carried + kStragglers);
  EXPECT_LE(truck.spent(), spent + kStragglers);

  truck.depot.down();
  truck.post(kFresh, 100, 1000);
  ASSERT_TRUE(truck.carries(truck.satellite, carried + 80'000));
  EXPECT_TRUE(truck.wait_until([&] { return truck.spent() >= spent + 60'000; }));

  truck.depot.up();
  EXPECT_TRUE(truck.stores(truck.server, kBulk, kBacklog));
  EXPECT_TRUE(truck.stores(truck.server, kFresh, 100));
}

TEST_F(UplinkLink, ClosedSatellite_CarriesNothingWhileTheDepotIsDown) {
  constexpr std::uint64_t kBacklog = 1000;
  Truck truck(closed_hours(), kBacklog);
  EXPECT_EQ(watch(truck.satellite), 0u);

  truck.depot.up();
  ASSERT_TRUE(truck.carries(truck.depot, 200'000));
  truck.depot.down();
  EXPECT_EQ(watch(truck.satellite), 0u) << "the open connection followed the route";

  truck.depot.up();
  EXPECT_TRUE(truck.stores(truck.server, kBulk, kBacklog));
  EXPECT_EQ(truck.satellite.bytes(), 0u);
}

}  // namespace
}  // namespace holdfast
