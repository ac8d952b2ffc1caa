// A refused login names the files with the credentials, and never their content.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/scene.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/paths.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class RefusedLogin : public testing::Test {
 protected:
  // Starts with the tables, in which LOGIN stands for a file with this content.
  void start(std::string tables, const std::string& content = "hush-hush") {
    std::ofstream(file_) << content << '\n';
    if (const std::size_t at = tables.find("LOGIN"); at != std::string::npos) tables.replace(at, 5, '"' + file_ + '"');
    box_.configure({tables});
    box_.start();
  }
  void start_target(const std::string& keys, const std::string& content = "hush-hush") {
    start(nats_source(edge_.url(), kEdgeStream) + "[[target]]\nname = \"out\"\n" + keys + '\n', content);
  }

  // The text of the alert about `name` that contains `part`; empty if none appears.
  std::string alert(const std::string& name, const std::string& part) {
    std::string found;
    eventually([&] {
      const Json status = box_.status();
      for (const Json& one : status["attention"].list()) {
        if (one["about"].text() == name && one["text"].text().find(part) != std::string::npos)
          found = one["text"].text();
      }
      return !found.empty();
    });
    return found;
  }
  void expect_file_named_for(const std::string& name) {
    EXPECT_NE(alert(name, "(the login is in " + file_ + ')'), "") << pretty_json_text(box_.status());
    EXPECT_EQ((pretty_json_text(box_.status()) + box_.log()).find("hush-hush"), std::string::npos);
  }

  void SetUp() override {
    JetStreamClient client(edge_.url());
    client.make_stream(kEdgeStream, {"telemetry.>"});
    client.publish_many(kSubject, 1, 1, 20);
  }
  std::string http(const std::string& keys) const {
    return fmt::format("type = \"http\"\nurl = \"{}\"\n{}", api_.url(), keys);
  }

  NatsServer edge_;
  HttpStub api_{[](const StubRequest&) { return StubAnswer{401, {}, ""}; }};
  Appliance box_{holdfast_binary(), {}};
  const std::string file_ = box_.directory() + "/login";
};

TEST_F(RefusedLogin, BearerFile_IsNamedByStatusAndSync) {
  start_target(http("bearer_file = LOGIN"));
  expect_file_named_for("out");
  const ProgramAnswer sync = box_.command({"sync", "--timeout", "2s"});
  EXPECT_NE((sync.out + sync.err).find(file_), std::string::npos) << sync.out << sync.err;
}

TEST_F(RefusedLogin, BasicFile_IsNamed) {
  start_target(http("basic_file = LOGIN"), "me:hush-hush");
  expect_file_named_for("out");
}

TEST_F(RefusedLogin, HeaderFile_IsNamed) {
  start_target(http("header_files = { X-Api-Key = LOGIN }"));
  expect_file_named_for("out");
}

TEST_F(RefusedLogin, OAuth2Secret_IsNamed) {
  start_target(http(
      fmt::format("oauth2 = {{ token_url = \"{}\", client_id = \"me\", client_secret_file = LOGIN }}", api_.url())));
  expect_file_named_for("out");
}

TEST_F(RefusedLogin, S3Credentials_AreNamed) {
  start_target(
      fmt::format("type = \"s3\"\nendpoint = \"http://127.0.0.1:{}\"\nbucket = \"data\"\ncredentials_file = LOGIN",
                  api_.port()),
      "[default]\naws_access_key_id = A\naws_secret_access_key = hush-hush");
  expect_file_named_for("out");
}

TEST_F(RefusedLogin, NatsToken_IsNamedForATargetAndASource) {
  const NatsServer closed({.extra = "authorization { token: other }"});
  start_target(fmt::format("type = \"nats\"\nurl = \"{}\"\ntoken_file = LOGIN", closed.url()));
  expect_file_named_for("out");
  ASSERT_EQ(box_.terminate(), 0);
  start(nats_source(closed.url(), kEdgeStream, "token_file = LOGIN") + "[[target]]\nname = \"out\"\n" + http(""));
  expect_file_named_for(box_.status()["sources"].list().at(0)["name"].text());
}

TEST_F(RefusedLogin, MqttPassword_IsNamedForATargetAndASource) {
  const Mosquitto broker({.users = {{"me", "other"}}});
  const std::string keys =
      fmt::format("type = \"mqtt\"\nurl = \"{}\"\nuser = \"me\"\npassword_file = LOGIN\n", broker.url());
  start_target(keys);
  expect_file_named_for("out");
  ASSERT_EQ(box_.terminate(), 0);
  start("[[source]]\nname = \"in\"\ntopics = [\"a/#\"]\n" + keys + "[[target]]\nname = \"out\"\n" + http(""));
  expect_file_named_for("in");
}

TEST_F(RefusedLogin, TargetWithoutALoginFile_NamesNone) {
  start_target(http(""));
  EXPECT_NE(alert("out", "Check the credentials. Delivery"), "") << pretty_json_text(box_.status());
}

TEST_F(RefusedLogin, OtherFailure_NamesNoFile) {
  start_target(fmt::format("type = \"http\"\nurl = \"http://127.0.0.1:{}/\"\nbearer_file = LOGIN", free_port()));
  const std::string text = alert("out", "(unreachable)");
  EXPECT_NE(text, "");
  EXPECT_EQ(text.find(file_), std::string::npos) << text;
}

}  // namespace
}  // namespace holdfast
