// What keep_delivered costs. Unless a figure has a goal, its limit is the same work without the key.
#include <fmt/format.h>

#include <filesystem>

#include "spool/base/check.h"
#include "tests/bench/meter.h"
#include "tests/bench/outage.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/remove_tree.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kKeptForAYear = std::chrono::days(365);
constexpr double kKeptReadingGoal = 60;

// One reading a second on a simulated clock, each delivered at once or all at the end. Returns the writes for each.
double steady_kept_wear(const Scale& scale, Nanoseconds keep, bool is_connected) {
  const std::uint64_t records = scale.quick ? 4'000 : 20'000;  // a segment holds 4,095
  const BenchDisk disk(scale, "kept_wear", 1024);
  SimulatedClock clock;
  BenchSpool box(disk.path() + "/spool", "", {.clock = &clock, .interval = 1s, .keep_delivered = keep});
  clock.advance(2s);
  box.create_journal();
  std::minstd_rand jitter;
  const double before = bytes_written_to_device_of(disk.path());
  for (std::uint64_t i = 0; i < records; ++i) {
    box.put(box.readings(1));
    if (is_connected) box.deliver(1);
    clock.advance(1s + Nanoseconds(jitter()) % kJitter);
    CHECK(box.spool().maintain().ok());
  }
  box.drain();
  box.close();
  const double written = bytes_written_to_device_of(disk.path()) - before;
  if (keep > 0s) {
    CHECK(box.spool().kept().records == records);
    report(is_connected ? "kept_bytes" : "kept_bytes_outage",
           static_cast<double>(allocated_under(disk.path() + "/spool/kept").bytes) / static_cast<double>(records),
           kKeptReadingGoal, "bytes/record");
  }
  return written / static_cast<double>(records);
}

std::string kept_key(bool keeps) {
  return keeps ? "keep_delivered = \"365d\"" : "";
}

// The real program, so that another release can be compared. Each reading is delivered before the next is posted.
std::vector<Figure> kept_wear_of_program(const Scale& scale, const std::string& program) {
  constexpr int kRecords = 5'000;
  const BenchDisk disk(scale, "kept_wear", 1024);
  HttpStub endpoint([](const StubRequest&) { return StubAnswer(); });
  const int port = free_port();
  Appliance box(program, {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n"
                                      "[[target]]\nname = 'api'\ntype = 'http'\nurl = '{}'\n",
                                      port, endpoint.url()),
                          kept_key(true), disk.path()});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  HttpConnection producer(port);
  Readings readings(1s);
  const double before = bytes_written_to_device_of(disk.path());
  const auto delivered = [&] { return box.target("api")["delivered"].count(); };
  for (int sent = 1; sent <= kRecords; ++sent) {
    const int requests = endpoint.requests();
    CHECK(producer.exchange(post_request("/telemetry/sensor", readings.next().payload)).status == 201);
    CHECK(eventually([&] { return endpoint.requests() > requests; }, kPatience, 1ms));
  }
  CHECK(eventually([&] { return delivered() == kRecords; }) && box.terminate() == 0);
  return {{"kept_wear_program", (bytes_written_to_device_of(disk.path()) - before) / kRecords, 0, "bytes/record"},
          {"kept_bytes_program", static_cast<double>(allocated_under(box.spool() + "/kept").bytes) / kRecords, 0,
           "bytes/record"}};
}

// Records a second of the real program, from one NATS server to another. It includes the stop, which finishes keeping.
double kept_rate(const Scale& scale, std::uint64_t records, bool keeps, bool is_drain) {
  NatsServer edge, hub;
  JetStreamClient(edge.url()).make_stream("EDGE", {"telemetry.>"});
  JetStreamClient(hub.url()).make_stream("HUB", {"telemetry.>"});
  const std::string state = scale.directory + "/kept_speed";
  Appliance box(holdfast_binary(),
                {nats_source(edge.url(), "EDGE") + nats_target("hub", hub.url()), kept_key(keeps), state});
  if (is_drain) {
    BenchSpool backlog(box.spool(), box.key_file());
    put_small_records(backlog, records);
    backlog.close();
  } else {
    Readings readings;
    JetStreamClient(edge.url()).publish_each(records, [&] {
      const DemoReading next = readings.next();
      return SeenMessage{next.subject, {}, next.payload};
    });
  }
  sync_file_system(scale.directory);
  JetStreamClient client(hub.url());
  const Nanoseconds began = system_clock().monotonic();
  box.start();
  CHECK(eventually([&] { return client.stream("HUB").messages >= records; }, 10min));
  CHECK(box.terminate() == 0);
  const double rate = static_cast<double>(records) / seconds_since(began);
  CHECK(std::filesystem::exists(box.spool() + "/kept/0") == keeps);
  remove_tree(state);
  return rate;
}

