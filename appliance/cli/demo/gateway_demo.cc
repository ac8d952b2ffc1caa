#include "appliance/cli/demo/gateway_demo.h"

#include <fmt/format.h>

#include <cstdio>
#include <fstream>
#include <random>
#include <utility>

#include "appliance/base/json.h"
#include "appliance/cli/demo/demo_stream.h"
#include "appliance/cli/demo/readings.h"
#include "forwarder/certify/fault_proxy.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kDemoLinkLimit = std::chrono::minutes(3);
constexpr std::size_t kDemoPhotoBytes = 1'000'000;  // the edge server's default max_payload allows it
constexpr std::uint64_t kAnswersBeforeDemoCut = 5;  // the offer's, and those of the first parts

class GatewayDemo {
 public:
  GatewayDemo(const DemoOptions& options, std::string nats_server, const DemoRun& run)
      : options_(options), nats_server_(std::move(nats_server)), run_(run) {}

  Result<void> run() {
    run_.announce("starting an edge and a hub nats-server and a gateway on loopback, in " + run_.directory);
    HOLDFAST_TRY(start_servers());
    HOLDFAST_TRY(start_gateway());
    HOLDFAST_TRY(start_device());
    run_.announce(fmt::format("uplink down: storing {} readings", count_text(options_.messages)));
    Readings readings;
    const auto next = [&](std::uint64_t) {
      DemoReading reading = readings.next();
      payload_bytes_ += reading.payload.size();
      return reading;
    };
    HOLDFAST_TRY(edge_->publish_each(options_.messages, next, [&](std::uint64_t) { return !run_.stopped(); }));
    HOLDFAST_TRY(run_.wait_for("the readings to be stored", [&] { return count("taken") == options_.messages; }));
    run_.announce("uplink up: delivering each reading directly");
    HOLDFAST_TRY(deliver("direct", *direct_link_, *direct_stream_));
    run_.announce("delivering the same readings in bundles");
    HOLDFAST_TRY(deliver("bundles", *bundle_link_, *bundle_stream_));
    HOLDFAST_TRY(run_.wait_for("the last receipt", [&] { return count("delivered") == options_.messages; }));
    direct_bytes_ = bytes_over(*direct_link_);
    bundled_bytes_ = bytes_over(*bundle_link_);
    return send_photo();
  }

  void print_result() const {
    const std::uint64_t direct = direct_bytes_, bundled = bundled_bytes_;
    const std::uint64_t saved = direct - std::min(direct, bundled);
    std::FILE* table = options_.json ? stderr : stdout;
    fmt::print(table, "\n  {:<26}{:>14}{:>14}\n", "", "bytes", "per reading");
    for (const auto& [label, bytes] : {std::pair("Payloads", payload_bytes_), std::pair("Uplink, direct", direct),
                                       std::pair("Uplink, through a gateway", bundled)}) {
      fmt::print(table, "  {:<26}{:>14}{:>14.1f}\n", label, count_text(bytes),
                 static_cast<double>(bytes) / static_cast<double>(options_.messages));
    }
    fmt::print(table, "\n  All {} readings arrived both ways. The gateway saved {} bytes ({}%).\n",
               count_text(options_.messages), count_text(saved), saved * 100 / direct);
    fmt::print(table, "  A photo of {} bytes was cut after {}, resumed, and arrived for {} in all.\n",
               count_text(kDemoPhotoBytes), count_text(photo_cut_at_), count_text(photo_uplink_bytes_));
    fmt::print(table, "  Uplink bytes are TCP payload in both directions, without TLS.\n");
    const Json figures = Json::Fields{{"messages", options_.messages},
                                      {"payload_bytes", payload_bytes_},
                                      {"direct_bytes", direct},
                                      {"gateway_bytes", bundled},
                                      {"saved_bytes", saved},
                                      {"photo_bytes", std::uint64_t{kDemoPhotoBytes}},
                                      {"photo_cut_at", photo_cut_at_},
                                      {"photo_uplink_bytes", photo_uplink_bytes_},
                                      {"ok", true}};
    if (options_.json) fmt::print("{}\n", json_text(figures));
  }

 private:
  static std::uint64_t bytes_over(const FaultProxy& link) { return link.counts().up + link.counts().down; }
  static std::string url_of(int port) { return fmt::format("nats://127.0.0.1:{}", port); }
  std::uint64_t count(const char* name) const { return run_.status()["accounting"][name].count(); }

  static Result<void> open_stream(std::unique_ptr<DemoStream>& stream, int port, const std::string& name,
                                  const std::string& subjects) {
    auto opened = DemoStream::open(url_of(port), name, subjects);
    if (!opened) return opened.error();
    stream = *std::move(opened);
    return {};
  }
  // The link counts the bytes, and is down at first.
  Result<void> open_link(std::unique_ptr<FaultProxy>& link) const {
    auto started = FaultProxy::start(fmt::format("127.0.0.1:{}", hub_port_), kDemoLinkLimit);
    if (!started) return started.error();
    link = *std::move(started);
    link->set({FaultKind::refuse});
    return {};
  }
  Result<void> start_servers() {
    edge_port_ = free_loopback_port();
    HOLDFAST_TRY(run_.start_server(edge_server_, nats_server_, "edge", edge_port_));
    HOLDFAST_TRY(open_stream(edge_, edge_port_, "TELEMETRY", "telemetry.>"));
    hub_port_ = free_loopback_port();
    HOLDFAST_TRY(run_.start_server(hub_server_, nats_server_, "hub", hub_port_));
    HOLDFAST_TRY(open_stream(direct_stream_, hub_port_, "DIRECT", "telemetry.>"));
    HOLDFAST_TRY(open_stream(bundle_stream_, hub_port_, "BUNDLED", "bundled.>"));
    HOLDFAST_TRY(open_link(direct_link_));
    return open_link(bundle_link_);
  }

