// One outage of the whole program: intake, a restart and the drain. Each program writes its own spool, so releases with
// different formats can be compared.
#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"
#include "tests/bench/meter.h"
#include "tests/bench/record_memory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

struct Cycle {
  std::string name;
  std::uint64_t records = 0;
  std::size_t line_bytes = 0;
};

std::vector<Figure> run_cycle(const Scale& scale, const Cycle& cycle, const std::string& program) {
  constexpr unsigned kDiskMebibytes = 16'384;
  constexpr double kMemoryLimit = 64;
  const BenchDisk disk(scale, "cycle", kDiskMebibytes);
  LineDevice device(program, {.state_dir = disk.path(), .line_bytes = cycle.line_bytes});
  Appliance& box = device.box();
  const auto records = static_cast<double>(cycle.records);
  std::vector<Figure> figures;
  const auto add = [&](const char* suffix, double value, double limit, const char* unit) {
    figures.push_back({cycle.name + suffix, value, limit, unit});
  };

  Nanoseconds began = system_clock().monotonic();
  CHECK(device.post(cycle.records) == cycle.records);
  add("_intake_rss", peak_mebibytes_of(box.pid()), kMemoryLimit, "MiB");
  CHECK(box.terminate() == 0);
  add("_intake", records / seconds_since(began), 0, "records/s");

  sync_file_system(disk.path());
  began = system_clock().monotonic();
  box.start();
  CHECK(eventually([&] { return !box.status()["reconciling"].flag(); }, 30min, 20ms));
  add("_reconcile", seconds_since(began), 0, "s");
  CHECK(box.status()["backlog"]["in_files"].count() == cycle.records);
  add("_rss", mebibytes_of(box.pid()), kMemoryLimit, "MiB");
  box.kill9();

  device.link_up();
  began = system_clock().monotonic();
  box.launch();
  CHECK(eventually([&] { return device.arrived() > 0; }, kPatience, 1ms));
  add("_restart", seconds_since(began), 1, "s");
  device.wait_until_drained();
  add("_drain", records / seconds_since(began), 0, "records/s");
  add("_drain_cpu", processor_seconds(box.pid()) * 1e6 / records, 0, "us/record");
  add("_drain_rss", peak_mebibytes_of(box.pid()), kMemoryLimit, "MiB");
  CHECK(device.has_each_arrived_once());
  return figures;
}

void report_cycle(const Scale& scale, int rounds, const Cycle& cycle) {
  report_rounds(scale, scale.quick ? 1 : rounds,
                [&](const std::string& program) { return run_cycle(scale, cycle, program); });
}

}  // namespace

void measure_cycle(const Scale& scale) {
  report_cycle(scale, 3, {"cycle", scale.quick ? 50'000U : 500'000U});
  report_cycle(scale, 3, {"cycle_64k", scale.quick ? 300U : 3'000U, 65'536});
}

void measure_large_cycle(const Scale& scale) {
  report_cycle(scale, 1, scale.quick ? Cycle{"cycle_100k", 100'000} : Cycle{"cycle_10m", 10'000'000});
}

}  // namespace holdfast
