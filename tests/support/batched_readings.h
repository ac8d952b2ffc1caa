// Sends a reading every two simulated seconds through a spool and a forwarder to an S3 stub, with format = "batches".
#pragma once

#include <fmt/format.h>

#include <fstream>

#include "appliance/cli/demo/readings.h"
#include "appliance/service/config/config_file.h"
#include "forwarder/delivery/forwarder.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/servers/s3_stub.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

struct BatchedReadings {
  std::size_t objects = 0;
  double bytes_per_reading = 0;  // of HTTP, in both directions
};

inline TargetConfig batched_s3_target(int port, const std::string& credentials_file) {
  std::ofstream(credentials_file) << "[default]\naws_access_key_id = AKIDEXAMPLE\naws_secret_access_key = s\n";
  const LoadedConfig loaded = parse_config(
      fmt::format("[appliance]\nsite = 'vessel'\n[spool]\nkey_file = '/k'\n"
                  "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:8080'\n"
                  "[[target]]\nname = 'lake'\ntype = 's3'\nendpoint = 'http://127.0.0.1:{}'\nbucket = 'records'\n"
                  "credentials_file = '{}'\nformat = 'batches'\ntimeout = '2m'\n",
                  port, credentials_file));
  CHECK(loaded.ok());
  return loaded.config.targets.at(0);
}

// `keys` is `stream_sequence` as from NATS, or `request` as from HTTP. Times vary by up to a millisecond.
inline BatchedReadings send_batched_readings(std::uint64_t count, Strategy keys) {
  constexpr std::chrono::seconds kInterval(2);
  CHECK(init_crypto());
  S3Stub store;
  const TcpRelay link(store.stub().port());
  const TemporaryDirectory directory;
  const TargetConfig config = batched_s3_target(link.port(), directory / "credentials");

  SimulatedClock clock;
  SimulatedFileSystem disk, state;
  disk.set_owner("", 0700, true);
  SpoolOptions spool_options;
  spool_options.site = "vessel";
  spool_options.journal_bytes = 4U << 20;
  spool_options.limits.min_free_bytes = 0;
  spool_options.limits.min_free_inodes_percent = 0;
  const SecretKey key = SecretKey::random();
  const auto spool = *Spool::open(disk, clock, spool_options, key);
  const TargetNumber number = *spool->target_number(config.name);
  Arrival arrival;
  arrival.route = *spool->route_number({{number, true}});
  spool->set_active_targets({number});

  const auto target = make_target(config);
  target->set_device({.health = {}, .storage = {spool.get(), number, &state}});
  ForwarderOptions options{number, config.name, {}};
  options.window.records = config.window;
  options.window.bytes = config.window_bytes;
  options.window.gather = config.gather;
  options.window.object_records = config.traits().records_per_object;
  Forwarder forwarder(*spool, *target, clock, options, 1);

  Readings readings(kInterval);
  Dice dice(1);
  for (std::uint64_t n = 1; n <= count; ++n) {
    const DemoReading reading = readings.next();
    const Nanoseconds time = clock.wall().since_1970 + Nanoseconds(dice.below(2'000'000));
    arrival.envelope.subject = reading.subject;
    arrival.envelope.payload.assign(reading.payload.begin(), reading.payload.end());
    arrival.envelope.origin = {keys == Strategy::request ? "" : "TELEMETRY", n, time.count()};
    arrival.identity = std::get<Identity>(identify({keys}, spool_options.site, arrival.envelope));
    CHECK(spool->put_batch({&arrival, 1}).ok() && forwarder.step().ok() && spool->maintain().ok());
    clock.advance(kInterval);
  }
  clock.advance(config.gather);
  CHECK(forwarder.step().ok() && forwarder.status().window.fates.delivered == count);
  return {store.objects().size(), static_cast<double>(link.bytes()) / static_cast<double>(count)};
}

}  // namespace holdfast
