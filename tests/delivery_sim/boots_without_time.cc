#include "tests/delivery_sim/boots_without_time.h"

#include <algorithm>

#include "forwarder/delivery/forwarder.h"
#include "forwarder/uplink/uplinks.h"
#include "tests/delivery_sim/link.h"
#include "tests/delivery_sim/spool_model.h"
#include "tests/delivery_sim/uplink_store_model.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast::sim {
namespace {

constexpr double kDailyBudget = 500'000, kTlsBytes = 6000, kTimeRequestBytes = 600, kReadingBytes = 1300;
constexpr Nanoseconds kUptimeAtStart = 20s;

// The device, its clocks and its gateway.
class ClocklessDevice : public Target, public TimeTellingTarget, private Clock {
 public:
  enum class Gateway : std::uint8_t { tells_time, lacks_time, unreachable, cuts_power };

  ClocklessDevice(const Scenario& scenario, Journal& journal, UplinkConfig uplink, bool resumes_clock)
      : journal_(journal),
        uplink_(std::move(uplink)),
        resumes_clock_(resumes_clock),
        timeline_(scenario, [](const Event&) {}),
        link_(scenario, timeline_),
        spool_(scenario, [](std::size_t, const Settlement&) {}) {
    erase_uplink_state();
    for (const Record& record : scenario.records) spool_.add(record, {kWallAtStart, true});
  }

  struct Traffic {
    double bytes = 0;
    std::size_t records = 0, requests = 0;
  };
  // Boots, starts holdfast after `uptime`, and lets it run for `time`.
  Traffic boot(Gateway gateway, Nanoseconds time, Nanoseconds uptime = kUptimeAtStart) {
    gateway_ = gateway;
    traffic_ = {};
    link_.reboot();
    spool_.restart();
    booted_at_ = now_;
    now_ += uptime;
    run(now_ + time);
    if (std::optional<UplinkRecord> saved = std::exchange(at_power_cut_, std::nullopt))
      CHECK(UplinkStore(files_, "").save(*saved).ok());
    clock_at_boot_ = resumes_clock_ ? wall().since_1970 : 0s;
    return traffic_;
  }
  void sleep_until_day(int day) { now_ = std::max<Nanoseconds>(now_, day * 24h + 1h); }
  template <typename... Values>
  void expect(bool holds, Rule rule, std::string_view format, const Values&... values) {
    if (!holds) journal_.fail(rule, now_, "", format, values...);
  }

 private:
  void run(Nanoseconds end) {
    const Clock& clock = *this;
    ForwarderOptions options{SpoolModel::number_of(0), "office", {}};
    const auto times = *Timekeeper::open(files_, clock, {1, ++runs_}, link_.boot_id());  // outlives the uplinks
    options.times = times;
    TargetConfig target;
    target.name = options.name;
    target.uplinks = {uplink_.name};
    Uplinks uplinks({&uplink_, 1}, {&target, 1}, {files_, clock, link_, 0, times.get(), runs_});
    options.link = uplinks.link_of(target.name);
    Forwarder forwarder(spool_.spool(), *this, clock, std::move(options), runs_);
    for (int steps = 0; now_ < end && !at_power_cut_ && journal_.violations.empty(); ++steps) {
      const Result<Nanoseconds> sleep = forwarder.step();
      CHECK(sleep.ok());
      uplinks.monitor();
      now_ += *sleep;
      expect(steps < 5000, Rule::d1, "the forwarder steps without end");
    }
    disconnect();
  }

  Nanoseconds monotonic() const override { return now_ - booted_at_; }
  WallTime wall() const override { return {clock_at_boot_ + monotonic(), false}; }
  void set_time_listener(TimeListener* listener) override { listener_ = listener; }

