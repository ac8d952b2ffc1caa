// Runs packaging/examples/survey-vessel, and compares the bucket with what the instruments produced.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/camera_scene.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/gateway/custody_scene.h"
#include "tests/support/batch_lines.h"
#include "tests/support/batched_readings.h"
#include "tests/support/example_deployment.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

struct ExampleVessel {
  ExampleVessel() {
    example.write("/etc/holdfast/s3.credentials",
                  "[default]\naws_access_key_id = AKIDEXAMPLE\naws_secret_access_key = s\n");
    example.make_directory("/srv/sonar");
  }

  void restart() {
    box.kill9();
    box.start();
    ASSERT_TRUE(
        eventually([this] { return HttpConnection(port).exchange("GET /ping HTTP/1.0\r\n\r\n").status == 204; }));
  }

  // Each request has the readings of ten minutes.
  void survey(int hours) {
    for (int request = 0; request < 6 * hours; ++request) {
      std::string body;
      for (int line = 0; line < 300; ++line) body.append(posted.emplace_back(readings.next().payload)).append("\n");
      ASSERT_EQ(HttpConnection(port).exchange(post_request("/sonar", body)).status, 201);
    }
  }

  // The kicks stand for the time that `gather` and the backoffs would take.
  void send_until(const std::function<bool()>& done) {
    const auto kick_unless_done = [&] {
      if (done()) return true;
      for (const char* target : {"lake", "archive"}) box.ask("target kick", Json::Fields{{"target", target}});
      return !box.running();
    };
    ASSERT_TRUE(eventually(kick_unless_done, kPatience, std::chrono::milliseconds(50)) && box.running()) << box.log();
  }
  void drain() {
    send_until([this] { return box.status()["accounting"]["delivered"].count() == posted.size(); });
  }
  void upload_without_response() {
    satellite.hold_answer_to("PUT /");
    send_until([this] { return satellite.holding(); });
  }

  void expect_each_reading_once() {
    const std::string field = "\"payload\":";
    std::vector<std::string> stored;
    for (const auto& [name, object] : store.objects()) {
      if (name.starts_with("sonar/")) continue;
      for (const std::string& line : batch_lines(as_bytes(object.content))) {
        ASSERT_TRUE(name.starts_with("readings/date%3D" + batch_field(line, "time").substr(0, 10))) << name << line;
        ASSERT_EQ(batch_field(line, "site"), "rv-petrel");
        stored.push_back(line.substr(0, line.size() - 1).substr(line.find(field) + field.size()));
      }
    }
    std::ranges::sort(stored);
    std::ranges::sort(posted);
    EXPECT_EQ(stored.size(), posted.size());
    EXPECT_TRUE(stored == posted);
  }

  S3Stub store;
  TcpRelay satellite{store.stub().port()};
  const int port = free_port();
  ExampleDeployment example{"survey-vessel",
                            {{":8080", fmt::format(":{}", port)},
                             {"https://s3.example", fmt::format("http://127.0.0.1:{}", satellite.port())},
                             {"\"surveys\"", "'records'"}}};
  Appliance& box = example.box();
  Readings readings{std::chrono::seconds(2)};
  std::vector<std::string> posted;
};

