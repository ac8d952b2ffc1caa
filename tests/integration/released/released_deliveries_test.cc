// Refills by the delivery times that a released device and a released hub noted (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedDeliveries : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("deliveries"));
    set_clock(std::chrono::hours(5) + std::chrono::minutes(10));
    std::filesystem::create_directory(path("out"));
  }

  void configure_device(const std::string& target, const std::string& site) {
    box.configure({.tables = target, .spool = std::string(kFixtureJournal) + "\nkeep_delivered = '30d'", .site = site});
  }
  void use_device_alone() {
    replace("state", "state-alone");
    configure_device(api.target("out") + "ignores_repeats = true\n", "test");
  }
  void use_hub() {
    configure_device(office_target() + fmt::format("url = 'http://127.0.0.1:{}'\n", port), "truck");
    configure_gateway(fmt::format(
        "listen = '127.0.0.1:{}'\n[spool]\nkey_file = 'hub.key'\n{}\n[control]\nsocket = 'hub.sock'\n"
        "{}ignores_repeats = true\n{}"
        "[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\ndatabase = 'db'\nuser = 'db'\n"
        "[[target.table]]\ntable = 'orders'\ncolumns = {{ id = 'key', amount = 'field:amount' }}\n{}{}",
        port, kFixtureJournal, hub.target("api"), file_target("out", path("out")), free_port(),
        route({"orders"}, {"db"}), route({">"}, {"api", "out"})));
  }
  // Lets the device call until the hub has no open request.
  void finish_requests() const {
    ASSERT_TRUE(eventually([&] {
      run_staged({"sync", "--report"});
      const std::string states = summary(staged_gateway({"refill", "list"}));
      return states.find("waiting") == std::string::npos && states.find("sending") == std::string::npos;
    }));
  }
  static std::string summary(const Json& list) {
    std::string text;
    for (const Json& refill : list["refills"].list()) {
      text += refill["state"].text();
      for (const char* flag : {"by_delivery", "replaces", "unchecked", "only_too_early"})
        text += refill[flag].flag() ? fmt::format(" {}", flag) : "";
      text += ';';
    }
    return text;
  }

  const int port = free_port();
  Program gateway;
};

TEST_P(ReleasedDeliveries, WaitingRefill_SendsWhatWasDeliveredInItsPeriod) {
  use_device_alone();
  EXPECT_EQ(run_staged({"sync"}).code, 1) << "it raises the alert for the earlier, incomplete refill";
  staged({"sync"});
  EXPECT_EQ(api.take(), messages("live", 4, 5));
  EXPECT_EQ(summary(staged({"refill", "list"})), "incomplete unchecked;done by_delivery;");
}

TEST_P(ReleasedDeliveries, Marks_ExcludeEarlierDeliveriesFromANewRefill) {
  use_device_alone();
  std::filesystem::remove(path("state/refills.state"));
  staged({"refill", "start", "--target", "out", "--delivered-since", "4h"});
  staged({"sync"});
  EXPECT_EQ(api.take(), messages("live", 4, 5));
}

TEST_P(ReleasedDeliveries, HubsWaitingRequest_BringsWhatWasDeliveredInItsPeriod) {
  use_hub();
  EXPECT_EQ(summary(staged_gateway({"refill", "list"})),
            "incomplete unchecked only_too_early;waiting by_delivery;waiting replaces;");
  ASSERT_NO_FATAL_FAILURE(start_staged_gateway(gateway, port));
  ASSERT_NO_FATAL_FAILURE(finish_requests());
  EXPECT_EQ(hub.take(), messages("live", 2, 3, "truck"));
  EXPECT_EQ(summary(staged_gateway({"refill", "list"})),
            "incomplete unchecked only_too_early;done by_delivery;done replaces;");
}

// Message 3 reached the hub together with message 2, which was requeued.
TEST_P(ReleasedDeliveries, HubsMarks_TraceARequeuedRecordToItsArrival) {
  std::filesystem::remove_all(path("gateway-state/refills"));
  use_hub();
  staged_gateway({"refill", "start", "--site", "truck", "--target", "api", "--delivered-since", "1h"});
  ASSERT_NO_FATAL_FAILURE(start_staged_gateway(gateway, port));
  ASSERT_NO_FATAL_FAILURE(finish_requests());
  EXPECT_EQ(hub.take(), messages("live", 2, 3, "truck"));
}

TEST_P(ReleasedDeliveries, HubsDropNotes_KeepEachRecordFromTheTargetsForWhichItWasDiscarded) {
  replace("state", "state-dropped");
  replace("gateway-state", "gateway-dropped");
  use_hub();
  for (const char* target : {"api", "out"})
    staged_gateway({"refill", "start", "--site", "truck", "--target", target, "--since", "1d"});
  ASSERT_NO_FATAL_FAILURE(start_staged_gateway(gateway, port));
  ASSERT_NO_FATAL_FAILURE(finish_requests());
  EXPECT_EQ(hub.take(), messages("live", 1, 1, "truck"));
  EXPECT_EQ(staged_gateway({"refill", "list"})["refills"].list().at(1)["sent"].count(), 2U);

  staged_gateway({"refill", "start", "--site", "truck", "--target", "api", "--since", "1d", "--include-dropped"});
  ASSERT_NO_FATAL_FAILURE(finish_requests());
  EXPECT_EQ(hub.take(), messages("live", 1, 3, "truck"));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedDeliveries, testing::Values("0.7.0"));

}  // namespace
}  // namespace holdfast
