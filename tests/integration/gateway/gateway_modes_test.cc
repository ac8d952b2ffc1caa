// A real device, which may be of an earlier release, sends to both kinds of gateway through switches and kills.
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/gateway/posting_device.h"

namespace holdfast {
namespace {

class GatewayModes : public testing::TestWithParam<Transport>, public CustodyScene {
 protected:
  GatewayModes() : CustodyScene(GetParam()) {}
};
HOLDFAST_OVER_BOTH_TRANSPORTS(GatewayModes);

TEST_P(GatewayModes, SwitchingEachWayUnderLoad_LosesNothing) {
  configure_stateless(warehouse.table());
  gateway.start();
  PostingDevice device(*this, true);
  auto traffic = device.begin_traffic(200);
  ASSERT_EQ(stop(), 0);
  warehouse.stub().stop();
  start(warehouse.table());
  traffic.get();

  traffic = device.begin_traffic(200);
  ASSERT_EQ(stop(), 0);
  EXPECT_LT(warehouse.distinct(), device.confirmed()) << "the hub has the only copy of some records";
  warehouse.stub().start();
  ASSERT_EQ(command({"sync"}).code, 0);
  std::filesystem::remove_all(office.directory / "gateway-state/custody");
  configure_stateless(warehouse.table());
  gateway.start();
  traffic.get();

  device.post(20);
  ASSERT_TRUE(device.drains());
  device.expect_all_at(warehouse);
  EXPECT_EQ(device.box.command({"audit"}).code, 0);
}

TEST_P(GatewayModes, Stick_WorksInBothModes_WithAndWithoutTheService) {
  PostingDevice device(*this, false);
  const auto round_trip = [&] {
    device.post(10);
    device.load();
    const ProgramAnswer unloaded = command({"carry", "unload", device.stick.path()});
    EXPECT_EQ(unloaded.code, 0) << unloaded.out << unloaded.err;
    device.load();
    EXPECT_TRUE(device.drains());
    device.expect_all_at(warehouse);
  };
  configure_stateless(warehouse.table());
  round_trip();
  configure(warehouse.table());
  round_trip();
  gateway.start();
  round_trip();
  EXPECT_EQ(count("taken"), 20U);
}

// The target is down for the first half, so kills meet both a growing and a draining spool.
TEST(GatewayKills, TwentyUnderLoad_LoseNoRecordWithAReceipt) {
  CustodyScene hub;
  hub.warehouse.stub().stop();
  hub.start(hub.warehouse.table());
  PostingDevice device(hub, true);
  for (int kills = 0; kills < 20 && !HasFailure(); ++kills) {
    if (kills == 10) hub.warehouse.stub().start();
    const auto traffic = device.begin_traffic(50);
    hub.gateway.program.kill();
    hub.gateway.start();
  }
  ASSERT_TRUE(device.drains());
  device.expect_all_at(hub.warehouse);
  EXPECT_EQ(hub.count("lost") + hub.count("quarantined"), 0U);
  EXPECT_EQ(hub.command({"audit"}).code, 0);
}

}  // namespace
}  // namespace holdfast
