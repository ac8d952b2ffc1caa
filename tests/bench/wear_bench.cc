// Device writes of the whole program at low rates. The loads mostly wait, so they run in parallel on separate disks.
#include <fmt/format.h>
#include <unistd.h>

#include <thread>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"
#include "tests/bench/outage.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr double kDrainWearLimit = 2'000, kSteadyWearLimit = 6'800;
constexpr double kOutageWearLimit = 7'264, kSimulatedOutageWearLimit = 8'164;
constexpr unsigned kWearDiskMebibytes = 2048;

bool can_measure_wear() {
  if (::geteuid() != 0) fmt::print(stderr, "wear is skipped because it needs loop disks; run it as root\n");
  return ::geteuid() == 0;
}

void post_each_second(LineDevice& device, int messages) {
  const auto began = std::chrono::steady_clock::now();
  for (int i = 1; i <= messages; ++i) {
    CHECK(device.post(1) == 1);
    eventually([&] { return std::chrono::steady_clock::now() >= began + std::chrono::seconds(i); });
  }
}

struct SteadyLoad {
  std::string name;
  int messages = 0;
  bool link_is_up = true;
  bool lazytime = false;
  bool trusts_clock = false;
};

void report_steady_wear(const Scale& scale, const SteadyLoad& load) {
  const LoopDisk disk(scale.directory + "/" + load.name + ".image", kWearDiskMebibytes, 0);
  CHECK(disk.mounted());
  if (load.lazytime) CHECK(run_program({"mount", "-o", "remount,lazytime", disk.path()}).code == 0);
  LineDevice device(
      holdfast_binary(),
      {.state_dir = disk.path() + "/state", .target = "", .appliance = load.trusts_clock ? "trust_clock = true" : ""});
  if (load.link_is_up) device.link_up();
  post_each_second(device, 5);  // the first messages create state files
  const double before = bytes_written_to_device_of(disk.path());
  post_each_second(device, load.messages);
  report(load.name, (bytes_written_to_device_of(disk.path()) - before) / load.messages,
         load.link_is_up || load.trusts_clock ? kSteadyWearLimit : kOutageWearLimit, "bytes/record");
  if (load.link_is_up) CHECK(eventually([&] { return device.has_each_arrived_once(); }));
}

void report_drain_wear(const Scale& scale) {
  const unsigned records = scale.quick ? 400 : 1'100;
  const BenchDisk disk(scale, "wear_drain", kWearDiskMebibytes);
  LineDevice device(holdfast_binary(), {disk.path(), "in_flight = 1", 62ms});
  Appliance& box = device.box();
  CHECK(device.post(records) == records && box.terminate() == 0);
  box.start();
  CHECK(eventually([&] { return !box.status()["reconciling"].flag(); }));
  const double before = bytes_written_to_device_of(disk.path());
  device.link_up();
  device.wait_until_drained();
  CHECK(box.terminate() == 0 && device.has_each_arrived_once());
  report("wear_drain", (bytes_written_to_device_of(disk.path()) - before) / records, kDrainWearLimit, "bytes/record");
}

// The fill continues until its second flush, after 20 minutes.
void report_simulated_outage_wear(const Scale& scale) {
  Outage outage(scale, 1'100, true);
  outage.fill_at_rate(1);
  report("wear_outage_simulated", outage.device_bytes() / static_cast<double>(outage.records()),
         kSimulatedOutageWearLimit, "bytes/record");
}

}  // namespace

void measure_wear(const Scale& scale) {
  if (!can_measure_wear()) return;
  report_simulated_outage_wear(scale);
  const int messages = scale.quick ? 25 : 120;
  const std::jthread connected(report_steady_wear, scale, SteadyLoad{"wear_connected", messages});
  const std::jthread lazy(report_steady_wear, scale, SteadyLoad{"wear_lazytime", messages, true, true});
  report_drain_wear(scale);
}

void measure_outage_wear(const Scale& scale) {
  if (!can_measure_wear()) return;
  const int messages = scale.quick ? 30 : 21 * 60;
  const std::jthread trusted(report_steady_wear, scale,
                             SteadyLoad{"wear_outage_trusted", messages, false, false, true});
  report_steady_wear(scale, {"wear_outage", messages, false});
}

}  // namespace holdfast
