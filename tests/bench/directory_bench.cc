// The processor time of the whole program while 100,000 files wait in a drop directory, for each reason to wait.
// Also the delay of a new file beside 40,000 empty directories.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/remove_tree.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kWaitingFiles = 100'000, kFilesPerDirectory = 1000;
constexpr double kPercentLimit = 1, kMemoryLimitMiB = 64;

void measure_waiting(const Scale& scale, const std::string& drop, const std::string& name, const std::string& keys,
                     const std::string& spool = "") {
  const std::string source =
      fmt::format("[[source]]\nname = \"camera\"\ntype = \"directory\"\ndirectory = \"{}\"\n{}\n", drop, keys);
  Appliance box(holdfast_binary(), {source + nats_target("hub", "nats://127.0.0.1:1"), spool});
  box.start();
  const auto all_wait = [&] {
    const Json status = box.status();
    const std::uint64_t taken = status["accounting"]["taken"].count();
    return status["sources"].list().at(0)["pending"].count() + taken == kWaitingFiles && box.has_whole_journal();
  };
  CHECK(eventually(all_wait, 10min, 1s));
  const auto keeps_running = [&](Nanoseconds time) { CHECK(!eventually([&] { return !box.running(); }, time, 1s)); };
  keeps_running(10s);  // the first scan ends
  const Nanoseconds began = system_clock().monotonic();
  const double before = processor_seconds(box.pid());
  keeps_running(scale.quick ? 65s : 190s);  // scans are about a minute apart
  report(name, 100 * (processor_seconds(box.pid()) - before) / seconds_since(began), kPercentLimit, "% of a core");
  report(name + "_rss", mebibytes_of(box.pid()), kMemoryLimitMiB, "MiB");
  box.kill9();
}

}  // namespace

void measure_drop_delay(const Scale& scale) {
  constexpr int kDirectories = 40'000;
  const std::string drop = scale.directory + "/cameras";
  for (int n = 0; n < kDirectories; ++n)
    std::filesystem::create_directories(fmt::format("{}/{}/{}/{}", drop, n / 1440, n / 60 % 24, n % 60));
  const std::string source =
      fmt::format("[[source]]\nname = 'camera'\ntype = 'directory'\ndirectory = '{}'\nquiet = '2s'\n", drop);
  Appliance box(holdfast_binary(), {source + nats_target("hub", "nats://127.0.0.1:1")});
  box.start();
  double longest = 0;
  std::uint64_t dropped = 0;
  for (const char* place : {"/27/0/0", "/0/0/0", "/13/7/31", "/28/0/0", ""}) {
    std::filesystem::create_directories(drop + place);
    std::ofstream(drop + place + "/picture.jpg") << ++dropped;
    const Nanoseconds began = system_clock().monotonic();
    CHECK(eventually([&] { return box.status()["accounting"]["taken"].count() == dropped; }, 10min, 50ms));
    longest = std::max(longest, seconds_since(began));
  }
  report("drop_delay", longest - 2, 5, "s beyond quiet");
  const Nanoseconds began = system_clock().monotonic();
  const double before = processor_seconds(box.pid());
  CHECK(!eventually([&] { return !box.running(); }, scale.quick ? 10s : 60s, 1s));
  report("drop_delay_idle", 100 * (processor_seconds(box.pid()) - before) / seconds_since(began), kPercentLimit,
         "% of a core");
  box.kill9();
  remove_tree(drop);
}

void measure_drop_waiting(const Scale& scale) {
  const std::string drop = scale.directory + "/drop";
  for (std::uint64_t n = 0; n < kWaitingFiles; ++n) {
    const std::string directory = fmt::format("{}/DCIM/{:03}", drop, n / kFilesPerDirectory);
    if (n % kFilesPerDirectory == 0) std::filesystem::create_directories(directory);
    std::ofstream(fmt::format("{}/IMG_{:06}.JPG", directory, n)).close();
  }
  measure_waiting(scale, drop, "drop_waiting_quiet", "quiet = \"1h\"");
  measure_waiting(scale, drop, "drop_waiting_marker", "ready = \"marker\"");
  measure_waiting(scale, drop, "drop_waiting_full_spool", "ready = \"renamed\"", "max_records = 100");
  remove_tree(drop);
}

}  // namespace holdfast