  Result<void> start_gateway() {
    HOLDFAST_TRY(run_.keygen({"--pair", run_.path("gateway.key")}));
    HOLDFAST_TRY(run_.keygen({"--pair", run_.path("device.key")}));
    std::string public_key;
    std::ifstream(run_.path("device.key.pub")) >> public_key;
    std::ofstream(run_.path("devices")) << public_key << " demo telemetry.>\n";
    std::ofstream(run_.path("gateway.toml")) << fmt::format(
        "[gateway]\nurl = \"{0}\"\nkey_files = [\"gateway.key\"]\ndevices = \"devices\"\n\n"
        "[[target]]\nname = \"hub\"\ntype = \"nats\"\nurl = \"{0}\"\nsubject = \"bundled.{{subject}}\"\n",
        url_of(hub_port_));
    return gateway_.start({own_program(), "gateway", "--config", run_.path("gateway.toml")}, run_.path("gateway.log"));
  }

  Result<void> start_device() {
    HOLDFAST_TRY(run_.configure_device(
        fmt::format("\n[[source]]\nname = \"edge\"\ntype = \"nats\"\nurl = \"{}\"\nstream = \"TELEMETRY\"\n\n"
                    "[[target]]\nname = \"direct\"\ntype = \"nats\"\nurl = \"nats://{}\"\n\n"
                    "[[target]]\nname = \"bundles\"\ntype = \"gateway\"\nurl = \"nats://{}\"\n"
                    "gateway_key = \"gateway.key.pub\"\nkey_file = \"device.key\"\n",
                    url_of(edge_port_), direct_link_->address(), bundle_link_->address())));
    HOLDFAST_TRY(run_.start_device(device_));
    if (gateway_.running()) return {};
    return Error{ErrorKind::unavailable, "the gateway exited during startup; see " + run_.path("gateway.log")};
  }

  Result<void> deliver(const std::string& target, FaultProxy& link, DemoStream& stream) const {
    link.set({});
    HOLDFAST_TRY(run_.ask("target kick", Json::Fields{{"target", target}}));  // skips the backoff
    return run_.wait_for("delivery to " + target, [&] {
      const auto stored = stream.messages();
      return stored && *stored == options_.messages;
    });
  }

  Result<void> send_photo() {
    run_.announce(fmt::format("sending a photo of {} bytes through the gateway", count_text(kDemoPhotoBytes)));
    bundle_link_->set({FaultKind::cut, kAnswersBeforeDemoCut});
    const auto photo = [](std::uint64_t) {
      DemoReading made{"telemetry.photo", std::string(kDemoPhotoBytes, '\0')};
      std::mt19937 random(std::random_device{}());
      for (char& byte : made.payload) byte = static_cast<char>(random());
      return made;
    };
    HOLDFAST_TRY(edge_->publish_each(1, photo, [](std::uint64_t) { return true; }));
    HOLDFAST_TRY(run_.wait_for("the uplink to be cut", [&] { return bundle_link_->counts().cut > 0; }));
    photo_cut_at_ = bytes_over(*bundle_link_) - bundled_bytes_;
    run_.announce(fmt::format("uplink cut after {} bytes", count_text(photo_cut_at_)));
    run_.announce("uplink up: the photo continues where it was cut");
    bundle_link_->set({});
    HOLDFAST_TRY(run_.wait_for("the photo", [&] { return count("delivered") > options_.messages; }));
    photo_uplink_bytes_ = bytes_over(*bundle_link_) - bundled_bytes_;
    return {};
  }

  const DemoOptions& options_;
  const std::string nats_server_;
  const DemoRun& run_;
  int edge_port_ = 0, hub_port_ = 0;
  ChildProcess edge_server_, hub_server_, gateway_, device_;
  std::unique_ptr<DemoStream> edge_, direct_stream_, bundle_stream_;
  std::unique_ptr<FaultProxy> direct_link_, bundle_link_;
  std::uint64_t payload_bytes_ = 0, direct_bytes_ = 0, bundled_bytes_ = 0;
  std::uint64_t photo_cut_at_ = 0, photo_uplink_bytes_ = 0;
};

}  // namespace

bool run_gateway_demo(const DemoOptions& options, const std::string& nats_server, const DemoRun& run) {
  GatewayDemo demo(options, nats_server, run);
  const Result<void> ran = demo.run();
  if (ran) demo.print_result();
  if (!ran && !run.stopped()) fmt::print(stderr, "holdfast demo: {}\n", ran.error().text);
  return ran.ok();
}

}  // namespace holdfast
