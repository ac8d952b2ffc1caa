// The real program on a default 4 GiB ext4: a year of readings at one a second fits, and all of them drain.
#include <cstdio>

#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"
#include "tests/bench/record_memory.h"
#include "tests/support/paths.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

// Without an edge server, the readings come over HTTP.
void fill_and_drain_card(const Scale& scale, const std::string& name, const std::string& edge_url) {
  constexpr unsigned kCardMebibytes = 4096;
  const std::uint64_t records = scale.quick ? 100'000 : 32'000'000;
  const BenchDisk disk(scale, "card", kCardMebibytes);
  if (!disk.is_loop_disk()) {
    std::fputs("capacity_4g is skipped because it needs a loop disk; run it as root\n", stderr);
    return;
  }
  LineDevice device(holdfast_binary(), {.state_dir = disk.path(), .edge_url = edge_url});
  Appliance& box = device.box();
  const std::uint64_t accepted = edge_url.empty() ? device.post(records) : device.publish(records);
  report(name + "_rss", peak_mebibytes_of(box.pid()), 64, "MiB");
  CHECK(box.terminate() == 0);  // moves the rest of the journal to files
  report(name, static_cast<double>(accepted), static_cast<double>(records), "records");
  report(name + "_used", static_cast<double>(disk.used().bytes) / (1 << 20), kCardMebibytes, "MiB");

  device.link_up();
  box.start();
  device.wait_until_drained();
  report(name + "_drained", static_cast<double>(device.arrived()), static_cast<double>(records), "records");
  CHECK(device.has_each_arrived_once());
  const Json audit = box.audit();
  CHECK(audit["balanced"].flag() && audit["files_without_row"].count() == 0);
  CHECK(audit["taken"].count() == records && audit["delivered"].count() == records);
  CHECK(box.terminate() == 0 && accepted == records);  // the report rounds to four digits
}

}  // namespace

void measure_capacity(const Scale& scale) {
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream("EDGE", {"telemetry.>"});
  fill_and_drain_card(scale, "capacity_4g", edge.url());
}

void measure_http_capacity(const Scale& scale) {
  fill_and_drain_card(scale, "capacity_4g_http", "");
}

}  // namespace holdfast
