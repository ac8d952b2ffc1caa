// Counts the instructions and allocations for each reading with callgrind. Unlike times, they hardly depend on the
// machine or its load. Each figure is a whole run of the program, less a run that has nothing to do.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <deque>
#include <filesystem>
#include <fstream>

#include "appliance/cli/demo/readings.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/bench/gateway_hub.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kLinesPerPost = 1000, kCountedProducers = 50;
constexpr const char* kUnreachableHub = "[[target]]\nname = 'hub'\ntype = 'http'\nurl = 'http://127.0.0.1:1'\n";

struct Work {
  double instructions = 0, allocations = 0;
};

Work read_profile(const std::string& path) {
  constexpr std::array kAllocators{"cfn=malloc", "cfn=calloc", "cfn=realloc", "cfn=posix_memalign", "cfn=memalign"};
  Work work;
  std::ifstream profile(path);
  for (std::string line, previous; std::getline(profile, line); previous = line) {
    if (line.starts_with("totals: ")) work.instructions = std::stod(line.substr(line.find(' ')));
    if (line.starts_with("calls=") && std::ranges::count(kAllocators, previous) > 0)
      work.allocations += std::stod(line.substr(line.find('=') + 1));
  }
  CHECK(work.instructions > 0 && work.allocations > 0);
  return work;
}

// Copies it into $HOLDFAST_PROFILES, numbered in the order of the runs.
void keep_profile(const std::string& path) {
  static int runs = 0;
  if (const char* directory = std::getenv("HOLDFAST_PROFILES")) {
    std::filesystem::copy_file(path, fmt::format("{}/callgrind.{}", directory, ++runs),
                               std::filesystem::copy_options::overwrite_existing);
  }
}

