// Records in parts, between real processes and over both transports.
#include <gtest/gtest.h>

#include "forwarder/bundle/part.h"
#include "forwarder/settings/quantity.h"
#include "tests/integration/camera_scene.h"
#include "tests/support/servers/s3_stub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kPhoto = "/photo/1";
constexpr std::uint64_t kNoUpload = 30'000;  // some connections and offers

std::string on_budget(const std::string& budget) {
  return "uplinks = [\"cell\"]\n[[uplink]]\nname = \"cell\"\ngather = 0\nbudget = \"" + budget + "\"\n";
}

void expect_photo(const CameraScene& scene, const std::string& photo, const std::string& path = kPhoto) {
  ASSERT_TRUE(scene.endpoint.gets(path)) << scene.camera.box.log() << scene.gateway.log();
  EXPECT_TRUE(scene.endpoint.arrival(path).request.body == photo) << path;
}

bool carries(const FlakyLink& link, std::uint64_t bytes) {
  return eventually([&] { return link.bytes() >= bytes; }, kPatience);
}

using LargeRecords = testing::TestWithParam<Transport>;
HOLDFAST_OVER_BOTH_TRANSPORTS(LargeRecords);

TEST_P(LargeRecords, PhotoAndArchive_ArriveWhole_ForLittleMoreThanTheirCompressedSize) {
  CameraScene scene({GetParam()});
  scene.start();
  const std::string photo = random_photo(5'000'000);
  scene.camera.post(kPhoto, photo, "Idempotency-Key: snap-1\r\nX-Camera: north\r\n");
  expect_photo(scene, photo);
  ASSERT_TRUE(scene.camera.drains());
  const std::uint64_t for_photo = scene.link.bytes();
  EXPECT_LT(for_photo, photo.size() * 102 / 100);
  const StubRequest request = scene.endpoint.arrival(kPhoto).request;
  EXPECT_EQ(request.header("x-camera"), "north");
  EXPECT_EQ(request.header("holdfast-site"), "camera-1");
  EXPECT_TRUE(has(request.header("idempotency-key"), "snap-1")) << request.header("idempotency-key");

  // Larger than any bundle. Neither end compresses.
  std::string archive = random_photo(750'000, 4);
  const std::string line = random_photo(1000, 2);
  while (archive.size() < 34'000'000) archive += line;
  archive += random_photo(750'000, 3);
  scene.camera.post("/photo/archive", archive);
  expect_photo(scene, archive, "/photo/archive");
  ASSERT_TRUE(scene.camera.drains());
  EXPECT_LT(scene.link.bytes() - for_photo, 1'700'000U);
  EXPECT_TRUE(eventually([&] { return scene.cached_records() == 0; }));
  EXPECT_EQ(scene.endpoint.arrival(kPhoto).count, 1);
  EXPECT_EQ(scene.camera.count("delivered"), 2U);
}

TEST_P(LargeRecords, CutsAndKills_CostLittle_AndDoNotLengthenTheWaits) {
  CameraScene scene({GetParam(), 4'000'000, 600'000});
  scene.start();
  const std::string photo = random_photo(4'000'000);
  scene.camera.post(kPhoto, photo);
  ASSERT_TRUE(carries(scene.link, 700'000));
  scene.camera.box.kill9();
  scene.camera.start();
  ASSERT_TRUE(carries(scene.link, 1'400'000));
  scene.gateway.program.kill();
  scene.gateway.start();
  scene.link.cut();  // over NATS, only silence would tell
  // Backoffs that doubled with each cut would add up to more.
  ASSERT_TRUE(scene.endpoint.gets(kPhoto, 25s)) << scene.camera.state();
  expect_photo(scene, photo);
  EXPECT_GE(scene.link.cuts(), 6U);
  EXPECT_LT(scene.link.bytes(), photo.size() * 135 / 100);
}

TEST_P(LargeRecords, AlarmsAndReadings_PassAQueueOfPhotos_AndAHoldPausesThem) {
  CameraScene scene({GetParam(), 300'000});
  scene.start();
  const std::string photo = random_photo(17'000'000);  // more than the window
  scene.camera.post(kPhoto, photo);
  for (int number = 2; number <= 4; ++number)
    scene.camera.post(fmt::format("/photo/{}", number), photo.substr(0, 900'000));
  ASSERT_TRUE(carries(scene.link, 100'000));
  scene.camera.post("/reading/1", "21.5");
  scene.camera.post("/alarm/1", "fire");
  ASSERT_TRUE(scene.endpoint.gets("/alarm/1", 15s) && scene.endpoint.gets("/reading/1", 15s)) << scene.camera.state();
  EXPECT_TRUE(has(scene.camera.state(), "flowing")) << scene.camera.state();
  scene.camera.order("hold");
  scene.link.set_rate(5'000'000);
  ASSERT_TRUE(scene.camera.shows("held_by_operator"));
  EXPECT_TRUE(stays([&] { return !scene.endpoint.has(kPhoto) && !scene.endpoint.has("/photo/2"); }, 300ms));
  scene.link.set_rate(0);
  scene.camera.order("resume");
  expect_photo(scene, photo);
  ASSERT_TRUE(scene.camera.drains());
  EXPECT_LT(scene.link.bytes(), 19'700'000U * 102 / 100);
}

TEST_P(LargeRecords, OutageBehindTheGateway_CostsNoUpload_AndAFailedDeliveryIsRepeatedFromTheCache) {
  CameraScene scene({.transport = GetParam(), .device_keys = on_budget("5MB/day")});
  scene.endpoint.server.stop();
  scene.start();
  ASSERT_TRUE(eventually([&] { return has(scene.gateway.log(), "unreachable"); }));
  const std::string photo = random_photo(500'000);
  scene.camera.post(kPhoto, photo);
  ASSERT_TRUE(scene.camera.shows("at the gateway")) << scene.camera.state();
  EXPECT_LT(scene.link.bytes(), kNoUpload);

  scene.endpoint.status = 500;
  scene.endpoint.server.start();
  const auto was_refused_thrice = [&] {
    scene.camera.order("kick");
    return scene.endpoint.refused >= 3;
  };
  ASSERT_TRUE(eventually(was_refused_thrice, kPatience, 300ms)) << scene.camera.state();
  EXPECT_EQ(scene.camera.count("in_custody"), 1U);
  scene.endpoint.status = 204;
  ASSERT_TRUE(scene.camera.drains(true));
  expect_photo(scene, photo);
  EXPECT_LT(scene.link.bytes(), photo.size() + 3 * kNoUpload);
}

TEST(LargeRecordsOnABudget, RecordLargerThanTheBudget_MovesInSeveralPeriods_AndLeavesSomeForReadings) {
  CameraScene scene({.device_keys = on_budget("1MB/day")});
  scene.start();
  const std::string photo = random_photo(1'800'000);
  scene.camera.post(kPhoto, photo);
  for (int day = 1; day <= 2; ++day) {
    const std::uint64_t before = scene.link.bytes();
    ASSERT_TRUE(carries(scene.link, (day - 1) * 600'000U + 500'000U)) << day << scene.camera.state();
    ASSERT_TRUE(scene.camera.shows("\"budget\"")) << scene.camera.state();
    const std::string reading = fmt::format("/reading/{}", day);
    scene.camera.post(reading, "21.5");
    ASSERT_TRUE(scene.endpoint.gets(reading)) << scene.camera.state();
    EXPECT_LT(scene.link.bytes() - before, 800'000U);
    EXPECT_FALSE(scene.endpoint.has(kPhoto));
    ASSERT_EQ(scene.camera.box.command({"uplink", "set-spent", "cell", "0"}).code, 0);
  }
  expect_photo(scene, photo);
  EXPECT_LT(scene.link.bytes(), photo.size() * 105 / 100);
}

TEST(LargeRecordsOnABudget, KillAfterADelivery_DoesNotUploadThatRecordAgain) {
  CameraScene scene({.transport = Transport::http, .device_keys = on_budget("100MB/day")});
  scene.start();
  const std::string photo = random_photo(2'000'000);
  scene.camera.post(kPhoto, photo);
  expect_photo(scene, photo);
  ASSERT_TRUE(eventually([&] { return scene.cached_records() == 0; }, kPatience, 1ms));
  scene.camera.box.kill9();
  scene.camera.start();
  ASSERT_TRUE(scene.camera.drains());
  EXPECT_LT(scene.link.bytes(), photo.size() + (2 * kNoUpload));
}

TEST(LargeRecordsOnABudget, ReadingsForASlowTarget_LeaveTheOneConnectionToAPhotoInTurn) {
  CameraScene scene({.transport = Transport::http, .device_keys = on_budget("100MB/day")});
  scene.endpoint.delay = 4s;
  scene.start();
  const std::string photo = random_photo(3'000'000);
  int readings = 0;
  const auto photo_arrives_among_readings = [&] {
    scene.camera.post(fmt::format("/reading/{}", ++readings), "21.5");
    if (readings == 5) scene.camera.post(kPhoto, photo);
    return scene.endpoint.has(kPhoto);
  };
  // Limit: the readings must not hold the photo back for longer.
  ASSERT_TRUE(eventually(photo_arrives_among_readings, 60s, 1s)) << scene.camera.state();
  ASSERT_TRUE(scene.camera.drains()) << scene.camera.state();
  expect_photo(scene, photo);
}

TEST(LargeRecordsRefused, ForbiddenSubjectAndFullCache_CostNoUpload_AndHoldNothingElse) {
  CameraScene scene({.gateway_keys = "parts_device_bytes = \"1MiB\"\n"});
  scene.start();
  scene.camera.post("/secret/1", random_photo(900'000));
  ASSERT_TRUE(scene.camera.shows("subject_forbidden"));
  scene.camera.post(kPhoto, random_photo(2'000'000));
  ASSERT_TRUE(scene.camera.shows("parts_device_bytes")) << scene.camera.state();
  EXPECT_LT(scene.link.bytes(), kNoUpload);
  EXPECT_EQ(scene.cached_records(), 0U);
  EXPECT_TRUE(has(scene.gateway.log(), "parts_cache_full")) << scene.gateway.log();
  scene.camera.post(kPhoto, "a thumbnail");
  expect_photo(scene, "a thumbnail");
  EXPECT_EQ(scene.camera.count("quarantined"), 0U);
}

TEST(LargeRecordsRefused, UnusablePartsDir_LeavesBundlesWorking_AndItsRepairIsNoticed) {
  CameraScene scene({.gateway_keys = "parts_dir = \"blocked/parts\"\n"});
  replace_file(scene.office.directory / "blocked", "");
  scene.start();
  const std::string photo = random_photo(2'000'000), smaller = random_photo(500'000, 2);
  scene.camera.post("/photo/2", smaller);
  expect_photo(scene, smaller, "/photo/2");
  scene.camera.post(kPhoto, photo);
  ASSERT_TRUE(scene.camera.shows("parts_cache_failed")) << scene.camera.state();
  EXPECT_LT(scene.link.bytes(), smaller.size() + kNoUpload);
  std::filesystem::remove(scene.office.directory / "blocked");
  expect_photo(scene, photo);
}

TEST(LargeRecordsDelivery, CutDuringASlowDelivery_RepeatsNothing) {
  CameraScene scene({.transport = Transport::http, .gateway_keys = "answer_within = \"1s\"\n"});
  scene.endpoint.delay = 2s;
  scene.start();
  const std::string photo = random_photo(400'000);
  scene.camera.post(kPhoto, photo);
  expect_photo(scene, photo);
  EXPECT_EQ(scene.camera.count("in_custody"), 1U);
  scene.link.cut();
  ASSERT_TRUE(scene.camera.drains());
  EXPECT_EQ(scene.endpoint.arrival(kPhoto).count, 1);
  EXPECT_LT(scene.link.bytes(), photo.size() + kNoUpload);
}

TEST(LargeRecordsDelivery, OfferAfterALostReceipt_RepeatsNothing_EvenWithoutTheCache) {
  CameraScene scene({Transport::http});
  scene.gateway.start();
  TestDevice& device = scene.camera.identity;
  const DueRecord record = device.records({"photo.1"}, random_photo(100'000)).front();
  const SplitRecord split({device.site, device.site}, record);
  const Channel channel = device.channel(scene.office.key);
  const auto is_settled_by = [&](const Bytes& message) {
    const auto answer = answer_of_reply(channel, ask_gateway(scene.url, channel.device(), message),
                                        short_digest(message), split.offer());
    return std::holds_alternative<PartAnswer>(answer) && is_accepted(std::get<PartAnswer>(answer).outcome);
  };
  EXPECT_FALSE(is_settled_by(split.seal_part(channel, {0, split.offer().size}, false)));
  ASSERT_TRUE(eventually([&] { return is_settled_by(split.seal_offer(channel)); }, kPatience)) << scene.gateway.log();
  EXPECT_TRUE(is_settled_by(split.seal_offer(channel)));
  std::filesystem::remove_all(scene.office.directory / "gateway-state/parts");
  EXPECT_TRUE(is_settled_by(split.seal_offer(channel)));
  EXPECT_EQ(scene.gateway.metric("records_total"), 1);
}

TEST(LargeRecordsDelivery, TargetSlowerThanAnswerWithin_GetsAReadingOnce_AndSettlesIt) {
  CameraScene scene({.transport = Transport::http, .gateway_keys = "answer_within = \"1s\"\n"});
  scene.endpoint.delay = 1500ms;
  scene.start();
  scene.camera.post("/reading/1", "21.5");
  ASSERT_TRUE(scene.camera.drains()) << scene.camera.state();
  EXPECT_EQ(scene.endpoint.arrival("/reading/1").count, 1);
}

TEST(LargeRecordsDelivery, SlowPhoto_HoldsUpNoOtherDevicesPhoto) {
  CameraScene scene({Transport::http});
  Camera second(scene.office, scene.url, "", "camera-2");
  scene.office.enroll(scene.camera.identity.line() + second.identity.line());
  scene.start();
  second.start();
  const std::string photo = random_photo(9'000'000);
  scene.endpoint.delay = 10min;
  scene.camera.post(kPhoto, photo);
  ASSERT_TRUE(scene.endpoint.gets(kPhoto));
  scene.endpoint.delay = 0s;
  second.post("/photo/2", photo);
  ASSERT_TRUE(second.drains()) << second.state();
  EXPECT_EQ(scene.gateway.metric("target_records_total{outcome=\"held\",target=\"hub\"}"), 0) << "none has timed out";
  EXPECT_EQ(scene.camera.count("in_custody"), 1U);
}

TEST(LargeRecordsDelivery, Photo_ArrivesWholeAtAnS3Target_AlsoAfterCuts) {
  Office office;
  S3Stub store;
  replace_file(office.directory / "store.credentials",
               "[default]\naws_access_key_id = AKIDEXAMPLE\naws_secret_access_key = secret\n");
  const std::string url = new_gateway_url();
  GatewayProgram gateway(office, url,
                         fmt::format("[[target]]\nname = \"store\"\ntype = \"s3\"\nendpoint = \"{}\"\nbucket = \"{}\"\n"
                                     "credentials_file = \"store.credentials\"\n",
                                     store.url(), store.bucket()));
  const FlakyLink link(port_of(url), 0, 1'500'000);
  Camera camera(office, fmt::format("http://127.0.0.1:{}", link.port()));
  gateway.start();
  camera.start();
  const std::string photo = random_photo(2'000'000);
  camera.post(kPhoto, photo);
  ASSERT_TRUE(camera.drains()) << camera.state() << gateway.log();
  EXPECT_GE(link.cuts(), 1U);
  const auto objects = store.objects();
  ASSERT_EQ(objects.size(), 1U);
  EXPECT_TRUE(objects.begin()->second.content == photo);
  EXPECT_EQ(gateway.metric("records_total"), 1);
}

TEST(LargeRecordsDelivery, CacheThatIsLostHalfway_CostsWhatItHad) {
  CameraScene scene({Transport::http, 1'000'000});
  scene.start();
  const std::string photo = random_photo(1'500'000);
  scene.camera.post(kPhoto, photo);
  ASSERT_TRUE(carries(scene.link, 400'000));
  std::filesystem::rename(scene.office.directory / "gateway-state/parts", scene.office.directory / "gone");
  const std::uint64_t lost = scene.link.bytes();
  scene.link.set_rate(0);
  expect_photo(scene, photo);
  EXPECT_LT(scene.link.bytes(), lost + photo.size() + 300'000);
}

// The link has sent a part of a photo, and has no budget for the rest. The cache is too small for two photos.
class HalfSentPhoto : public testing::Test {
 protected:
  void SetUp() override {
    scene.start();
    scene.camera.post(kPhoto, photo);
    ASSERT_TRUE(carries(scene.link, 500'000));
    ASSERT_TRUE(scene.camera.shows("needed_for_part")) << scene.camera.state();
    ASSERT_TRUE(scene.camera.shows("\"budget\"")) << scene.camera.state();
    ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  }
  Json load(const char* size) {
    return parse_json(scene.camera.box.command({"carry", "load", stick.path(), "--json", "--max-size", size}).out)
        .value_or(Json());
  }
  void unload() {
    const ProgramAnswer unloaded =
        run_program({holdfast_binary(), "carry", "unload", stick.path(), "--config", scene.gateway.config_file()});
    EXPECT_EQ(unloaded.code, 0) << unloaded.out << unloaded.err;
  }
  std::uint64_t arrived() { return scene.camera.box.target("office")["in_parts"]["arrived_bytes"].count(); }

  CameraScene scene{{.transport = Transport::http,
                     .device_keys = on_budget("1MB/day"),
                     .gateway_keys = "parts_device_bytes = \"2MiB\"\n"}};
  const std::string photo = random_photo(1'500'000);
  const TemporaryDirectory stick;
};

TEST_F(HalfSentPhoto, BothSidesShowItsProgress_AndAStickCarriesOnlyTheRest) {
  const std::uint64_t by_link = arrived();
  EXPECT_GT(by_link, 400'000U);
  const std::string progress = bytes_text(by_link) + " of 1.4 MiB", status = scene.camera.box.command({"status"}).out;
  EXPECT_TRUE(has(status, "the gateway has " + progress) && has(status, "next part")) << status;
  EXPECT_TRUE(has(scene.gateway.get("/").body, progress));
  const Json loaded = load("1200kB");
  EXPECT_NEAR(loaded["loaded_part_bytes"].number(), static_cast<double>(photo.size() - by_link), 100);
  EXPECT_EQ(loaded["loaded_records"].count(), 1U);
  unload();
  expect_photo(scene, photo);
}

TEST_F(HalfSentPhoto, AfterARestart_AStickStillBeginsWithWhatTheLinkHasNotSent) {
  ASSERT_EQ(scene.camera.box.terminate(), 0);
  load("1200kB");
  unload();
  expect_photo(scene, photo);
}

TEST_F(HalfSentPhoto, WithoutTheCache_ItArrivesBySticksAlone) {
  std::filesystem::remove_all(scene.office.directory / "gateway-state/parts");
  for (int trip = 0; trip < 2; ++trip) {
    EXPECT_FALSE(scene.endpoint.has(kPhoto));
    load("1200kB");
    unload();
  }
  expect_photo(scene, photo);
}

TEST_F(HalfSentPhoto, OnceAStickHasDeliveredItWhole_ItsPartsAreGone) {
  EXPECT_EQ(load("10MB")["loaded_bundles"].count(), 1U);
  EXPECT_EQ(scene.cached_records(), 1U);
  unload();
  EXPECT_EQ(scene.cached_records(), 0U);
  EXPECT_EQ(load("10MB")["delivered_records"].count(), 1U);
  EXPECT_EQ(arrived(), 0U);
}

TEST_F(HalfSentPhoto, OnceItIsDiscarded_ItsPartsMakeWayForTheNext) {
  ASSERT_EQ(scene.camera.box.command({"spool", "discard", "all", "--reason", "test", "--yes"}).code, 0);
  ASSERT_TRUE(eventually([&] { return arrived() == 0; }, kPatience));
  ASSERT_EQ(scene.camera.box.command({"uplink", "open", "cell", "--bytes", "10MB"}).code, 0);
  scene.camera.post("/photo/2", photo);
  expect_photo(scene, photo, "/photo/2");
  EXPECT_FALSE(has(scene.gateway.log(), "parts_cache_full")) << scene.gateway.log();
}

// Returns the bytes that the photo took, as a multiple of its size.
double send_through_a_random_balancer(bool shares_parts) {
  Office office;
  PhotoEndpoint endpoint;
  const std::array urls{new_gateway_url(), new_gateway_url()};
  GatewayProgram first(office, urls[0], endpoint.target_table());
  GatewayProgram second(office, urls[1], endpoint.target_table(), shares_parts ? "" : "parts_dir = \"second\"\n");
  std::atomic<std::size_t> bytes = 0;
  std::mt19937 random(7);
  const HttpStub balancer([&](const StubRequest& request) {
    bytes += request.body.size();
    const HttpReply reply =
        HttpConnection(port_of(urls.at(random() % 2))).exchange(post_request(request.path, request.body));
    return StubAnswer{reply.status, {}, reply.body};
  });
  Camera camera(office, balancer.url(""));
  first.start();
  second.start();
  camera.start();
  const std::string photo = random_photo(3'000'000);
  camera.post(kPhoto, photo);
  EXPECT_TRUE(camera.drains()) << camera.state();
  EXPECT_TRUE(endpoint.arrival(kPhoto).request.body == photo);
  EXPECT_GT(std::min(first.metric("bundle_bytes_total"), second.metric("bundle_bytes_total")), 100'000);
  return static_cast<double>(bytes) / static_cast<double>(photo.size());
}

TEST(LargeRecordsBalanced, RandomGateways_FinishWithSeparateCaches_AndResendNothingWithASharedOne) {
  EXPECT_LT(send_through_a_random_balancer(true), 1.02);
  EXPECT_LT(send_through_a_random_balancer(false), 4);
}

}  // namespace
}  // namespace holdfast