// Keeps readings that are a second apart and end now. Then it reads one hour of them.
void keep_many_readings(const Appliance& box, std::uint64_t records) {
  constexpr std::uint64_t kTogether = 1000;
  SimulatedClock clock;
  const Nanoseconds began = system_clock().wall().since_1970 - std::chrono::seconds(records);
  clock.set_wall(began);
  BenchSpool filled(box.spool(), box.key_file(), {.clock = &clock, .interval = 1s, .keep_delivered = kKeptForAYear});
  for (std::uint64_t done = 0; done < records; done += kTogether) {
    filled.put(filled.readings(kTogether));
    filled.deliver(kTogether);
    clock.advance(std::chrono::seconds(kTogether));
    CHECK(filled.spool().maintain().ok());
  }
  const Nanoseconds since = began + std::chrono::seconds(records / 2), timer = system_clock().monotonic();
  const auto count = filled.spool().count_kept({TargetNumber{1}, since, since + 1h});
  CHECK(count.ok() && !count->has_gap && count->records == 4 * kTogether);
  report("kept_read_hour", seconds_since(timer), 0, "s");
  filled.close();
  CHECK(filled.spool().kept().records == records);
}

}  // namespace

void measure_kept_wear(const Scale& scale) {
  if (!scale.against.empty())
    report_rounds(scale, 1, [&](const std::string& program) { return kept_wear_of_program(scale, program); });
  for (const bool is_connected : {true, false}) {
    const double with_key = steady_kept_wear(scale, kKeptForAYear, is_connected);
    report(is_connected ? "kept_wear" : "kept_wear_outage", with_key, steady_kept_wear(scale, 0s, is_connected),
           "bytes/record");
  }
}

void measure_kept_speed(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 40'000 : 200'000;
  for (const bool is_drain : {false, true}) {
    const Pair rates = alternate(
        5, [&] { return kept_rate(scale, records, true, is_drain); },
        [&] { return kept_rate(scale, records, false, is_drain); });
    report(is_drain ? "kept_drain" : "kept_intake", rates.ours, rates.limit, "records/s");
  }
}

// The same spool is started with its kept files, and after their removal.
void measure_many_kept(const Scale& scale) {
  constexpr std::size_t kStarts = 15;
  NatsServer server;
  JetStreamClient(server.url()).make_stream("EDGE", {"telemetry.>"});
  Appliance box(holdfast_binary(), {nats_source(server.url(), "EDGE") + nats_target("hub", server.url()),
                                    kept_key(true), scale.directory + "/kept_10m"});
  keep_many_readings(box, scale.quick ? 1'000'000 : 10'000'000);
  const auto measure = [&] {
    std::vector<double> seconds(kStarts), memory(kStarts);
    sync_file_system(scale.directory);
    for (std::size_t start = 0; start < kStarts; ++start) {
      const Nanoseconds began = system_clock().monotonic();
      box.start();
      seconds[start] = seconds_since(began);
      CHECK(eventually([&] { return !box.status()["reconciling"].flag(); }));
      memory[start] = mebibytes_of(box.pid());
      CHECK(box.terminate() == 0);
    }
    return std::pair(median(seconds), median(memory));
  };
  const auto many = measure();
  CHECK(std::filesystem::exists(box.spool() + "/kept/0"));
  remove_tree(box.spool() + "/kept");
  std::filesystem::remove(box.spool() + "/kept.state");
  const auto none = measure();
  report("kept_start", many.first, none.first, "s");
  report("kept_rss", many.second, none.second, "MiB");
}

}  // namespace holdfast
