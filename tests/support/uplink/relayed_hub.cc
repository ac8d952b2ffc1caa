#include "tests/support/uplink/relayed_hub.h"

#include <fmt/format.h>

#include <algorithm>
#include <condition_variable>
#include <cstdio>
#include <fstream>

#include "spool/base/check.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

constexpr std::size_t kHeadBytes = 24, kReadingsPerPost = 5'000;

void post_to_source(int port, const std::string& subject, const std::string& body) {
  const HttpReply reply = HttpConnection(port).exchange(post_request('/' + subject, body));
  if (reply.status != 201) std::fprintf(stderr, "POST failed: %d %.300s\n", reply.status, reply.body.c_str());
  CHECK(reply.status == 201);
}

}  // namespace

const char* hub_type_name(HubType type) {
  if (type == HubType::http) return "http";
  return type == HubType::nats ? "nats" : "gateway";
}

std::string http_hub_target(const std::string& url) {
  return fmt::format("[[target]]\nname = \"hub\"\ntype = \"http\"\nurl = \"{}\"\n", url);
}

Nanoseconds HubRecord::delay() const {
  return received_at - Nanoseconds(std::stoll(head));
}

// One stream for each subject.
struct RelayedHub::Nats {
  Nats() {
    for (const char* subject : {kAlarm, kPhoto, kReading})
      client.make_stream({.name = subject, .subjects = {subject}, .duplicate_window = std::chrono::hours(1)});
  }

  NatsServer server;
  JetStreamClient client{server.url()};
};

RelayedHub::RelayedHub(HubType type, const std::string& gateway_tables) : type_(type) {
  if (type == HubType::http) {
    http_ = std::make_unique<HttpStub>();
    answer_all({});
  } else {
    nats_ = std::make_unique<Nats>();
  }
  if (type == HubType::gateway) start_gateway(gateway_tables);
  link_ = std::make_unique<TcpRelay>(http_ ? http_->port() : nats_->server.port());
}

RelayedHub::~RelayedHub() = default;

void RelayedHub::start_gateway(const std::string& tables) {
  for (const char* name : {"gateway.key", "device.key"})
    CHECK(run_program({holdfast_binary(), "keygen", "--pair", files_ / name}).code == 0);
  std::string key;
  std::ifstream(files_ / "device.key.pub") >> key;
  std::ofstream(files_ / "devices") << key << ' ' << ApplianceSetup().site << " >\n";
  const std::string url = nats_->server.url();
  std::ofstream(files_ / "gateway.toml")
      << fmt::format("[gateway]\nurl = \"{}\"\nkey_files = [\"gateway.key\"]\ndevices = \"devices\"\n", url)
      << nats_target("hub", url) << tables;
  gateway_.start({holdfast_binary(), "gateway", "--config", files_ / "gateway.toml"},
                 {files_ / "gateway.log", files_ / "gateway.log"});
  const auto responds = [&] {
    const auto reply = nats_->client.connection().request("holdfast.gateway", "?", std::chrono::seconds(1));
    return reply.ok() && reply->status == 0;
  };
  CHECK(eventually(responds, kPatience, std::chrono::milliseconds(20)));
}

std::string RelayedHub::target(const std::string& keys) const {
  std::string table =
      fmt::format("[[target]]\nname = \"hub\"\ntype = \"{}\"\nurl = \"{}://127.0.0.1:{}\"\norder = \"priority\"\n{}\n",
                  hub_type_name(type_), http_ ? "http" : "nats", link_->port(), keys);
  if (type_ == HubType::gateway)
    table +=
        fmt::format("gateway_key = \"{}\"\nkey_file = \"{}\"\n", files_ / "gateway.key.pub", files_ / "device.key");
  return table;
}

void RelayedHub::cut_every(Nanoseconds interval) {
  cutter_ = std::jthread([this, interval](const std::stop_token& stop) {
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!stopped.wait_for(lock, stop, interval, [&] { return stop.stop_requested(); })) link_->cut();
  });
}

void RelayedHub::answer_with(HttpStub::Answer answer) {
  http_->answer_with([this, answer = std::move(answer)](const StubRequest& request) {
    StubAnswer response = answer(request);
    const std::lock_guard lock(mutex_);
    Subject& subject = subjects_[request.header("holdfast-subject")];
    ++subject.requests;
    const bool is_accepted = response.status == 204 && response.manner == Manner::whole;
    if (is_accepted && subject.keys.insert(request.header("idempotency-key")).second)
      subject.stored.push_back({request.body.substr(0, kHeadBytes), system_clock().wall().since_1970});
    return response;
  });
}

void RelayedHub::answer_all(const StubAnswer& answer) {
  answer_with([answer](const StubRequest&) { return answer; });
}

