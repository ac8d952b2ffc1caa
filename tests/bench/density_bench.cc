// The disk space per pending record for several kinds of data, beside that of the NATS stream from which it came.
#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <random>

#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"
#include "tests/support/paths.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kDensityRecords = 50'000;

struct DataSet {
  std::string name;
  std::uint64_t records = 0;
  double limit = 0;  // bytes per record; 0: none
  std::function<SeenMessage()> next;
  std::string source_keys = {};
};

void report_data_set(const Scale& scale, const DataSet& data) {
  NatsServer edge, hub;
  hub.kill();
  JetStreamClient(edge.url()).make_stream("EDGE", {"telemetry.>"});
  JetStreamClient(edge.url()).publish_each(data.records, data.next);
  const BenchDisk disk(scale, "density", 4096);
  Appliance box(holdfast_binary(),
                {nats_source(edge.url(), "EDGE", data.source_keys) + nats_target("hub", hub.url()), "", disk.path()});
  box.start();
  CHECK(eventually([&] { return box.status()["backlog"]["records"].count() == data.records; }));
  CHECK(box.terminate() == 0);
  CHECK(box.record_files().size() == data.records);
  edge.stop();

  const auto per_record = [&](const std::string& path) {
    return static_cast<double>(allocated_under(path).bytes) / static_cast<double>(data.records);
  };
  sync_file_system(disk.path());
  sync_file_system(edge.store());
  const double bytes =
      per_record(box.spool()) - static_cast<double>(fixed_usage(box.spool()).bytes) / static_cast<double>(data.records);
  report("density_" + data.name, bytes, data.limit, "bytes/record");
  report("density_" + data.name + "_nats", bytes, per_record(edge.store()), "bytes/record");
}

// A file is repeated only if no chunk or pack can then hold a line twice.
void report_message_file(const Scale& scale, const std::string& path) {
  constexpr std::size_t kFewestToRepeat = 1024, kRepeats = 10;
  std::vector<std::string> lines;
  std::ifstream file(path);
  for (std::string line; lines.size() < kDensityRecords && std::getline(file, line);) lines.push_back(line);
  if (lines.empty()) fmt::print(stderr, "--messages: {} is empty or cannot be read\n", path);
  CHECK(!lines.empty());
  const std::uint64_t records = lines.size() * (lines.size() < kFewestToRepeat ? 1 : kRepeats);
  std::size_t position = 0;
  const auto next = [&] { return SeenMessage{"telemetry.lines", {}, lines[position++ % lines.size()]}; };
  report_data_set(scale, {std::filesystem::path(path).stem().string(), std::min(records, kDensityRecords), 0, next});
}

std::string random_uuid(std::mt19937& random) {
  std::string uuid = "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx";
  for (char& digit : uuid) {
    if (digit == 'x') digit = "0123456789abcdef"[random() % 16];
    if (digit == 'y') digit = "89ab"[random() % 4];
  }
  return uuid;
}

}  // namespace

void measure_density(const Scale& scale) {
  std::mt19937 random(2);
  Readings readings;
  const auto reading = [&] {
    const DemoReading next = readings.next();
    return SeenMessage{next.subject, {}, next.payload};
  };
  const auto identified = [&] {
    SeenMessage message = reading();
    message.headers.push_back({"Nats-Msg-Id", random_uuid(random)});
    return message;
  };
  const auto noise = [&] {
    SeenMessage message{readings.next().subject, {}, std::string(73, '\0')};
    for (char& byte : message.payload) byte = static_cast<char>(random());
    return message;
  };
  const auto text = [&] { return SeenMessage{"telemetry.log", {}, readings_as_text(readings, 65'536)}; };
  for (const DataSet& data : {DataSet{"readings", kDensityRecords, 90, reading},
                              DataSet{"uuids", kDensityRecords, 145, identified, "identity = \"message_id\""},
                              DataSet{"random", kDensityRecords, 160, noise}, DataSet{"text_64k", 500, 17'000, text}}) {
    readings = Readings();
    report_data_set(scale, data);
  }
  for (const std::string& path : scale.message_files) report_message_file(scale, path);
}

}  // namespace holdfast