  void carry(double bytes) {
    link_.carry(socket_, bytes);
    traffic_.bytes += bytes;
  }
  Result<void> connect() {
    if (socket_ >= 0 && !link_.socket(socket_).broken) return {};
    disconnect();
    socket_ = link_.open_socket(0);
    if (ConnectScope::current()->admit_connection(socket_, {}) && gateway_ != Gateway::unreachable) {
      carry(kTlsBytes);
      return {};
    }
    disconnect();
    return Error{ErrorKind::unavailable, "no connection"};
  }
  void disconnect() override {
    if (socket_ >= 0) link_.socket(std::exchange(socket_, -1)).closed = true;
  }
  Result<void> contact() override {
    journal_.note(now_, "", "request for the time");
    HOLDFAST_TRY(connect());
    carry(kTimeRequestBytes);
    ++traffic_.requests;
    if (gateway_ == Gateway::cuts_power) at_power_cut_ = *UplinkStore(files_, "").load();
    if (listener_->wants_time())
      listener_->note_time(gateway_ == Gateway::tells_time ? std::optional(kWallAtStart + now_) : std::nullopt, 0s);
    return {};
  }
  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    HOLDFAST_TRY(connect());
    for (std::size_t place = 0; place < window.size(); ++place, ++traffic_.records) {
      carry(kReadingBytes);
      report(place, accepted());
    }
    return {};
  }

  Journal& journal_;
  const UplinkConfig uplink_;
  const bool resumes_clock_;
  Timeline timeline_;
  Link link_;
  SpoolModel spool_;
  SimulatedFileSystem files_;
  TimeListener* listener_ = nullptr;
  Gateway gateway_ = Gateway::tells_time;
  Traffic traffic_;
  std::optional<UplinkRecord> at_power_cut_;  // what the file held
  int socket_ = -1;
  std::uint32_t runs_ = 0;
  Nanoseconds now_{1h}, booted_at_{0}, clock_at_boot_{resumes_clock_ ? kWallAtStart - 720h : 0s};
};

}  // namespace

void run_boots_without_time(std::uint64_t seed, Journal& journal) {
  using Gateway = ClocklessDevice::Gateway;
  const std::uint64_t variant = seed / 10;
  Scenario scenario;
  scenario.targets.resize(1);
  for (Sequence sequence = 1; sequence <= 2000; ++sequence)
    scenario.records.push_back({sequence, 0s, 0, Priority{4}, static_cast<std::size_t>(kReadingBytes)});
  UplinkConfig uplink;
  uplink.name = "cell";
  uplink.interface = variant % 5 < 2 ? "wwan0" : "";
  Budget& budget = uplink.budget.emplace();
  budget.bytes = static_cast<std::uint64_t>(kDailyBudget);
  budget.period.unit = BudgetPeriod::Unit::day;
  budget.keep_for_urgent = variant % 4 < 3 ? 0 : 0.2;
  budget.gather = 0s;
  ClocklessDevice device(scenario, journal, uplink, variant % 2 == 1);
  const auto expect_share = [&](double share, Nanoseconds uptime, const char* when) {
    const auto day = device.boot(Gateway::tells_time, 10s, uptime);
    const double bytes = static_cast<double>(day.records) * kReadingBytes;
    device.expect(bytes > (share - budget.keep_for_urgent - 0.1) * kDailyBudget, Rule::d1,
                  "{}, the device delivered only {} records", when, day.records);
    device.expect(day.bytes <= share * kDailyBudget + kTlsBytes + kTimeRequestBytes, Rule::d4,
                  "{}, the device spent {} B", when, day.bytes);
  };
  expect_share(1, kUptimeAtStart, "on the first day");

  // Boots out of reach cost nothing, and each other boot of that day asks once.
  constexpr int kStops = 20;
  for (int stop = 0; stop < kStops; ++stop) {
    device.boot(Gateway::unreachable, 10s);
    const auto traffic = device.boot(Gateway::tells_time, 10s);
    device.expect(traffic.requests == 1, Rule::d1, "a boot asked {} times for the time", traffic.requests);
  }
  device.sleep_until_day(1);
  expect_share(1 - kStops * (kTlsBytes + kTimeRequestBytes) / kDailyBudget, kUptimeAtStart, "on the second day");

  constexpr int kLoops = 240;
  constexpr std::array kLoopEnds{Gateway::tells_time, Gateway::lacks_time, Gateway::cuts_power};
  double loop_bytes = 0;
  for (int loop = 0; loop < kLoops; ++loop) loop_bytes += device.boot(kLoopEnds.at(variant % 3), 2s, 58s).bytes;
  device.expect(loop_bytes <= kDailyBudget * (0.5 + 0.25 * kLoops * 1min / 24h) + 2 * kTlsBytes, Rule::d4,
                "a reboot loop spent {} B", loop_bytes);
  device.sleep_until_day(2);
  expect_share(0.5, 2h, "after a reboot loop");
  device.sleep_until_day(3);
  expect_share(1, kUptimeAtStart, "a day later");
}

}  // namespace holdfast::sim
