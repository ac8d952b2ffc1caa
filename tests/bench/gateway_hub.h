// The hub of the benchmarks that send bundles.
#pragma once

#include <fmt/format.h>

#include <fstream>
#include <string>

#include "spool/base/check.h"
#include "tests/bench/bench_spool.h"
#include "tests/bench/hub_spool.h"
#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

// A nats-server with a stream, and a gateway in front of it that knows one device.
class GatewayHub {
 public:
  GatewayHub() : GatewayHub("") {}
  // The gateway has a spool below `spool_disk`, unless that is empty.
  explicit GatewayHub(const std::string& spool_disk, const std::string& more_targets = "")
      : files_(spool_disk.empty() ? temporary_root("/tmp") : spool_disk) {
    client_.make_stream("HUB", {"telemetry.>"});
    for (const char* name : {"gateway.key", "device.key"})
      CHECK(run_program({holdfast_binary(), "keygen", "--pair", files_ / name}).code == 0);
    std::string key;
    std::ifstream(files_ / "device.key.pub") >> key;
    std::ofstream(files_ / "devices") << key << ' ' << kBenchSite << " telemetry.>\n";
    std::ofstream(files_ / "gateway.toml")
        << fmt::format("[gateway]\nurl = \"{}\"\nkey_files = [\"gateway.key\"]\ndevices = \"devices\"\n", server_.url())
        << nats_target("hub", server_.url()) << more_targets
        << (spool_disk.empty() ? "" : hub_spool_tables(files_ / "state"));
    gateway_.start({holdfast_binary(), "gateway", "--config", files_ / "gateway.toml"},
                   {files_ / "gateway.log", files_ / "gateway.log"});
    CHECK(eventually([&] {
      const auto reply = client_.connection().request("holdfast.gateway", "?", std::chrono::seconds(1));
      return reply.ok() && reply->status == 0;
    }));
  }

  int port() const { return server_.port(); }
  std::uint64_t stored() { return client_.stream("HUB").messages; }
  // The device's [[target]], named "hub".
  std::string target(bool bundles, const std::string& address, const std::string& keys = "") const {
    if (!bundles) return nats_target("hub", "nats://" + address, keys);
    return fmt::format(
        "[[target]]\nname = \"hub\"\ntype = \"gateway\"\nurl = \"nats://{}\"\ngateway_key = \"{}\"\nkey_file = "
        "\"{}\"\n{}\n",
        address, files_ / "gateway.key.pub", files_ / "device.key", keys);
  }

 private:
  TemporaryDirectory files_;
  NatsServer server_;
  JetStreamClient client_{server_.url()};
  Program gateway_;
};

}  // namespace holdfast
