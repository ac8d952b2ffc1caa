// The configuration of `holdfast gateway` and `holdfast carry unload`: a file with a [gateway] section.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/base/http/listen_address.h"
#include "appliance/service/config/config_file.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

class WriterName;

// Where a gateway receives bundles over HTTP.
struct GatewayListener {
  ListenAddress address;
  std::string tls_cert{}, tls_key{};  // empty: plain HTTP
  Nanoseconds answer_within = std::chrono::seconds(50);
};

// The cache of large records that arrive in parts (docs/guides/fleet/large-records.md). Limits count whole sizes.
struct PartsConfig {
  std::string directory;  // by default, "parts" in the state directory
  std::uint64_t max_bytes = std::uint64_t{4} << 30;
  std::uint64_t device_bytes = std::uint64_t{256} << 20;
  Nanoseconds keep = std::chrono::days(60);  // since the last part or offer; long enough for a stick's next trip
};

// The fleet view (docs/guides/fleet/fleet.md).
struct FleetConfig {
  std::string file;  // empty: the view is in the NATS bucket
  // The silence after which a device is late. Without the first, each device announces its own.
  std::optional<Nanoseconds> late_after, stick_late_after;
  std::vector<std::pair<std::string, Nanoseconds>> late_after_by_site;  // by shell pattern
};

// Of Config it uses `targets`, `routes` (empty: every subject goes to every target), `web`, the log settings and
// `control`, whose socket is empty unless the file names one. With `takes_custody`, it uses all but `sources` and
// `uplinks`, and load_gateway_config() also sets the socket and fits the spool's limits to the disk.
struct GatewayConfig : Config {
  std::optional<NatsOptions> nats;          // empty without `url`
  std::optional<GatewayListener> listener;  // empty without `listen`; with neither, only `carry unload` works
  std::vector<std::string> key_files;
  std::string devices;  // the file
  std::string subject = "holdfast.gateway";
  std::string fleet_bucket = "holdfast_fleet";
  FleetConfig fleet;
  // For the gateway's own files. It may not exist yet. The default depends only on where the configuration file is, so
  // that every command and every user finds the same one.
  std::string state_dir;
  PartsConfig parts;
  KeyLines lines;
  // Keep the configuration, or a copy, for as long as its targets are in use (writer_name.h).
  std::vector<std::shared_ptr<const WriterName>> writers;
};

using LoadedGatewayConfig = LoadedSettings<GatewayConfig>;

using ClaimWriter =
    std::function<std::shared_ptr<const WriterName>(const std::string& site, const std::string& target)>;
std::shared_ptr<const WriterName> claim_writer_name(const std::string& site, const std::string& target);

// Without `claim`, the targets must not be used. A device's configuration yields one error that says so, as a
// gateway's does in load_config().
LoadedGatewayConfig parse_gateway_config(std::string_view text, const std::string& directory = {},
                                         const ClaimWriter& claim = claim_writer_name);
LoadedGatewayConfig load_gateway_config(const std::string& path);

LoadedConfig common_part(const LoadedGatewayConfig& loaded);

// Where the spool and its state are, or would be.
std::string custody_directory(const GatewayConfig& config);
// FILE.sock, or a name in /run/holdfast-gateway for a file below /etc or /usr. It follows from the path alone, so
// gateways with different files never share one, and a command finds it even if the file has errors.
std::string default_gateway_socket(const std::string& config_file);

}  // namespace holdfast
