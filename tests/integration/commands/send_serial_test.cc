// `holdfast send --baud` on a pseudo-terminal, judged by the records that a file target writes.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <map>

#include "appliance/intake/read_time.h"
#include "spool/fs/posix_file.h"
#include "tests/integration/scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/net/free_port.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

class SendSerial : public testing::Test {
 protected:
  void open_port(const char* source_type, bool nmea = false) {
    box.configure(
        {fmt::format("[[source]]\nname = 'in'\ntype = '{}'\nlisten = '127.0.0.1:{}'\n", source_type, free_port()) +
         file_target("out", files / "out", "format = 'json'")});
    std::filesystem::create_directory(files / "out");
    std::array<char, 64> name{};
    CHECK(port && ::unlockpt(port.get()) == 0 && ::ptsname_r(port.get(), name.data(), name.size()) == 0);
    std::vector<std::string> command{holdfast_binary(), "send", "scale",    name.data(),      "--lines",
                                     "--baud",          "9600", "--config", box.config_file()};
    if (nmea) command.emplace_back("--nmea");
    sender.start(command, {files / "log", files / "log"});
    EXPECT_TRUE(logs("reading /"));
  }
  void transmit(std::string_view bytes) const {
    ASSERT_EQ(::write(port.get(), bytes.data(), bytes.size()), std::ssize(bytes));
  }
  bool logs(const char* text) const {
    return eventually([&] { return file_text(files / "log").find(text) != std::string::npos; });
  }
  // Starts the service, and returns the payloads in the order of their timestamps.
  std::string deliver(std::uint64_t count) {
    box.start();
    EXPECT_TRUE(delivered(box, count)) << file_text(files / "log");
    for (const auto& file : std::filesystem::recursive_directory_iterator(files / "out")) {
      if (file.path().extension() != ".json") continue;
      const std::string text = file_text(file.path());
      EXPECT_EQ(text.find(kReadAtHeader), std::string::npos);
      const Json record = parse_json(text).value_or(Json());
      records[Nanoseconds(record["timestamp_ns"].count())] =
          as_text(from_base64(record["payload"].text()).value_or(Bytes()));
    }
    return join_each(records, "|", [](const auto& record) { return record.second; });
  }
  void expect_time_of_reading(const char* source_type) {
    open_port(source_type);
    const Nanoseconds before = system_clock().wall().since_1970;
    transmit("\na\nb\nc\nunended");
    ASSERT_TRUE(logs("without CR or LF"));  // a second later
    const Nanoseconds after = system_clock().wall().since_1970;
    ASSERT_EQ(deliver(3), "a|b|c");
    EXPECT_GT(records.begin()->first, before - std::chrono::milliseconds(2));
    EXPECT_LT(records.rbegin()->first, after);
  }

  const TemporaryDirectory files;
  const Descriptor port{::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC)};
  Appliance box{holdfast_binary(), {}};
  Program sender;
  std::map<Nanoseconds, std::string> records;
};

TEST_F(SendSerial, FirstLineAfterSilence_Arrives) {
  open_port("http");
  ASSERT_TRUE(logs("is silent"));
  transmit("1 kg\r\n2 kg\r\n3 kg\r\n");
  EXPECT_EQ(deliver(3), "1 kg|2 kg|3 kg");
}

TEST_F(SendSerial, LineThatWaitedForAnHttpSource_HasTheTimeOfItsReading) {
  expect_time_of_reading("http");
}

TEST_F(SendSerial, LineThatWaitedForAnMqttListener_HasTheTimeOfItsReading) {
  expect_time_of_reading("mqtt");
}

TEST_F(SendSerial, LinesThatWaitAtAStop_AreStillSent) {
  open_port("http");
  transmit("\na\nb\nunended");
  ASSERT_TRUE(logs("without CR or LF"));
  box.start();
  sender.signal(SIGTERM);
  EXPECT_EQ(sender.wait(), 0) << file_text(files / "log");
  EXPECT_TRUE(delivered(box, 2));
  EXPECT_EQ(box.command({"status"}).code, 0);
}

TEST_F(SendSerial, LinesThatCannotBeSentAtAStop_RaiseALossAlert) {
  open_port("http");
  box.start();
  ASSERT_EQ(box.terminate(), 0);
  transmit("\na\nb\nc\nunended");
  ASSERT_TRUE(logs("without CR or LF"));
  sender.signal(SIGTERM);
  EXPECT_EQ(sender.wait(), 75);
  EXPECT_TRUE(logs("did not accept them: 3"));
  box.start();
  EXPECT_TRUE(exits_saying(box.command({"status"}), 1, "lines of a serial port were lost"));
  EXPECT_EQ(box.command({"alert", "clear"}).code, 0);
  EXPECT_EQ(box.command({"status"}).code, 0);
}

TEST_F(SendSerial, LinesThatWaitForAServiceThatHangs_AreReportedAtAStop) {
  open_port("http");
  transmit("\na\n");
  box.start();
  ASSERT_TRUE(delivered(box, 1));
  box.freeze();
  transmit("b\nc\nunended");
  ASSERT_TRUE(logs("without CR or LF"));
  sender.signal(SIGTERM);
  EXPECT_EQ(sender.wait(), 75);
  EXPECT_TRUE(logs("did not accept them: 2"));
  box.thaw();
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "source_messages_removed"); }));
}

TEST_F(SendSerial, NmeaSentenceAfterANul_ArrivesIfItsChecksumIsValid) {
  using namespace std::string_view_literals;
  open_port("http", true);
  transmit("\0$A*41\r\n\0$B*00\r\n$D\0\0*44\r\n\0$C*43\0\r\n"sv);
  EXPECT_EQ(deliver(2), "$A*41|$C*43");
}

}  // namespace
}  // namespace holdfast
