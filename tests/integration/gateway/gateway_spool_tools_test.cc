// `carry unload` and `gateway init` for a gateway with a spool (rules C9, C12 and C13).
#include <gtest/gtest.h>

#include <filesystem>
#include <random>

#include "appliance/gateway/service/carried_messages.h"
#include "crypto/text.h"
#include "tests/integration/gateway/posting_device.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

// The parameter says whether the service runs.
class UnloadIntoSpool : public testing::TestWithParam<bool>, public CustodyScene {
 protected:
  void set_up_hub(const std::string& tables, const std::string& spool = "") {
    configure(tables, spool);
    if (GetParam()) gateway.start();
  }
  Json unload(int code) const {
    const ProgramAnswer answer = command({"carry", "unload", device.stick.path(), "--json"});
    EXPECT_EQ(answer.code, code) << answer.out << answer.err;
    return parse_json(answer.out).value_or(Json());
  }

  PostingDevice device{*this, false};
};
INSTANTIATE_TEST_SUITE_P(ServiceRuns, UnloadIntoSpool, testing::Bool());

TEST_P(UnloadIntoSpool, TwiceWithATargetDown_StoresEachRecordOnce_AndSaysWhatWaits) {
  webhook.stub().stop();
  set_up_hub(warehouse.table() + webhook.table());
  device.post(30, "/reading", 5000);  // more than one control request holds
  device.load();
  const TemporaryDirectory copy;
  std::filesystem::copy(device.stick.path(), copy.path(), std::filesystem::copy_options::recursive);

  const Json first = unload(0);
  EXPECT_TRUE(first["custody"].flag() && first["safe_to_remove"].flag());
  EXPECT_EQ(first["delivered_records"].count(), 30U);
  EXPECT_EQ(first["files_left"].count(), 0U);
  EXPECT_TRUE(has(json_text(first["waiting"]), R"("target":"webhook","records":30)")) << json_text(first);
  device.expect_all_at(warehouse);
  const ProgramAnswer second = command({"carry", "unload", copy.path()});
  EXPECT_EQ(second.code, 0) << second.err;
  EXPECT_TRUE(has(second.out, "Stored 30 records") && has(second.out, "webhook has 30 records waiting")) << second.out;
  device.load();
  EXPECT_TRUE(device.drains());
  EXPECT_EQ(warehouse.stored().size(), 30U);

  gateway.program.kill();
  webhook.stub().start();
  EXPECT_TRUE(unload(0)["waiting"].list().empty());
  device.expect_all_at(webhook);
  EXPECT_EQ(webhook.stored().size(), 30U);
}

TEST_P(UnloadIntoSpool, ForbiddenRecordStaysOnTheStick_AndAnUnroutedOneIsQuarantined) {
  office.enroll(device.identity.line("reading event"));
  set_up_hub(warehouse.table() + route({"reading", "secret"}, {"warehouse"}));
  for (const char* path : {"/reading", "/event", "/secret"}) device.post(1, path);
  device.load();
  const Json first = unload(75);
  EXPECT_EQ(first["returned_records"].count(), 1U);
  EXPECT_EQ(first["quarantined_records"].count(), 1U);
  EXPECT_TRUE(has(json_text(first["findings"]), "subject_forbidden"));

  office.enroll(device.identity.line());
  EXPECT_EQ(command({"reload"}).code, GetParam() ? 0 : 75);
  const Json second = unload(0);
  EXPECT_EQ(second["already_unloaded_records"].count(), 2U);
  EXPECT_EQ(second["quarantined_records"].count(), 1U);
  EXPECT_TRUE(warehouse.gets(2));
}

