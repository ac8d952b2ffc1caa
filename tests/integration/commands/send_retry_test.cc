// `holdfast send --lines` on a pipe that stays open while the service or its server restarts.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include "spool/fs/posix_file.h"
#include "tests/integration/scene.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

class SendRetry : public testing::Test {
 protected:
  static std::string listener(const char* type) {
    return fmt::format("[[source]]\nname = 'in'\ntype = '{}'\nlisten = '127.0.0.1:{}'\n", type, free_port());
  }
  void configure(const std::string& source) {
    JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
    box.configure({source + nats_target("hub", hub.url())});
  }
  void start_send(const std::string& retry_for = "5m") {
    ASSERT_EQ(::mkfifo((files / "pipe").c_str(), 0600), 0);
    input = Descriptor(::open((files / "pipe").c_str(), O_RDWR | O_CLOEXEC));
    sender.start({holdfast_binary(), "send", kSubject, files / "pipe", "--lines", "--retry-for", retry_for, "--config",
                  box.config_file()},
                 {files / "out", files / "err"});
  }
  void feed(std::string_view lines) const {
    ASSERT_EQ(::write(input.get(), lines.data(), lines.size()), static_cast<ssize_t>(lines.size()));
  }
  // The second line is sent only after the first was confirmed.
  void kill_after_two_lines(const char* type, const std::string& retry_for) {
    configure(listener(type));
    box.start();
    ASSERT_TRUE(eventually([&] { return box.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
    start_send(retry_for);
    feed("1\n2\n");
    ASSERT_TRUE(taken(box, 2)) << errors();
    box.kill9();
    feed("3\n4\n");
    ASSERT_TRUE(eventually([&] { return errors().find("retrying") != std::string::npos; })) << errors();
  }
  void expect_four_lines_once() {
    box.start();
    input = Descriptor();
    ASSERT_EQ(sender.wait(), 0) << errors();
    EXPECT_EQ(file_text(files / "out"), "stored 4 messages\n");
    ASSERT_TRUE(delivered(box, 4));
    EXPECT_EQ(arrivals(hub, kHubStream, 4), kEachOnce);
  }
  std::string errors() const { return file_text(files / "err"); }

  const TemporaryDirectory files;
  const NatsServer hub;
  Appliance box{holdfast_binary(), {}};
  Descriptor input;
  Program sender;
};

TEST_F(SendRetry, OverHttp_OutlastsAKill) {
  ASSERT_NO_FATAL_FAILURE(kill_after_two_lines("http", "5m"));
  expect_four_lines_once();
}

TEST_F(SendRetry, OverMqtt_OutlastsAKill) {
  ASSERT_NO_FATAL_FAILURE(kill_after_two_lines("mqtt", "5m"));
  expect_four_lines_once();
}

TEST_F(SendRetry, LineWhoseConfirmationWasLost_IsNoSecondRecord) {
  const NatsServer edge;
  JetStreamClient client(edge.url());
  client.make_stream(kEdgeStream, {"telemetry.>"});
  TcpRelay relay(edge.port());
  configure(nats_source(fmt::format("nats://127.0.0.1:{}", relay.port()), kEdgeStream));
  relay.hold_answer_to("unconfirmed");
  start_send();
  feed("1\n2 unconfirmed\n3\n4\n");
  // Lines 3 and 4 do not wait for the answer to line 2.
  ASSERT_TRUE(eventually([&] { return relay.holding() && client.stream(kEdgeStream).messages == 4; })) << errors();
  relay.cut();
  expect_four_lines_once();
}

TEST_F(SendRetry, EndsWith75_AfterTheLimit_AndAtOnceForTheFirstLine) {
  ASSERT_NO_FATAL_FAILURE(kill_after_two_lines("http", "200ms"));
  EXPECT_EQ(sender.wait(), 75);
  const ProgramAnswer first = box.command({"send", kSubject, box.config_file(), "--lines"});
  EXPECT_EQ(first.code, 75);
  EXPECT_EQ(first.err.find("retrying"), std::string::npos);
  EXPECT_EQ(box.command({"send", kSubject, "/dev/null", "--lines", "--retry-for", "soon"}).code, 2);
}

}  // namespace
}  // namespace holdfast