TEST(SurveyVessel, DayWithOutagesKillsAndLostResponses_PutsEachReadingIntoOneObject) {
  ExampleVessel vessel;
  ASSERT_EQ(vessel.box.command({"check"}).code, 0);
  vessel.restart();
  vessel.survey(2);
  EXPECT_TRUE(vessel.store.objects().empty()) << "the readings are still gathering";
  vessel.drain();

  for (const bool is_killed : {false, true, true}) {
    vessel.restart();
    vessel.survey(2);
    vessel.upload_without_response();
    vessel.survey(1);
    if (is_killed) vessel.box.kill9();
    vessel.satellite.cut();
    if (is_killed) vessel.restart();
    vessel.drain();
  }

  vessel.satellite.refuse(true);
  vessel.survey(13);
  vessel.restart();
  vessel.satellite.cut_every(100'000);  // less than a full object
  vessel.satellite.refuse(false);
  const std::size_t before = vessel.store.objects().size();
  vessel.send_until([&] { return vessel.store.objects().size() > before + 2; });
  vessel.restart();
  vessel.drain();

  EXPECT_EQ(vessel.posted.size(), 43'200U);
  vessel.expect_each_reading_once();
  EXPECT_LE(vessel.store.objects().size(), 150U);
}

TEST(SurveyVessel, SonarFile_ArrivesWholeThroughCutsAndAKill_BesideTheReadings) {
  ExampleVessel vessel;
  const std::string recording = random_photo(20'000'000), name = "sonar/rv-petrel/line-7/0001.kmall";
  vessel.satellite.cut_every(12'000'000);
  vessel.restart();
  vessel.example.write("/srv/sonar/line-7/0001.kmall", recording);
  vessel.survey(1);
  const auto stored_bytes = [&] {
    std::size_t bytes = 0;
    for (const auto& [key, object] : vessel.store.objects())
      bytes += key.starts_with("sonar/") ? object.content.size() : 0;
    return bytes;
  };
  vessel.send_until([&] { return stored_bytes() > 0; });
  vessel.restart();
  vessel.send_until([&] { return vessel.box.status()["accounting"]["delivered"].count() == vessel.posted.size() + 4; });

  EXPECT_TRUE(vessel.store.objects()[name].content == recording);
  EXPECT_EQ(stored_bytes(), recording.size()) << "no piece may stay";
  EXPECT_TRUE(vessel.example.files("/srv/sonar").empty());
  vessel.expect_each_reading_once();
}

TEST(SurveyVessel, OneHour_TakesSixObjectsAndAtMost35BytesAReading) {
  const BatchedReadings sent = send_batched_readings(1800, Strategy::request);
  EXPECT_EQ(sent.objects, 6U);
  EXPECT_LE(sent.bytes_per_reading, 35);
}

TEST(BatchesAtAHub, RecordsOfTwoDevicesGatherAcrossAKill_AndKeepTheirKeysAndSites) {
  const TemporaryDirectory out;
  CustodyScene hub;
  hub.configure(file_target("lake", out.path(), "format = 'batches'\nbatch = 6"));
  std::vector<std::string> sent, stored;
  for (TestDevice* device : {&hub.truck, &hub.other}) {
    if (!sent.empty()) hub.gateway.program.kill();
    hub.gateway.start();
    std::vector<DueRecord> records = CustodyScene::readings(*device, 3);
    for (DueRecord& record : records) {
      record.envelope.origin.timestamp_ns = 1'772'323'200'000'000'000;
      sent.push_back(device->site + ' ' + wire_key(record.key));
    }
    for (int copy = 0; copy < 2; ++copy) ASSERT_EQ(hub.send(*device, records), "delivered delivered delivered");
  }
  ASSERT_TRUE(eventually([&] { return hub.count("delivered") == 6; }, kPatience)) << hub.gateway.log();
  std::filesystem::directory_iterator file(out / "date=2026-03-01");
  for (const std::string& line : batch_lines(as_bytes(file_text(file->path().string()))))
    stored.push_back(batch_field(line, "site") + ' ' + batch_field(line, "key"));
  EXPECT_EQ(stored, sent);
  EXPECT_TRUE(++file == std::filesystem::directory_iterator());
}

TEST(CertifyBatches, DirectoryAndBucket_AreSafeWhileThePlansLast_AndAreLeftEmpty) {
  const TemporaryDirectory out, secrets;
  const S3Stub store;
  std::ofstream(secrets / "s3") << "[default]\naws_access_key_id = AKIDEXAMPLE\naws_secret_access_key = s\n";
  const std::string bucket = fmt::format(
      "[[target]]\nname = 'up'\ntype = 's3'\nendpoint = '{}'\nbucket = 'records'\ncredentials_file = '{}'\n"
      "timeout = '4s'\nformat = 'batches'\n",
      store.url(), secrets / "s3");
  for (const std::string& target : {file_target("up", out.path(), "format = 'batches'"), bucket}) {
    const Certified certified = Configuration(target + route({"a.>"}, {"up"})).certify({"--target", "up"});
    EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
    EXPECT_EQ(certified.verdict("plans"), "conditional") << certified;
    for (const char* property : {"repeat", "concurrent", "in_the_end", "removal"})
      EXPECT_EQ(certified.verdict(property), "passed") << certified;
  }
  EXPECT_TRUE(std::filesystem::is_empty(out.path()));
  EXPECT_TRUE(store.objects().empty());
}

}  // namespace
}  // namespace holdfast