TEST_P(UnloadIntoSpool, RecordInParts_IsStoredWhenItIsWhole) {
  set_up_hub(warehouse.table());
  device.post(1, "/photo", 900'000);
  int trips = 0;
  for (bool is_stored = false; !is_stored && trips < 6; ++trips) {
    device.load({"--max-size", "500kB"});
    is_stored = unload(0)["delivered_records"].count() == 1;
  }
  EXPECT_GT(trips, 1);
  device.load();
  EXPECT_TRUE(device.drains());
  device.expect_all_at(warehouse);
}

TEST_P(UnloadIntoSpool, FullSpool_ConfirmsOnlyWhatItHasStored) {
  warehouse.stub().stop();
  set_up_hub(warehouse.table(), "max_records = 40");
  device.post(60);
  device.load();
  const Json first = unload(75);
  EXPECT_TRUE(has(json_text(first["findings"]), "gateway_busy"));
  device.load();
  EXPECT_TRUE(eventually([&] { return device.confirmed() == first["delivered_records"].count(); }));

  gateway.program.kill();
  warehouse.stub().start();
  set_up_hub(warehouse.table());
  device.load({"--again"});
  unload(0);
  device.expect_all_at(warehouse);
}

TEST(CarryStore, StoresOnlyAnAuthenticAndWholeMessage) {
  CustodyScene hub;
  hub.start(hub.warehouse.table());
  const auto store = [&](ByteView message) {
    return send_carried_message(**ControlClient::connect(hub.gateway.config_file() + ".sock"), message, 1).ok();
  };
  TestDevice late{"truck-3"};
  const Bytes bundle = late.seal(hub.office.key, CustodyScene::readings(late, 1));
  EXPECT_FALSE(store(bundle));
  hub.office.enroll(late.line());
  std::mt19937_64 random(test_seed());
  for (int round = 0; round < 50; ++round) {
    Bytes damaged = bundle;
    ++damaged[random() % damaged.size()];
    EXPECT_FALSE(store(damaged));
    EXPECT_FALSE(store(ByteView(bundle).first(random() % bundle.size())));
  }
  EXPECT_FALSE(hub.ask("carry store", Json::Fields{{"data", "?"}, {"last", true}}).ok());
  EXPECT_FALSE(hub.ask("carry store", Json::Fields{{"data", ""}, {"last", true}}).ok());
  EXPECT_FALSE(hub.ask("carry store", Json::Fields{{"data", to_base64(bundle)}, {"offset", 1}, {"last", true}}).ok());
  EXPECT_EQ(hub.count("taken"), 0U);
  EXPECT_TRUE(store(bundle));
  EXPECT_TRUE(hub.warehouse.gets(1));
}

TEST(GatewayInitSpool, IsWrittenOnlyOnRequest_WithItsKeyAndAWarning) {
  const TemporaryDirectory directory;
  const auto init = [&](const std::string& name, std::vector<std::string> words) {
    words.insert(words.begin(), {holdfast_binary(), "gateway", "init", directory / name, "--to", directory / "out"});
    return run_program(words);
  };
  const ProgramAnswer plain = init("plain", {});
  EXPECT_TRUE(has(plain.out, "Start the gateway") && !has(plain.out, "only copy")) << plain.out;
  EXPECT_FALSE(has(file_text(directory / "plain/gateway.toml"), "[spool]"));
  EXPECT_FALSE(std::filesystem::exists(directory / "plain/gateway-spool.key"));

  const ProgramAnswer made = init("hub", {"--spool"});
  ASSERT_EQ(made.code, 0) << made.err;
  EXPECT_TRUE(has(made.out, "Back it up: the hub has the only copy")) << made.out;
  EXPECT_TRUE(has(run_program({holdfast_binary(), "check", "-c", directory / "hub/gateway.toml"}).out, "with a spool"));

  std::filesystem::create_directory(directory / "used");
  replace_file(directory / "used/gateway-spool.key", "mine");
  EXPECT_NE(init("used", {"--spool"}).code, 0);
  EXPECT_EQ(file_text(directory / "used/gateway-spool.key"), "mine");
  EXPECT_FALSE(std::filesystem::exists(directory / "used/gateway.key"));
}

}  // namespace
}  // namespace holdfast
