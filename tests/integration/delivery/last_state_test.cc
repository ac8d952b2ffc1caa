// What a destination has after a backlog: each subject's newest record (D14), a device's order behind a hub (D5), and
// every record at a slow MQTT subscriber (D15).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <limits>
#include <map>
#include <mutex>
#include <thread>

#include "forwarder/clients/mqtt/mqtt_connection.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "tests/integration/shell.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

enum class ValvePath : std::uint8_t { direct, stateless_gateway, gateway_with_spool };

// A device, with an application that it reaches directly or through a gateway.
class QueuedDevice {
 public:
  void start(ValvePath path, const std::string& to, const std::string& options = "") {
    std::string target = to;
    if (path != ValvePath::direct) {
      const std::string hub = free_address();
      shell.ok(fmt::format("holdfast gateway init hub {} --listen {} --web {} --to {}",
                           path == ValvePath::gateway_with_spool ? "--spool" : "", hub, free_address(), to));
      target = fmt::format("http://{} --site s --gateway-key hub/gateway.key.pub", hub);
    }
    shell.init(fmt::format("box --listen 127.0.0.1:{} --to {} {}", port_, target, options));
    shell.ok("sed -i 's/^#split/split/' box/holdfast.toml");
    if (path != ValvePath::direct) {
      shell.ok("holdfast gateway add -c hub/gateway.toml \"$(cat box/device.key.pub)\" s '>'");
      shell.start("holdfast gateway -c hub/gateway.toml");
    }
    shell.start();
  }
  void post_numbers(const std::string& path, int count) const {
    std::string body;
    for (int number = 0; number < count; ++number) body += fmt::format("{}\n", number);
    ASSERT_EQ(HttpConnection(port_).exchange(post_request(path, body)).status / 100, 2);
  }

  Shell shell;

 private:
  const int port_ = free_port();
};

class LastState : public testing::TestWithParam<ValvePath> {
 protected:
  static constexpr int kPositions = 20;
  using Positions = std::map<std::string, std::vector<int>>;  // by valve, in the order of arrival

  // Every third position takes longer to store, also the last but one.
  StubAnswer answer(const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    StubAnswer answer;
    answer.status = is_down_ ? 503 : 204;
    if (is_down_) return answer;
    const int position = std::stoi(request.body);
    if (position == kPositions - 2 && refusals_[request.header("holdfast-subject")]++ < refusals_of_last_but_one_)
      return {503, {}, ""};
    const Nanoseconds now = system_clock().monotonic(), delay = std::chrono::milliseconds(position % 3 == 0 ? 150 : 0);
    stored_.emplace(now + delay, std::pair(request.header("holdfast-subject"), position));
    has_order_header_ = has_order_header_ || request.headers.contains("holdfast-order");
    answer.delay = delay;
    return answer;
  }
  Positions after_outage(const std::string& options) {
    device_.start(GetParam(), app_.url(), options);
    for (const char* valve : {"/a", "/b", "/c"}) device_.post_numbers(valve, kPositions);
    EXPECT_TRUE(eventually([&] { return app_.requests() >= 4; }, kPatience));
    // It ends in a backoff, and not between a failure and the test that follows at once.
    int seen = 0;
    const auto end_if_quiet = [&] {
      const std::lock_guard lock(mutex_);
      is_down_ = std::exchange(seen, app_.requests()) != app_.requests();
      return !is_down_;
    };
    EXPECT_TRUE(eventually(end_if_quiet, kPatience, std::chrono::milliseconds(700)));
    Positions positions;
    const auto has_all = [&] {
      const std::lock_guard lock(mutex_);
      positions.clear();
      for (const auto& [at, entry] : stored_) positions[entry.first].push_back(entry.second);
      return stored_.size() >= std::size_t{3} * kPositions;
    };
    EXPECT_TRUE(eventually(has_all, kPatience));
    EXPECT_EQ(positions.size(), 3U);
    return positions;
  }

  std::mutex mutex_;
  bool is_down_ = true, has_order_header_ = false;
  std::atomic<int> refusals_of_last_but_one_ = 0;
  std::map<std::string, int> refusals_;  // by valve
  std::multimap<Nanoseconds, std::pair<std::string, int>> stored_;
  HttpStub app_{[this](const StubRequest& request) { return answer(request); }};
  QueuedDevice device_;
};

TEST_P(LastState, AfterAnOutage_EachValveEndsAtItsNewestPosition) {
  for (const auto& [valve, positions] : after_outage("")) EXPECT_EQ(positions.back(), kPositions - 1) << valve;
}