// A device with an HTTP source. With $PROFILE, its program runs under callgrind and writes that file at its exit.
class CountedDevice {
 public:
  CountedDevice(const std::string& program, const char* split)
      : source_(fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '{}'\n{}\n", port_, split)),
        box_(write_wrapper(program), setup(kUnreachableHub)) {}

  void post_lines(std::uint64_t count) {
    box_.start();
    CHECK(eventually([&] { return box_.has_whole_journal() && is_listening(); }));
    HttpConnection producer(port_);
    for (std::uint64_t posted = 0; posted < count; posted += kLinesPerPost) {
      std::string body;
      for (std::uint64_t line = 0; line < kLinesPerPost; ++line) body += readings_.next().payload + '\n';
      CHECK(producer.exchange(post_request("/telemetry/sensor", body)).status == 201);
    }
    CHECK(box_.terminate() == 0);
  }

  Work count_drain(const std::string& target, std::uint64_t expected) {
    box_.configure(setup(target));
    return count([&] {
      // Asking for the status meanwhile would add to the counts.
      CHECK(eventually([&] { return !has_record_files(box_.spool()); }, 30min, 100ms));
      CHECK(box_.target("hub")["delivered"].count() == expected);
    });
  }

  Work count_intake(std::uint64_t requests) {
    return count([&] {
      std::deque<HttpConnection> producers;
      while (producers.size() < kCountedProducers) producers.emplace_back(port_);
      for (std::uint64_t posted = 0; posted < requests; posted += kCountedProducers) {
        for (HttpConnection& producer : producers) {
          CHECK(producer.send(
              post_request("/telemetry/sensor", readings_.next().payload, "Content-Type: application/json\r\n")));
        }
        for (HttpConnection& producer : producers) CHECK(producer.read().status == 201);
      }
    });
  }

 private:
  std::string write_wrapper(const std::string& program) const {
    std::string path = files_ / "holdfast";
    std::filesystem::create_symlink(std::filesystem::absolute(program), path + ".real");
    std::ofstream(path) << "#!/bin/sh\nexec ${PROFILE:+valgrind --tool=callgrind --compress-strings=no "
                           "\"--callgrind-out-file=$PROFILE\"} \"$0.real\" \"$@\"\n";
    std::filesystem::permissions(path, std::filesystem::perms::owner_all);
    return path;
  }

  ApplianceSetup setup(const std::string& target) const { return {source_ + target, "", "", "", kBenchSite}; }
  bool is_listening() const { return HttpConnection(port_).exchange("GET / HTTP/1.1\r\n\r\n").status != 0; }

  Work count(const std::function<void()>& run) {
    box_.launch({"PROFILE=" + files_ / "profile"});
    CHECK(eventually([&] { return is_listening(); }, 5min, 100ms));
    run();
    ::kill(box_.pid(), SIGTERM);
    CHECK(eventually([&] { return !box_.running(); }, 10min, 100ms));
    const Work work = read_profile(files_ / "profile");
    keep_profile(files_ / "profile");
    std::filesystem::remove(files_ / "profile");
    return work;
  }

  const TemporaryDirectory files_;
  const int port_ = free_port();
  const std::string source_;
  Appliance box_;
  Readings readings_{1s};
};

std::vector<Figure> work_per_record(const std::string& name, const Work& busy, const Work& idle,
                                    std::uint64_t records) {
  const auto count = static_cast<double>(records);
  return {{name + "_instructions", (busy.instructions - idle.instructions) / count, 0, "instructions/record"},
          {name + "_allocations", (busy.allocations - idle.allocations) / count, 0, "allocations/record"}};
}

std::vector<Figure> count_drain(const std::string& name, const std::string& program, const std::string& target,
                                std::uint64_t records) {
  CountedDevice device(program, "split = 'lines'");
  device.post_lines(records);
  const Work busy = device.count_drain(target, records);
  return work_per_record(name, busy, device.count_drain(target, 0), records);
}

void report_http_drain(const Scale& scale, const std::string& name, const std::string& keys, std::uint64_t records) {
  const NginxServer nginx({.logs = false});
  const std::string target =
      fmt::format("[[target]]\nname = 'hub'\ntype = 'http'\nurl = '{}'\n{}\n", nginx.url(), keys);
  report_rounds(scale, 1, [&](const std::string& program) { return count_drain(name, program, target, records); });
}

void report_nats_drain(const Scale& scale, const std::string& name, bool bundles, std::uint64_t records) {
  report_rounds(scale, 1, [&](const std::string& program) {
    GatewayHub hub;
    auto figures = count_drain(name, program, hub.target(bundles, fmt::format("127.0.0.1:{}", hub.port())), records);
    CHECK(hub.stored() == records);
    return figures;
  });
}

}  // namespace

void measure_gzip_work(const Scale& scale) {
  report_http_drain(scale, "work_gzip", "body = 'lines'\nbatch = 1000\nwindow = 4096\ncompression = 'gzip'",
                    scale.quick ? 20'000 : 100'000);
}

void measure_json_work(const Scale& scale) {
  const std::pair<const char*, const char*> bodies[] = {{"work_lines", "body = 'lines'"},
                                                        {"work_add_time", "body = 'lines'\nadd_time.field = 'time'"},
                                                        {"work_points", "body = 'influx'"}};
  for (const auto& [name, keys] : bodies) {
    report_http_drain(scale, name, fmt::format("{}\nbatch = 1000\nwindow = 4096\ncompression = 'gzip'", keys),
                      scale.quick ? 20'000 : 100'000);
  }
}

void measure_http_work(const Scale& scale) {
  report_http_drain(scale, "work_http", "", scale.quick ? 10'000 : 30'000);
}

void measure_nats_work(const Scale& scale) {
  report_nats_drain(scale, "work_nats", false, scale.quick ? 20'000 : 100'000);
}

void measure_gateway_work(const Scale& scale) {
  report_nats_drain(scale, "work_gateway", true, scale.quick ? 20'000 : 100'000);
}

void measure_intake_work(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 10'000 : 30'000;
  report_rounds(scale, 1, [&](const std::string& program) {
    CountedDevice device(program, "");
    device.post_lines(0);
    const Work idle = device.count_intake(0);
    return work_per_record("work_intake", device.count_intake(records), idle, records);
  });
}

}  // namespace holdfast
