// `records_per_second` on an HTTP target, as its receiver sees it.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>

#include "appliance/base/json.h"
#include "tests/integration/shell.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/status_alerts.h"

namespace holdfast {
namespace {

class HttpRate : public testing::Test {
 protected:
  void add_to_target(const std::string& file, const std::string& lines) const {
    shell_.ok(fmt::format("sed -i '/^url = /a {}' {}", lines, file));
  }
  void start_device(const std::string& settings) {
    shell_.init(fmt::format("box --listen 127.0.0.1:{} --to {}", port_, server_.url()));
    add_to_target("box/holdfast.toml", settings);
    shell_.start();
  }
  void start_fleet(const std::string& options, const std::string& settings) {
    const std::string hub = free_address();
    shell_.ok(fmt::format("holdfast gateway init hub --listen {} --web {} --to {} {}", hub, free_address(),
                          server_.url(), options));
    add_to_target("hub/gateway.toml", settings);
    shell_.init(
        fmt::format("box --site s --listen 127.0.0.1:{} --to http://{} --gateway-key hub/gateway.key.pub", port_, hub));
    shell_.ok("holdfast gateway add -c hub/gateway.toml \"$(cat box/device.key.pub)\" s '>'");
    shell_.start("holdfast gateway -c hub/gateway.toml");
    shell_.start();
  }
  // Returns when the first record could be sent.
  Nanoseconds release_backlog(std::size_t records) {
    const std::string target = status()["targets"].list().at(0)["name"].text();
    shell_.ok("holdfast target hold -c box " + target);
    HttpConnection producer(port_);
    for (std::size_t number = 0; number < records; ++number) {
      sent_.insert(std::to_string(number));
      EXPECT_EQ(producer.exchange(post_request("/readings", std::to_string(number))).status, 201);
    }
    const Nanoseconds now = system_clock().monotonic();
    shell_.ok("holdfast target resume -c box " + target);
    return now;
  }
  Json status() const { return parse_json(shell_.run("holdfast status --json -c box").out).value_or(Json()); }
  bool has_received(std::size_t records) {
    const auto is_done = [&] {
      const std::lock_guard lock(mutex_);
      return times_.size() >= records;
    };
    return eventually(is_done, kLimit, kPause);
  }
  // A busy receiver can read requests late and together, but never early.
  void expect_each_record_once(std::size_t rate, Nanoseconds since) {
    ASSERT_TRUE(has_received(sent_.size()));
    EXPECT_TRUE(
        eventually([&] { return status()["accounting"]["delivered"].count() == sent_.size(); }, kLimit, kPause));
    const Json device = status();
    EXPECT_EQ(device["targets"].list().at(0)["failed_tries"].count(), 0U);
    EXPECT_EQ(json_text(alerts_except_slow_disk(device)), "[]");
    const std::lock_guard lock(mutex_);
    EXPECT_EQ(received_, sent_);
    for (std::size_t index = 0; index < times_.size(); ++index)
      ASSERT_GE(times_[index] - since, std::chrono::seconds(index / rate)) << index;
  }

  Texts sent_;
  std::mutex mutex_;
  Texts received_;
  std::vector<Nanoseconds> times_;
  std::size_t largest_batch_ = 0;
  HttpStub server_{[this](const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    const std::size_t before = times_.size();
    std::istringstream lines(request.body);
    for (std::string line; std::getline(lines, line); received_.insert(line))
      times_.push_back(system_clock().monotonic());
    largest_batch_ = std::max(largest_batch_, times_.size() - before);
    return StubAnswer();
  }};
  const int port_ = free_port();
  Shell shell_;
};

TEST_F(HttpRate, Backlog_DrainsAtTheRate) {
  ASSERT_NO_FATAL_FAILURE(start_device("records_per_second = 150"));
  expect_each_record_once(150, release_backlog(400));
}

TEST_F(HttpRate, Batches_CountEachRecord) {
  ASSERT_NO_FATAL_FAILURE(start_device(R"(records_per_second = 40\nbody = "lines"\nbatch = 100\nin_flight = 2)"));
  expect_each_record_once(40, release_backlog(100));
  EXPECT_GT(largest_batch_, 1U);
}

TEST_F(HttpRate, Reload_AppliesANewRate_WithoutRepeatsOrAlerts) {
  ASSERT_NO_FATAL_FAILURE(start_device("records_per_second = 1"));
  const Nanoseconds since = release_backlog(200);
  ASSERT_TRUE(has_received(1));
  EXPECT_LE(status()["targets"].list().at(0)["in_window"].count(), 2U) << "the reload waits for these";
  shell_.ok("sed -i 's/^records_per_second.*/records_per_second = 100/' box/holdfast.toml && holdfast reload -c box");
  expect_each_record_once(100, since);
}

TEST_F(HttpRate, TargetOfAGateway_KeepsTheRate) {
  ASSERT_NO_FATAL_FAILURE(start_fleet("", "records_per_second = 30"));
  expect_each_record_once(30, release_backlog(70));
}

TEST_F(HttpRate, TargetOfAGatewayWithASpool_KeepsTheRate) {
  ASSERT_NO_FATAL_FAILURE(start_fleet("--spool", "records_per_second = 30"));
  expect_each_record_once(30, release_backlog(70));
}

}  // namespace
}  // namespace holdfast
