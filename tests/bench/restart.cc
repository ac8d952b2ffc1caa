#include "tests/bench/restart.h"

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"

namespace holdfast {

void measure_start(Appliance& box, NatsServer& hub, std::uint64_t records, const std::string& suffix,
                   double limit_seconds) {
  constexpr Nanoseconds kStartTimeout = std::chrono::minutes(30);
  hub.kill();
  box.start();
  CHECK(eventually([&] { return !box.status()["reconciling"].flag(); }, kStartTimeout));
  CHECK(box.status()["backlog"]["in_files"].count() == records);
  report("rss_" + suffix, mebibytes_of(box.pid()), 64, "MiB");
  box.kill9();

  hub.start();
  JetStreamClient(hub.url()).make_stream("HUB", {"telemetry.>"});
  JetStreamClient client(hub.url());
  const Nanoseconds began = system_clock().monotonic();
  box.launch();
  CHECK(eventually([&] { return client.stream("HUB").messages > 0; }, kStartTimeout));
  report("restart_" + suffix, seconds_since(began), limit_seconds, "s");
  box.kill9();
}

}  // namespace holdfast
