// A real device, which may be of an earlier release, sends to both kinds of gateway through switches and kills.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

#include "forwarder/bundle/part.h"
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

TEST_P(GatewayModes, BundleAndOffer_GetAReplyInTheirOwnVersion) {
  start(warehouse.table());
  for (const MessageVersion version : {MessageVersion::v1, MessageVersion::v2}) {
    const Channel channel(ChannelSide::device, truck.key, office.key.public_key(), version);
    const DueRecord record = readings(truck, 1).front();
    const Delivery delivery{&record, ""};
    const BundleOrigin origin{truck.site, truck.site};
    for (const Bytes& request :
         {seal_bundle(channel, origin, {&delivery, 1}, false), SplitRecord(origin, record).seal_offer(channel)}) {
      const auto reply = read_message_header(ask_gateway(url, channel.device(), request));
      ASSERT_TRUE(std::holds_alternative<MessageHeader>(reply));
      EXPECT_EQ(std::get<MessageHeader>(reply).version, version);
    }
  }
  EXPECT_TRUE(warehouse.gets(2));
}

// The gateway runs HOLDFAST_GATEWAY_PROGRAM until it is upgraded.
class OlderGateway : public GatewayModes {
 protected:
  static constexpr std::size_t kBytesInParts = 300'000;

  void SetUp() override {
    if (released_ == nullptr) GTEST_SKIP() << "HOLDFAST_GATEWAY_PROGRAM does not name a released program";
    configure_stateless(warehouse.table());
  }
  std::vector<std::string> released(std::vector<std::string> words) const {
    words.insert(words.begin(), released_);
    words.insert(words.end(), {"--config", gateway.config_file()});
    return words;
  }

 private:
  const char* const released_ = std::getenv("HOLDFAST_GATEWAY_PROGRAM");
};
HOLDFAST_OVER_BOTH_TRANSPORTS(OlderGateway);

TEST_P(OlderGateway, ByLink_GetsNothing_UntilItIsUpgraded) {
  const std::string log = office.directory / "released.log";
  PostingDevice device(*this, true);
  gateway.program.start(released({"gateway"}), {log, log});
  ASSERT_TRUE(eventually([&] { return gateway.get("/ready").status == 200; })) << file_text(log);
  device.post(10);
  device.post(1, "/photo", kBytesInParts);
  ASSERT_TRUE(eventually([&] { return device.box.target("office")["code"].text() == "bundle_version"; }))
      << pretty_json_text(device.box.status());
  EXPECT_TRUE(has(device.box.command({"status"}).out, "older release"));
  EXPECT_EQ(device.box.status()["backlog"]["records"].count(), 11U);
  EXPECT_EQ(warehouse.distinct(), 0U);
  EXPECT_EQ(command({"status"}).code, 75);
  ASSERT_EQ(stop(), 0);
  gateway.start();
  ASSERT_TRUE(device.drains());
  device.expect_all_at(warehouse);
  EXPECT_EQ(warehouse.stored().size(), 11U);
}

TEST_P(OlderGateway, ByStick_LeavesTheFiles_UntilItIsUpgraded) {
  PostingDevice device(*this, false);
  device.post(10);
  device.load();
  const ProgramAnswer refused = run_program(released({"carry", "unload", device.stick.path()}));
  EXPECT_EQ(refused.code, 1);
  EXPECT_TRUE(has(refused.out + refused.err, "upgrade holdfast here")) << refused.out << refused.err;
  device.load();
  EXPECT_EQ(device.box.status()["backlog"]["records"].count(), 10U);
  EXPECT_EQ(command({"carry", "unload", device.stick.path()}).code, 0);
  device.load();
  ASSERT_TRUE(device.drains());
  device.expect_all_at(warehouse);
  EXPECT_EQ(warehouse.stored().size(), 10U);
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
