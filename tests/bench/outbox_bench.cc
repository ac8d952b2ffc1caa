// Messages from the hub: their bytes on the link, a thousand on a slow link, and one for each of 10,000 sites.
#include <fmt/format.h>

#include <random>

#include "appliance/gateway/outbox/outbox.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "tests/bench/figures.h"
#include "tests/bench/record_memory.h"
#include "tests/integration/gateway/receiving_device.h"
#include "tests/support/net/network_link.h"
#include "tests/support/seed.h"
#include "tests/support/uplink/remote_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kHubMessageBytes = 100;

void queue_hub_messages(const Office& office, int count) {
  const std::string state = office.directory / "gateway-state";
  CHECK(create_outbox_directory(state).ok());
  const auto files = open_outbox_directory(state);
  Outbox outbox(**files, system_clock(), kPatience);
  std::mt19937_64 random(test_seed());
  for (; count > 0; --count) {
    NewMessage message{"", "cmd.rate", {}, Bytes(kHubMessageBytes)};
    for (std::uint8_t& byte : message.payload) byte = static_cast<std::uint8_t>(random());
    CHECK(outbox.send(std::vector<std::string>{"truck-1"}, message).ok());
  }
}

std::vector<Figure> outbox_bytes_round(const std::string& /*program*/) {
  CustodyScene hub;
  hub.configure_stateless(hub.warehouse.table());
  hub.gateway.start();
  ReceivingDevice device(hub, hub.truck);
  const auto sync = [&] {
    const Pair before{static_cast<double>(device.link.bytes()), hub.gateway.metric("bundles_total")};
    CHECK(device.sync().code == 0);
    return Pair{static_cast<double>(device.link.bytes()) - before.ours,
                hub.gateway.metric("bundles_total") - before.limit};
  };
  const auto deliver = [&](const std::optional<std::string>& source) {
    device.configure("10MB/day", source);
    device.box.start();
    device.post("/reading");
    CHECK(device.box.terminate() == 0);
    return sync();
  };
  deliver(std::nullopt);
  const auto [plain_bytes, plain_requests] = deliver(std::nullopt);
  const auto [bytes, requests] = deliver("");
  const double idle = sync().ours;
  queue_hub_messages(hub.office, 1);
  const double with_message = sync().ours;
  CHECK(device.application.distinct() == 1);
  return {{"outbox_empty_requests", requests, plain_requests, "requests"},
          {"outbox_empty_bytes", bytes - plain_bytes, 32, "bytes"},
          {"outbox_idle_sync_bytes", idle, 0, "bytes"},
          {"outbox_message_bytes", with_message - idle, 1200, "bytes"}};
}

// The limit counts only the payloads as the bytes of the messages.
std::vector<Figure> outbox_slow_link_round(const std::string& /*program*/) {
  constexpr int kMessages = 1000;
  constexpr double kBytesPerSecond = 8000;
  const NetworkNamespace at_device, at_hub;
  at_hub.ip(fmt::format("address add {}/32 dev lo", kHubAddress));
  const NetworkLink link(at_device, at_hub, 1, {"sat0", LinkMedium::modem, {kBytesPerSecond, 300ms}});
  const Office office;
  const TestDevice identity{"truck-1"};
  office.enroll(identity.line());
  queue_hub_messages(office, kMessages);
  const std::string url = fmt::format("http://{}:8443", kHubAddress);
  GatewayProgram gateway(office, url, file_target("files", office.directory / "files"));
  std::filesystem::create_directory(office.directory / "files");
  {
    const NetworkNamespace::Scope scope(at_hub);
    gateway.start();
  }
  const NetworkNamespace::Scope scope(at_device);
  HubEndpoint application("plc");
  write_key_pair(office.directory / "device.key", identity.key);
  ApplianceSetup setup{fmt::format(
      "[[source]]\nname = 'hub'\ntype = 'gateway'\ntarget = 'office'\n[[target]]\nname = 'office'\ntype = 'gateway'\n"
      "url = '{}'\ngateway_key = '{}'\nkey_file = '{}'\n{}[[route]]\nsources = ['hub']\nsubjects = ['>']\ntargets = "
      "['plc']\n",
      url, office.directory / "office.key.pub", office.directory / "device.key",
      application.table("keep_order = true"))};
  setup.site = identity.site;
  const Appliance box(holdfast_binary(), setup);
  const Nanoseconds began = system_clock().monotonic();
  CHECK(box.command({"sync"}).code == 0 && application.distinct() == kMessages);
  return {{"outbox_slow_link", seconds_since(began), 2.0 * kMessages * kHubMessageBytes / kBytesPerSecond + 30, "s"},
          {"outbox_slow_link_bytes", static_cast<double>(link.bytes()) / kMessages, 0, "bytes/message"}};
}

std::vector<Figure> outbox_fleet_round(const std::string& /*program*/) {
  constexpr std::size_t kSites = 10'000;
  CustodyScene hub;
  std::vector<TestDevice> devices;
  std::string lines;
  while (devices.size() < kSites)
    lines += devices.emplace_back(TestDevice{fmt::format("truck-{}", devices.size())}).line();
  hub.office.enroll(lines);
  hub.start(hub.warehouse.table());
  replace_file(hub.office.directory / "payload", std::string(kHubMessageBytes, 'x'));
  const Nanoseconds began = system_clock().monotonic();
  CHECK(hub.command({"outbox", "send", "*", "cmd.rate", hub.office.directory / "payload"}).code == 0);
  const double seconds = seconds_since(began);

  HttpClientOptions options;
  options.https_only = false;
  HttpClient client(options);
  DeviceHealth health;
  health.totals.emplace();
  health.takes_messages = true;
  // Empty if the outbox was locked.
  const auto ask = [&](const TestDevice& device, const DownlinkRequest& request) {
    const Bytes bundle = device.seal(hub.office.key, {}, {"", "", health, true, request});
    const auto response = client.exchange({0, "POST", hub.url + bundle_path(device.key.public_key().id()), {}, bundle});
    CHECK(response.ok());
    return open_reply(device.channel(hub.office.key), as_bytes(response->body), short_digest(bundle), 0)
        .outbox.value_or(OutboxAnswer());
  };
  for (const TestDevice& device : devices) {
    OutboxAnswer answer;
    CHECK(eventually([&] { return (answer = ask(device, {1000})).messages.size() == 1; }));
    CHECK(eventually([&] { return ask(device, {0, {{message_digest(answer.messages[0].key)}}}).next_bytes == 0U; }));
  }
  CHECK(hub.gateway.get("/").status == 200);
  return {{"outbox_10k_send", seconds, 30, "s"},
          {"outbox_10k_memory", peak_mebibytes_of(hub.gateway.program.pid()), 128, "MiB"}};
}

void report_outbox_rounds(Scale scale, std::vector<Figure> (*round)(const std::string&)) {
  scale.against.clear();  // earlier releases have no outbox
  report_rounds(scale, scale.quick ? 1 : 5, round);
}

}  // namespace

void measure_outbox_bytes(const Scale& scale) {
  report_outbox_rounds(scale, outbox_bytes_round);
}

void measure_outbox_slow_link(const Scale& scale) {
  if (const std::string why = why_no_namespaces(); !why.empty())
    return fmt::print(stderr, "outbox_slow_link is skipped: {}\n", why);
  report_outbox_rounds(scale, outbox_slow_link_round);
}

void measure_outbox_fleet(const Scale& scale) {
  report_outbox_rounds(scale, outbox_fleet_round);
}

}  // namespace holdfast