TEST_P(LastState, TransientFailuresOfTheLastButOne_DoNotLetTheNewestPass) {
  refusals_of_last_but_one_ = 2;
  for (const auto& [valve, positions] : after_outage("")) EXPECT_EQ(positions.back(), kPositions - 1) << valve;
}

TEST_P(LastState, LastButOneThatAlwaysFails_IsPassed) {
  refusals_of_last_but_one_ = std::numeric_limits<int>::max();
  {
    const std::lock_guard lock(mutex_);
    is_down_ = false;
  }
  device_.start(GetParam(), app_.url());
  device_.post_numbers("/a", kPositions);
  const auto has_others = [&] {
    const std::lock_guard lock(mutex_);
    return stored_.size() == kPositions - 1;
  };
  EXPECT_TRUE(eventually(has_others, kPatience));
}

TEST_P(LastState, KeepOrderOnTheDeviceAlone_KeepsEveryPositionInOrder) {
  for (const auto& [valve, positions] : after_outage("--keep-order"))
    EXPECT_TRUE(std::ranges::is_sorted(positions)) << valve;
  EXPECT_FALSE(has_order_header_);
}

INSTANTIATE_TEST_SUITE_P(Paths, LastState,
                         testing::Values(ValvePath::direct, ValvePath::stateless_gateway,
                                         ValvePath::gateway_with_spool));

// Mosquitto queues 1,000 messages for a subscriber, and drops the rest after it has acknowledged them.
class SlowSubscriber : public testing::Test {
 protected:
  static constexpr int kReadings = 2500;

  void SetUp() override {
    ASSERT_TRUE(reader_.connect({.lasting = true, .receive_maximum = 20}).ok());
    append_mqtt(reader_.output(), reader_.version(), MqttSubscribe{1, {{"#"}}});
    std::vector<MqttPacket> packets;
    ASSERT_TRUE(eventually([&] { return !reader_.poll(packets, std::chrono::seconds(1)).ok() || !packets.empty(); }));
  }
  void queue_readings() {
    device_.start(ValvePath::direct, broker_.url());
    device_.shell.ok("holdfast target hold cloud -c box");
    device_.post_numbers("/level", kReadings);
  }
  // Takes 5 ms for each message. Returns their number once it has all, or when no more come.
  int read_all() {
    std::deque<std::pair<Nanoseconds, std::uint16_t>> unread;
    int count = 0;
    Nanoseconds busy_until = system_clock().monotonic();
    while (count < kReadings && system_clock().monotonic() - busy_until < kPatience) {
      std::vector<MqttPacket> packets;
      if (!reader_.poll(packets, std::chrono::milliseconds(5)).ok()) break;
      const Nanoseconds now = system_clock().monotonic();
      for (const MqttPacket& packet : packets) {
        const auto* message = std::get_if<MqttPublish>(&packet);
        if (message == nullptr) continue;
        busy_until = std::max(busy_until, now) + std::chrono::milliseconds(5);
        unread.emplace_back(busy_until, message->packet_id);
      }
      for (; !unread.empty() && unread.front().first <= now; unread.pop_front()) {
        append_mqtt(reader_.output(), reader_.version(), MqttAck{.packet_id = unread.front().second});
        if (++count == kReadings / 2) status_ = device_.shell.run("holdfast status -c box").out;
      }
    }
    return count;
  }
  MqttClientOptions reader_options() const {
    MqttClientOptions options;
    options.url = {false, "127.0.0.1", static_cast<std::uint16_t>(broker_.port())};
    options.client_id = "slow-reader";
    options.connect_timeout = options.timeout = kPatience;
    return options;
  }

  Mosquitto broker_;
  MqttConnection reader_{reader_options()};
  QueuedDevice device_;
  std::string status_;
};

TEST_F(SlowSubscriber, GetsAWholeBacklog_AndStatusNamesTheRate) {
  queue_readings();
  device_.shell.ok("holdfast target resume cloud -c box");
  EXPECT_EQ(read_all(), kReadings);
  EXPECT_CONTAINS(status_, "100 records a second");
}

TEST_F(SlowSubscriber, GetsAWholeReplay) {
  queue_readings();
  device_.shell.ok("holdfast spool export all -c box -o saved.ndjson");
  const std::jthread replay([&] { device_.shell.ok("holdfast replay -c box --target cloud saved.ndjson"); });
  EXPECT_EQ(read_all(), kReadings);
}

TEST_F(SlowSubscriber, DoesNotMakeSyncMissItsTimeout) {
  queue_readings();
  device_.shell.ok("holdfast target resume cloud -c box && holdfast sync -c box --timeout 15s");
}

}  // namespace
}  // namespace holdfast
