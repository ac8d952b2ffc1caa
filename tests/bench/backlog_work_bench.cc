// Work that should grow no faster than the backlog: a drain as gzip lines, a start after many runs, and a discard.
#include <fmt/format.h>

#include <ctime>

#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/bench_spool.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"
#include "tests/bench/meter.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr unsigned kBacklogDiskMebibytes = 2048;

// CPU time counts from the end of the outage until the last name is removed.
std::vector<Figure> drain_as_gzip(const Scale& scale, const std::string& program) {
  const std::uint64_t records = scale.quick ? 100'000 : 200'000;
  const BenchDisk disk(scale, "gzip", kBacklogDiskMebibytes);
  LineDevice device(program, {.state_dir = disk.path(),
                              .target = "body = 'lines'\nbatch = 1000\nwindow = 4096\ncompression = 'gzip'"});
  Appliance& box = device.box();
  CHECK(device.post(records) == records && box.terminate() == 0);
  box.start();
  CHECK(eventually([&] { return !box.status()["reconciling"].flag(); }));
  const double before = processor_seconds(box.pid());
  device.link_up();
  device.wait_until_drained();
  const double seconds = processor_seconds(box.pid()) - before;
  CHECK(device.has_each_arrived_once());
  return {{"drain_gzip_cpu", seconds * 1e6 / static_cast<double>(records), 0, "us/record"}};
}

// One reading in `one_in` is discarded, so all other records of its pack are written again.
std::vector<Figure> discard_readings(const Scale& scale, const std::string& program, std::uint64_t one_in) {
  constexpr std::uint64_t kDiscarded = 5'000, kPerRequest = 50;
  const double limit = one_in == 1 ? 500 : 1'174;
  const BenchDisk disk(scale, "discard", kBacklogDiskMebibytes);
  const int port = free_port();
  const std::string tables = fmt::format(
      "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nsplit = 'lines'\n"
      "[[target]]\nname = 'hub'\ntype = 'http'\nurl = 'http://127.0.0.1:1'\n",
      port);
  Appliance box(program, {tables, "", disk.path()});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  HttpConnection producer(port);
  Readings readings;
  for (std::uint64_t request = 0; request < kDiscarded * one_in / kPerRequest; ++request) {
    std::string lines;
    for (std::uint64_t line = 0; line < kPerRequest; ++line) lines += readings.next().payload + '\n';
    CHECK(producer.exchange(post_request(request % one_in == 0 ? "/test/a" : "/real/a", lines)).status == 201);
  }
  CHECK(box.terminate() == 0);
  box.start();
  CHECK(eventually([&] { return !box.status()["reconciling"].flag(); }));
  const double before = bytes_written_to_device_of(disk.path());
  CHECK(box.command({"spool", "discard", "subject=test.>", "--reason", "benchmark"}).code == 0);
  CHECK(box.status()["accounting"]["discarded"].count() == kDiscarded && box.terminate() == 0);
  const double bytes = bytes_written_to_device_of(disk.path()) - before;
  return {{one_in == 1 ? "discard_wear" : fmt::format("discard_wear_one_in_{}", one_in), bytes / kDiscarded, limit,
           "bytes/record"}};
}

double seconds_of_a_start(const std::string& directory, const std::string& key_file) {
  const std::clock_t began = std::clock();
  BenchSpool box(directory, key_file, {.awaits_reconciling = false});
  while (box.spool().status().reconciling) {
    for (int round = 0; round < 50; ++round) CHECK(box.spool().maintain().ok());
  }
  return static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC;
}

}  // namespace

void measure_gzip_drain(const Scale& scale) {
  report_rounds(scale, scale.quick ? 1 : 5, [&](const std::string& program) { return drain_as_gzip(scale, program); });
}

void measure_discard_wear(const Scale& scale) {
  for (const std::uint64_t one_in : {1U, 4U})
    report_rounds(scale, 1, [&](const std::string& program) { return discard_readings(scale, program, one_in); });
}

// Each run of an outage stores a few readings in a directory of its own.
void measure_start_after_runs(const Scale& scale) {
  const std::uint64_t few = scale.quick ? 100 : 500;
  const BenchDisk disk(scale, "runs", kBacklogDiskMebibytes);
  const Appliance box(holdfast_binary(), {"", "", disk.path()});
  std::vector<double> seconds;
  for (std::uint64_t runs = 1; runs <= 10 * few; ++runs) {
    {
      BenchSpool spool(box.spool(), box.key_file(), {.awaits_reconciling = false});
      std::vector<Arrival> arrivals = spool.readings(3);
      for (Arrival& arrival : arrivals) {
        arrival.envelope.origin = {};
        arrival.identity = {fmt::format("gen:{}:{}-{}", kBenchSite, runs, &arrival - arrivals.data()),
                            Strategy::request};
      }
      spool.put(arrivals);
      spool.close();
    }
    if (runs != few && runs != 10 * few) continue;
    std::vector<double> starts(5);
    for (double& start : starts) start = seconds_of_a_start(box.spool(), box.key_file());
    seconds.push_back(median(starts));
  }
  report("start_after_runs", seconds[1], 10 * seconds[0], "s");
}

}  // namespace holdfast
