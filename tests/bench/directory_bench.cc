// The processor time of the whole program while 100,000 files wait in a drop directory, for each reason to wait.
// Also the delay of a new file beside 40,000 empty directories, and the cost of 100,000 kept files.
#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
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

void write_photos(const std::string& root, std::uint64_t first, std::uint64_t end) {
  for (std::uint64_t n = first; n < end; ++n) {
    const std::string directory = fmt::format("{}/DCIM/{:03}", root, n / kFilesPerDirectory);
    if (n == first || n % kFilesPerDirectory == 0) std::filesystem::create_directories(directory);
    std::ofstream(fmt::format("{}/IMG_{:06}.JPG", directory, n)) << n;
  }
}

struct CopyCost {
  std::vector<double> seconds, processor_seconds;

  void add(const std::function<ProgramAnswer()>& run) {
    const auto of_children = [] {
      rusage used{};
      CHECK(::getrusage(RUSAGE_CHILDREN, &used) == 0);
      return static_cast<double>(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
             (static_cast<double>(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6);
    };
    const double before = of_children();
    const Nanoseconds began = system_clock().monotonic();
    CHECK(run().code == 0);
    seconds.push_back(seconds_since(began));
    processor_seconds.push_back(of_children() - before);
  }
};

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

void measure_kept_files(const Scale& scale) {
  constexpr std::array<std::uint64_t, 2> kCounts{kWaitingFiles / 10, kWaitingFiles};
  const char* rclone = std::getenv("HOLDFAST_RCLONE");
  const std::string root = scale.directory + "/keep_files", card = root + "/card", out = root + "/out";
  std::filesystem::create_directories(out);
  const std::string source = fmt::format(
      "[[source]]\nname = 'camera'\ntype = 'directory'\ndirectory = '{}'\nready = 'renamed'\nkeep_files = true\n",
      card);
  Appliance box(holdfast_binary(), {source + file_target("out", out, "layout = 'path'")});
  const auto sync = [&] { return box.command({"sync", "--timeout", "1h"}, 1h); };
  // To the same place, where holdfast has put the earlier files.
  const auto copy = [&] { return run_program({rclone, "copy", "--config", "/dev/null", card, out + "/test"}, 1h); };
  std::array<CopyCost, 2> ours;
  CopyCost theirs;
  std::uint64_t files = 0;
  for (std::size_t size = 0; size < kCounts.size(); ++size) {
    write_photos(card, std::exchange(files, kCounts.at(size)), kCounts.at(size));
    for (int round = 0; round < 2; ++round) CHECK(sync().code == 0);  // the second finishes the spool's maintenance
    for (int round = 0; round < (scale.quick ? 3 : 7); ++round, ++files) {
      write_photos(card, files, files + 1);
      const std::string arrived =
          fmt::format("{}/test/DCIM/{:03}/IMG_{:06}.JPG", out, files / kFilesPerDirectory, files);
      ours.at(size).add(sync);
      CHECK(file_text(arrived) == std::to_string(files));
      if (size == 0 || rclone == nullptr) continue;
      std::filesystem::remove(arrived);
      theirs.add(copy);
    }
  }
  for (const auto& [suffix, times] :
       std::array{std::pair("", &CopyCost::seconds), std::pair("_cpu", &CopyCost::processor_seconds)}) {
    const double time = median(ours[1].*times);
    if (rclone != nullptr) report(fmt::format("keep_files_sync{}", suffix), time, 2 * median(theirs.*times), "s");
    report(fmt::format("keep_files_growth{}", suffix), time, 12 * median(ours[0].*times), "s");
  }
  box.start();
  CHECK(box.command({"sync"}, 10min).code == 0);
  const Nanoseconds began = system_clock().monotonic();
  const double before = processor_seconds(box.pid());
  CHECK(!eventually([&] { return !box.running(); }, scale.quick ? 1min : 11min, 1s));  // it polls every ten minutes
  report("keep_files_idle", 100 * (processor_seconds(box.pid()) - before) / seconds_since(began), kPercentLimit,
         "% of a core");
  report("keep_files_rss", mebibytes_of(box.pid()), kMemoryLimitMiB, "MiB");
  box.kill9();
  remove_tree(root);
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
