// A real device that sends photos, alarms and readings through a real gateway to an HTTP endpoint, for the tests and
// the benchmarks of records in parts.
#pragma once

#include <filesystem>
#include <map>
#include <mutex>
#include <random>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/net/flaky_link.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {

// It does not compress.
inline std::string random_photo(std::size_t bytes, std::uint64_t seed = 1) {
  std::mt19937_64 random(seed);
  std::string photo(bytes + sizeof(std::uint64_t), '\0');
  for (std::size_t at = 0; at < bytes; at += sizeof(std::uint64_t))
    store_le(reinterpret_cast<std::uint8_t*>(&photo[at]), random());
  photo.resize(bytes);
  return photo;
}

// The final target. It knows records by their paths.
class PhotoEndpoint {
 public:
  struct Arrival {
    StubRequest request;
    Nanoseconds at{0};
    int count = 0;
  };

  std::string target_table() const {
    return fmt::format("[[target]]\nname = \"hub\"\ntype = \"http\"\nurl = \"{}\"\nkeep_headers = [\"X-Camera\"]\n",
                       server.url("{path}"));
  }
  // Its count is zero if it has not been accepted.
  Arrival arrival(const std::string& path) const {
    const std::lock_guard lock(mutex_);
    const auto found = arrivals_.find(path);
    return found == arrivals_.end() ? Arrival() : found->second;
  }
  bool has(const std::string& path) const {
    const std::lock_guard lock(mutex_);
    return arrivals_.contains(path);
  }
  bool gets(const std::string& path, Nanoseconds limit = kPatience) const {
    return eventually([&] { return has(path); }, limit);
  }

  std::atomic<int> status{204}, refused{0};
  std::atomic<Nanoseconds> delay{Nanoseconds(0)};

 private:
  StubAnswer answer(const StubRequest& request) {
    StubAnswer made;
    if (request.method != "POST") return made;
    made.status = status;
    made.delay = delay;
    const std::lock_guard lock(mutex_);
    if (made.status / 100 != 2) ++refused;
    if (made.status / 100 == 2)
      arrivals_[request.path] = {request, system_clock().monotonic(), arrivals_[request.path].count + 1};
    return made;
  }

  mutable std::mutex mutex_;
  std::map<std::string, Arrival> arrivals_;

 public:
  HttpStub server{[this](const StubRequest& request) { return answer(request); }};  // last, so that it stops first
};

// Paths below /alarm/ are urgent.
class Camera {
 public:
  // `more` continues the table of the target "office".
  Camera(const Office& office, const std::string& url, const std::string& more = "",
         const std::string& site = "camera-1")
      : identity{site}, box(holdfast_binary(), setup(url, more)) {
    write_key_pair(keys_ / "device.key", identity.key);
    replace_file(keys_ / "office.pub", office.key.public_key().text());
    office.enroll(identity.line("photo.> alarm.> reading.>"));
  }

  void start() {
    box.start();
    CHECK(eventually([&] { return HttpConnection(port_).exchange("GET / HTTP/1.1\r\nHost: a\r\n\r\n").status != 0; }));
  }
  void post(const std::string& path, std::string_view body, std::string_view headers = "") const {
    CHECK(HttpConnection(port_).exchange(post_request(path, body, headers)).status == 201);
  }
  void order(const std::string& command) { box.ask("target " + command, Json::Fields{{"target", "office"}}); }
  std::string state() { return pretty_json_text(box.target("office")); }
  bool shows(const std::string& text) {
    return eventually([&] { return has(state(), text); }, kPatience);
  }
  std::uint64_t count(const char* field) { return box.status()["accounting"][field].count(); }
  // With `kicks`, it skips the backoff.
  bool drains(bool kicks = false) {
    const auto is_empty = [&] {
      if (kicks) order("kick");
      return count("in_custody") == 0;
    };
    return eventually(is_empty, kPatience, std::chrono::milliseconds(50));
  }

 private:
  ApplianceSetup setup(const std::string& url, const std::string& more) const {
    return {.tables = fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n"
                                  "max_body_bytes = \"128MiB\"\n"
                                  "[[route]]\nsubjects = [\"alarm.>\"]\ntargets = [\"office\"]\npriority = \"urgent\"\n"
                                  "[[route]]\nsubjects = [\">\"]\ntargets = [\"office\"]\n"
                                  "[[target]]\nname = \"office\"\ntype = \"gateway\"\nurl = \"{}\"\n"
                                  "order = \"priority\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n{}\n",
                                  port_, url, keys_ / "office.pub", keys_ / "device.key", more),
            .spool = "max_record_bytes = \"128MiB\"",
            .site = identity.site};
  }

  const TemporaryDirectory keys_;
  const int port_ = free_port();

 public:
  TestDevice identity;
  Appliance box;
};

struct CameraOptions {
  Transport transport = Transport::nats;
  std::uint64_t bytes_per_second = 0, cut_every = 0;
  std::string device_keys{}, gateway_keys{};
};

// Nothing is started.
struct CameraScene {
  explicit CameraScene(const CameraOptions& options)
      : url(gateway_url(options.transport, hub)),
        gateway(office, url, endpoint.target_table(), options.gateway_keys),
        link(port_of(url), options.bytes_per_second, options.cut_every),
        camera(office, url.substr(0, url.rfind(':') + 1) + std::to_string(link.port()), options.device_keys) {}

  void start() {
    gateway.start();
    camera.start();
  }
  // Of the records in the gateway's default parts_dir.
  std::size_t cached_records() const {
    std::error_code error;
    std::size_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator(office.directory / "gateway-state/parts", error))
      count += entry.is_directory(error) ? 1 : 0;
    return count;
  }

  NatsServer hub{{.jetstream = false}};
  const std::string url;
  Office office;
  PhotoEndpoint endpoint;
  GatewayProgram gateway;
  FlakyLink link;
  Camera camera;
};

}  // namespace holdfast
