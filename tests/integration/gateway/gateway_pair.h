// Two real gateways in front of one JetStream stream, reached over NATS or through nginx. The configuration of nginx is
// that of docs/guides/fleet/gateway-nats.md.
#pragma once

#include <fmt/format.h>

#include <array>
#include <csignal>
#include <fstream>
#include <string>
#include <vector>

#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/web_client.h"

namespace holdfast {

// `from` must occur.
inline std::string with_replaced(std::string text, const std::string& from, const std::string& to) {
  CHECK(text.find(from) != std::string::npos);
  for (std::size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size())
    text.replace(at, from.size(), to);
  return text;
}

// The code block of docs/guides/fleet/gateway-nats.md that contains `part`.
inline std::string documented_block(const std::string& part) {
  const std::string page = file_text(source_dir() + "/docs/guides/fleet/gateway-nats.md");
  const std::size_t at = page.find(part);
  CHECK(at != std::string::npos);
  const std::size_t begin = page.find('\n', page.rfind("```", at)) + 1;
  return page.substr(begin, page.find("```", at) - begin);
}

enum class Balancer : std::uint8_t { nats, nginx_round_robin, nginx_hash };

inline const char* balancer_name(Balancer balancer) {
  return std::array{"nats", "round_robin", "hash"}.at(static_cast<std::size_t>(balancer));
}

class GatewayPair {
 public:
  static constexpr const char* kGatewayLogin = "gateway:GATEWAY_PASSWORD";
  // Devices may publish only to the gateways' subject.
  static constexpr const char* kUsers = R"(authorization { users: [{ user: gateway, password: GATEWAY_PASSWORD }
      { user: truck-07, password: TRUCK_PASSWORD, permissions: { publish: "holdfast.gateway", subscribe: "_INBOX.>" } }
      ] })";

  class Member {
   public:
    void freeze() { program_.freeze(); }
    void kill() { program_.kill(); }
    std::string log() const { return file_text(directory_ / "log"); }
    double metric(const std::string& series) const {
      return metric_value(web_request(web_port_, "/metrics").body, "holdfast_gateway_" + series).value_or(-1);
    }
    int http_port() const { return http_port_; }
    // The gateway reads it again by itself.
    void write_devices(const std::string& lines) const { replace_file(directory_ / "devices", lines); }

   private:
    friend class GatewayPair;
    TemporaryDirectory directory_;
    const int web_port_ = free_port(), http_port_ = free_port();
    Program program_;
  };

  GatewayPair(Balancer balancer, std::size_t device_count, const std::string& users = kUsers)
      : balancer_(balancer), server_({.extra = users}) {
    hub_.make_stream("HUB", {"telemetry.>"});
    write_key_pair(files_ / "office.key", key_);
    devices_.reserve(device_count);
    for (std::size_t index = 0; index < device_count; ++index) {
      devices_.push_back({fmt::format("truck-{}", index)});
      write_key_pair(files_ / devices_.back().site, devices_.back().key);
    }
    for (const Member& member : members_) member.write_devices(device_lines());
    if (balancer != Balancer::nats) start_nginx();
  }

  // With the stream as its target, unless `targets` names others.
  void start(std::size_t index, const std::string& targets = "", const std::string& login = kGatewayLogin) {
    Member& member = members_.at(index);
    const std::string config = member.directory_ / "gateway.toml", log = member.directory_ / "log";
    const std::string transport = balancer_ == Balancer::nats
                                      ? fmt::format("url = \"{}\"", url(login))
                                      : fmt::format("listen = \"127.0.0.1:{}\"", member.http_port_);
    std::ofstream(config) << fmt::format(
        "[gateway]\n{}\nkey_files = [\"{}\"]\ndevices = \"devices\"\n[web]\nlisten = \"127.0.0.1:{}\"\n{}", transport,
        files_ / "office.key", member.web_port_, targets.empty() ? stream_target() : targets);
    member.program_.start({holdfast_binary(), "gateway", "--config", config}, {log, log});
    CHECK(eventually([&] { return web_request(member.web_port_, "/ready").status == 200; }));
  }
  void start_without_target(std::size_t index) {
    start(index, nats_target("hub", fmt::format("nats://127.0.0.1:{}", closed_port_)));
    CHECK(eventually([&] { return members_.at(index).metric("target_up{target=\"hub\"}") == 0; }));
  }

  Member& operator[](std::size_t index) { return members_.at(index); }
  std::vector<TestDevice>& devices() { return devices_; }
  std::string device_lines(const std::string& subjects = ">") const {
    std::string lines;
    for (const TestDevice& device : devices_) lines += device.line(subjects);
    return lines;
  }
  const KeyPair& key() const { return key_; }
  std::string url(const std::string& login) const {
    return fmt::format("nats://{}@127.0.0.1:{}", login, server_.port());
  }
  std::string stream_target() const { return nats_target("hub", url(kGatewayLogin)); }
  std::uint64_t stored() { return hub_.stream("HUB").messages; }

  // The keys of a device's [[target]], without its name and type.
  std::string target_keys(const TestDevice& device) const {
    const std::string address =
        balancer_ == Balancer::nats ? url("truck-07:TRUCK_PASSWORD") : fmt::format("http://127.0.0.1:{}", nginx_port_);
    return fmt::format("url = \"{}\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n", address, files_ / "office.key.pub",
                       files_ / device.site);
  }
  // A real device that takes a record for each line that is posted to `port`.
  ApplianceSetup device_setup(const TestDevice& device, int port) const {
    ApplianceSetup setup{
        fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\nsplit = \"lines\"\n"
                    "[[target]]\nname = \"office\"\ntype = \"gateway\"\n{}",
                    port, target_keys(device))};
    setup.site = device.site;
    return setup;
  }

 private:
  void start_nginx() {
    std::string block = documented_block("upstream gateways");
    block = with_replaced(block, "listen 8080", fmt::format("listen 127.0.0.1:{}", nginx_port_));
    for (std::size_t index = 0; index < members_.size(); ++index)
      block = with_replaced(block, fmt::format("gateway-{}.example:8443", index + 1),
                            fmt::format("127.0.0.1:{}", members_.at(index).http_port_));
    if (balancer_ == Balancer::nginx_round_robin) block = with_replaced(block, "hash $request_uri consistent;", "");
    std::ofstream(files_ / "nginx.conf") << fmt::format(
        "daemon off; master_process off; pid {0}/pid; error_log {0}/errors; events {{}}\n"
        "http {{ access_log off; client_body_temp_path {0}/body; proxy_temp_path {0}/proxy;\n"
        "fastcgi_temp_path {0}/fastcgi; uwsgi_temp_path {0}/uwsgi; scgi_temp_path {0}/scgi;\n{1}}}\n",
        files_.path(), block);
    nginx_.start({"/usr/sbin/nginx", "-p", files_.path(), "-e", files_ / "errors", "-c", files_ / "nginx.conf"},
                 {files_ / "errors", files_ / "errors"});
    CHECK(eventually([&] { return web_request(nginx_port_, "/choose").status == 404; }));
  }

  const Balancer balancer_;
  const TemporaryDirectory files_;
  const KeyPair key_ = new_key_pair();
  NatsServer server_;
  JetStreamClient hub_{url(kGatewayLogin)};
  const int nginx_port_ = free_port(), closed_port_ = free_port();
  std::vector<TestDevice> devices_;
  std::array<Member, 2> members_;
  Program nginx_;
};

}  // namespace holdfast
