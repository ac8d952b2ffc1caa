// Readings beside topics that nobody reads, with a real Mosquitto as the hub and an mqtt target with its defaults.
#include <fmt/format.h>

#include <memory>
#include <string>
#include <vector>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/support/appliance.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

constexpr double kResumeLimitSeconds = 60, kHeldCpuLimitPercent = 2;

class HeldTopicsSite {
 public:
  // Returns once a reading that followed the unread topics has arrived.
  explicit HeldTopicsSite(std::uint16_t unread) {
    subscribe();
    box_.start();
    CHECK(eventually([&] { return box_.has_whole_journal(); }));
    device_ = std::make_unique<MqttSocket>(port_);
    CHECK(device_->log_in().reason == MqttReason::success);
    for (std::uint16_t id = 1; id <= unread; ++id)
      CHECK(device_->publish({.topic = fmt::format("unread/{}", id), .qos = 1, .packet_id = id}, "1"));
    for (int id = 1; id <= unread; ++id) CHECK(device_->read_ack() == id);
    publish_if_due();
    CHECK(subscriber_->wait_for(1).size() == 1);
  }

  // From the subscriber's return until it has every reading that it missed. It gives up after kPatience.
  double resume_seconds(Nanoseconds absence) {
    const std::size_t logged = hub_.log().size();
    subscriber_.reset();
    CHECK(eventually([&] { return hub_.log().find("lient reader", logged) != std::string::npos; }));
    readings_ = 0;
    publish_for(absence);
    const std::size_t missed = readings_;
    subscribe();
    const Nanoseconds began = system_clock().monotonic();
    eventually([&] {
      publish_if_due();
      std::size_t arrived = 0;
      for (const std::string& payload : subscriber_->messages()) arrived += std::stoul(payload) <= missed ? 1 : 0;
      return arrived >= missed;
    });
    return seconds_since(began);
  }

  double cpu_percent(Nanoseconds time) {
    const double before = processor_seconds(box_.pid());
    const Nanoseconds began = system_clock().monotonic();
    publish_for(time);
    const double percent = 100 * (processor_seconds(box_.pid()) - before) / seconds_since(began);
    CHECK(subscriber_->wait_for(readings_).size() == readings_);
    return percent;
  }

 private:
  void subscribe() {
    const std::vector<std::string> arguments{"-V", "5", "-q", "1", "-i", "reader", "-t", "tele/+/SENSOR"};
    subscriber_ = std::make_unique<MosquittoSub>(hub_.port(), arguments, "%p");
  }
  void publish_if_due() {
    const Nanoseconds now = system_clock().monotonic();
    if (now < next_reading_) return;
    next_reading_ = now + std::chrono::seconds(1);
    CHECK(device_->publish({.topic = "tele/a/SENSOR", .qos = 1, .packet_id = 1}, std::to_string(++readings_)));
    CHECK(device_->read_ack() == 1);
  }
  void publish_for(Nanoseconds time) {
    const auto runs = [&] {
      publish_if_due();
      return box_.running();
    };
    CHECK(stays(runs, time));
  }

  const Mosquitto hub_;
  const int port_ = free_port();
  Appliance box_{holdfast_binary(),
                 {fmt::format("[[source]]\nname = 'devices'\ntype = 'mqtt'\nlisten = '127.0.0.1:{}'\n"
                              "[[target]]\nname = 'hub'\ntype = 'mqtt'\nurl = '{}'\n",
                              port_, hub_.url())}};
  std::unique_ptr<MosquittoSub> subscriber_;
  std::unique_ptr<MqttSocket> device_;
  std::size_t readings_ = 0;
  Nanoseconds next_reading_{0};
};

}  // namespace

void measure_held_topics(const Scale& scale) {
  const std::chrono::seconds absence(scale.quick ? 3 : 10), measured(scale.quick ? 15 : 100);
  report("held_resume_200", HeldTopicsSite(200).resume_seconds(absence), kResumeLimitSeconds, "s");
  report("held_resume_3000", HeldTopicsSite(3000).resume_seconds(absence), kResumeLimitSeconds, "s");
  report("held_cpu", HeldTopicsSite(1500).cpu_percent(measured), kHeldCpuLimitPercent, "% of a core");
}

}  // namespace holdfast
