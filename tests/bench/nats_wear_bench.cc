// The device writes of a NATS source and its edge server at one message a second, and the losses in a power cut.
#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <fstream>
#include <list>
#include <set>

#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

constexpr double kWearLimit = 40'000;
constexpr int kWearRounds = 5;
constexpr std::size_t kReadingBytes = 73;
constexpr const char* kWearStream = "TELEMETRY";

void run_or_abort(const std::vector<std::string>& command) {
  const ProgramAnswer answer = run_program(command);
  if (answer.code != 0) fmt::print(stderr, "{}", answer.err);
  CHECK(answer.code == 0);
}

// An edge server and an installation by `holdfast init` on one disk. The hub is on another.
class EdgeDevice {
 public:
  EdgeDevice(const Scale& scale, std::string name, std::string server, bool online)
      : name_(std::move(name)), server_(std::move(server)), image_(scale.directory + "/" + name_ + ".image") {
    CHECK(disk_.mounted());
    std::ofstream(files_ / "edge.conf") << fmt::format(
        "listen: \"{}\"\njetstream {{ store_dir: \"{}/nats\", sync_interval: always }}\n", address_, disk_.path());
    start_edge();
    run_or_abort({holdfast_binary(), "init", disk_.path() + "/box", "--from", "nats://" + address_, "--stream",
                  kWearStream, "--to", hub_.url(), "--create-stream", "--web",
                  fmt::format("127.0.0.1:{}", free_port())});
    if (!online) hub_.stop();
    start_holdfast();
  }

  void publish() { producer_->publish_many("telemetry.pump", ++published_, 1, kReadingBytes); }
  void begin_round() { written_ = bytes_written_to_device_of(disk_.path()); }
  void end_round(int messages) { rounds_.push_back((bytes_written_to_device_of(disk_.path()) - written_) / messages); }

  // The copy of the mounted image lacks whatever is only in the page cache. Some messages are only at the edge server.
  void cut_power() {
    holdfast_.freeze();
    for (int i = 0; i < 10; ++i) publish();
    edge_.kill();
    holdfast_.kill();
    run_or_abort({"cp", "--sparse=always", image_, image_ + ".cut"});
    run_or_abort({"umount", disk_.path()});
    run_or_abort({"mount", "-o", "loop", image_ + ".cut", disk_.path()});
    if (!hub_.running()) hub_.start();
    start_edge();
    start_holdfast();
  }

  // The hub deduplicates by key, so a second copy there had a new key.
  void report_figures() {
    JetStreamClient hub(hub_.url());
    const auto drained = [&] {
      return producer_->stream(kWearStream).messages == 0 && hub.stream(kWearStream).messages >= published_;
    };
    eventually(drained, std::chrono::minutes(2), std::chrono::seconds(1));
    const std::vector<SeenMessage> arrived = hub.read_all(kWearStream);
    std::set<std::string> distinct;
    for (const SeenMessage& message : arrived) distinct.insert(message.payload);
    report(name_, median(rounds_), kWearLimit, "bytes");
    report(name_ + "_lost", static_cast<double>(published_ - distinct.size()), 0, "messages");
    report(name_ + "_repeated", static_cast<double>(arrived.size() - distinct.size()), 0, "messages");
    CHECK(file_text(files_ / "log").find("source found a problem") == std::string::npos);
  }

 private:
  void start_edge() {
    edge_.start({server_, "-c", files_ / "edge.conf"}, {files_ / "edge.log", files_ / "edge.log"});
    NatsOptions options;
    options.url = "nats://" + address_;
    CHECK(eventually([&] { return NatsConnection::connect(options).ok(); }));
    producer_ = std::make_unique<JetStreamClient>(options);
  }
  void start_holdfast() {
    holdfast_.start({holdfast_binary(), "run", "-c", disk_.path() + "/box/holdfast.toml"},
                    {files_ / "log", files_ / "log"});
  }

  const std::string name_;
  const std::string server_;
  const std::string image_;
  const std::string address_ = fmt::format("127.0.0.1:{}", free_port());
  const TemporaryDirectory files_;
  const LoopDisk disk_{image_, 2048, 0};
  NatsServer hub_;
  Program edge_;
  Program holdfast_;
  std::unique_ptr<JetStreamClient> producer_;
  std::uint64_t published_ = 0;
  double written_ = 0;
  std::vector<double> rounds_;
};

void publish_each_second(std::list<EdgeDevice>& devices, int messages) {
  const auto began = std::chrono::steady_clock::now();
  for (int i = 1; i <= messages; ++i) {
    for (EdgeDevice& device : devices) device.publish();
    eventually([&] { return std::chrono::steady_clock::now() >= began + std::chrono::seconds(i); });
  }
}

}  // namespace

void measure_nats_source_wear(const Scale& scale) {
  std::list<EdgeDevice> devices;
  for (const auto& [name, variable] : {std::pair{"wear_nats_source", "HOLDFAST_NATS_2_10"},
                                       std::pair{"wear_nats_source_newest", "HOLDFAST_NATS_NEWEST"}}) {
    const char* server = ::secure_getenv(variable);
    if (server == nullptr || ::geteuid() != 0) {
      fmt::print(stderr, "{}: skipped; it needs root and ${}\n", name, variable);
      continue;
    }
    devices.emplace_back(scale, name, server, true);
    devices.emplace_back(scale, std::string(name) + "_outage", server, false);
  }
  if (devices.empty()) return;
  const int messages = scale.quick ? 30 : 60;
  publish_each_second(devices, 20);  // the spool creates its journal meanwhile
  for (int round = 0; round < kWearRounds; ++round) {
    for (EdgeDevice& device : devices) device.begin_round();
    publish_each_second(devices, messages);
    for (EdgeDevice& device : devices) device.end_round(messages);
  }
  publish_each_second(devices, 35);  // so that a purge follows the measurement's last sync
  for (EdgeDevice& device : devices) device.cut_power();
  for (EdgeDevice& device : devices) device.report_figures();
}

}  // namespace holdfast