std::size_t RelayedHub::requests(const std::string& subject) const {
  const std::lock_guard lock(mutex_);
  return subjects_[subject].requests;
}

std::vector<HubRecord> RelayedHub::stored(const std::string& subject) const {
  const std::lock_guard lock(mutex_);
  if (http_) return subjects_[subject].stored;
  const std::vector<SeenMessage> messages = nats_->client.read_all(subject);
  std::vector<HubRecord> records;
  records.reserve(messages.size());
  for (const SeenMessage& message : messages)
    records.push_back({message.payload.substr(0, kHeadBytes), Nanoseconds(message.timestamp_ns)});
  return records;
}

std::size_t RelayedHub::count(const std::string& subject) const {
  const std::lock_guard lock(mutex_);
  return http_ ? subjects_[subject].stored.size() : nats_->client.stream(subject).messages;
}

Nanoseconds RelayedHub::worst_delay(const std::string& subject) const {
  Nanoseconds worst{0};
  for (const HubRecord& record : stored(subject)) worst = std::max(worst, record.delay());
  return worst;
}

FieldDevice::FieldDevice(const FieldSetup& setup)
    : environment_(setup.environment),
      box_(setup.program.empty() ? holdfast_binary() : setup.program, configuration(setup)) {
  start();
}

void FieldDevice::restart() {
  CHECK(box_.terminate() == 0);
  start();
}

void FieldDevice::start() {
  box_.launch(environment_);
  // Nothing is stored for a GET.
  const auto listens = [](int port) {
    return HttpConnection(port).exchange("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").status != 0;
  };
  const auto is_ready = [&] { return !box_.status().is_null() && listens(port_) && listens(lines_port_); };
  const bool has_started = eventually([&] { return !box_.running() || is_ready(); }) && box_.running();
  if (!has_started) std::fprintf(stderr, "holdfast does not start:\n%s\n", box_.log().c_str());
  CHECK(has_started);
}

ApplianceSetup FieldDevice::configuration(const FieldSetup& setup) const {
  std::string tables = fmt::format(
      "[[source]]\nname = \"whole\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\nmax_body_bytes = \"32MiB\"\n\n"
      "[[source]]\nname = \"lines\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\nsplit = \"lines\"\n\n{}",
      port_, lines_port_, setup.target);
  if (!setup.uplink.empty())
    tables += fmt::format("uplinks = [\"link\"]\n\n[[uplink]]\nname = \"link\"\n{}\n\n", setup.uplink);
  tables += route({kAlarm}, {"hub"}) + "priority = \"urgent\"\n\n" + route({">"}, {"hub"}) + setup.route + "\n\n";
  return {.tables = tables, .spool = setup.spool, .appliance = setup.appliance};
}

void FieldDevice::post(const std::string& subject, std::size_t bytes) {
  std::string body(bytes, ' ');
  std::ranges::generate(body, [&] { return static_cast<char>(random_()); });
  const std::string now = fmt::format("{} ", system_clock().wall().since_1970.count());
  post_to_source(port_, subject, body.replace(0, now.size(), now));
}

void FieldDevice::post_readings(std::size_t count, const std::string& subject) {
  for (std::size_t done = 0; done < count;) {
    std::string lines;
    for (const std::size_t end = std::min(count, done + kReadingsPerPost); done < end; ++done) {
      lines += fmt::format(R"({{"n":{},"sensor":"coolant","unit":"celsius","state":"normal","value":{}}})", done,
                           random_() % 100);
      lines += '\n';
    }
    post_to_source(lines_port_, subject, lines);
  }
}

std::string FieldDevice::url(const std::string& subject) const {
  return fmt::format("http://127.0.0.1:{}/{}", port_, subject);
}

void FieldDevice::kick() {
  box_.ask("target kick", Json::Fields{{"target", "hub"}});
}

std::uint64_t FieldDevice::spent() {
  return box_.status()["uplinks"].list().at(0)["budget"]["spent_bytes"].count();
}

Json FieldDevice::alert(const std::string& code) {
  const Json status = box_.status();
  for (const Json& alert : status["attention"].list()) {
    if (alert["code"].text() == code) return alert;
  }
  return {};
}

Periodic::Periodic(Nanoseconds first, Nanoseconds interval, std::function<void()> action)
    : due_(system_clock().monotonic() + first), interval_(interval), action_(std::move(action)) {}

void Periodic::poll() {
  if (system_clock().monotonic() < due_) return;
  action_();
  due_ += interval_;
  ++calls_;
}

void run_for(Nanoseconds time, std::initializer_list<Periodic*> actions) {
  const auto poll = [&] {
    for (Periodic* action : actions) action->poll();
    return false;
  };
  eventually(poll, time, std::chrono::milliseconds(10));
}

}  // namespace holdfast
