#include "tests/support/mosquitto.h"

#include <fmt/format.h>
#include <signal.h>

#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <string_view>

#include "spool/base/check.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/network_namespace.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

constexpr std::string_view kMessageMark = "\nmessage:";  // tells messages from mosquitto_sub's debug lines

// Waits until `program` has written `wanted` to `log`, after its first `from` bytes.
void await_mosquitto_output(Program& program, const std::string& log, std::size_t from, std::string_view wanted) {
  const auto is_there = [&] { return file_text(log).find(wanted, from) != std::string::npos; };
  (void)eventually([&] { return is_there() || !program.running(); });
  if (is_there()) return;
  std::fprintf(stderr, "Mosquitto or its client does not start (packaging/packages.sh, test):\n%s\n",
               file_text(log).c_str());
  std::abort();
}

std::vector<std::string> with_broker(std::vector<std::string> command, int port,
                                     const std::vector<std::string>& arguments) {
  command.insert(command.end(), {"-h", "127.0.0.1", "-p", std::to_string(port)});
  command.insert(command.end(), arguments.begin(), arguments.end());
  return command;
}

}  // namespace

Mosquitto::Mosquitto(MosquittoOptions options) : options_(std::move(options)), port_(free_port()) {
  start();
}

std::string Mosquitto::url() const {
  return fmt::format("{}:{}", options_.tls_cert.empty() ? "mqtt://127.0.0.1" : "mqtts://localhost", port_);
}

std::string Mosquitto::log() const {
  return file_text(directory_ / "log");
}

void Mosquitto::write_configuration() const {
  std::ofstream file(directory_ / "conf");
  // Started by root, it would otherwise become a user that cannot read the test's files. Other users stay as they are.
  file << "user root\nlog_dest stderr\n";
  for (const char* type : {"error", "warning", "notice", "information", "subscribe", "unsubscribe"})
    file << "log_type " << type << '\n';
  file << fmt::format("listener {} {}\nallow_anonymous {}\n", port_, server_listen_address(), options_.users.empty());
  if (!options_.tls_cert.empty()) file << fmt::format("certfile {}\nkeyfile {}\n", options_.tls_cert, options_.tls_key);
  if (!options_.tls_ca.empty()) file << "cafile " << options_.tls_ca << '\n';
  if (options_.require_certificate) file << "require_certificate true\n";
  if (options_.persistence) file << fmt::format("persistence true\npersistence_location {}/\n", directory_.path());
  if (!options_.acl.empty()) {
    std::ofstream(directory_ / "acl") << options_.acl << '\n';
    file << "acl_file " << directory_ / "acl" << '\n';
  }
  if (!options_.users.empty()) {
    const std::string passwords = directory_ / "passwords";
    std::ofstream(passwords).close();
    for (const auto& [name, password] : options_.users)
      CHECK(run_program({"mosquitto_passwd", "-b", passwords, name, password}).code == 0);
    file << "password_file " << passwords << '\n';
  }
  file << options_.extra << '\n';
}

void Mosquitto::start() {
  CHECK(!running());
  std::vector<std::string> command{"/usr/sbin/mosquitto", "-c", directory_ / "conf"};
  if (const char* hivemq = std::getenv("HOLDFAST_HIVEMQ")) {
    CHECK(options_.users.empty() && options_.acl.empty() && options_.tls_cert.empty());
    command = {"java",
               "-Xmx512m",
               "-XX:TieredStopAtLevel=1",
               "-XX:+UseSerialGC",
               "-XX:-UsePerfData",
               "-Djava.io.tmpdir=" + directory_.path(),
               "-cp",
               fmt::format("{0}/classes:{0}/lib/*", hivemq),
               "Broker",
               directory_.path(),
               std::to_string(port_)};
  }
  write_configuration();
  const std::size_t earlier = log().size();
  program_.start(command, {directory_ / "log", directory_ / "log"});
  await_mosquitto_output(program_, directory_ / "log", earlier, " running\n");
}

void Mosquitto::stop() {
  // It misses a signal that comes just after it has started.
  const auto has_stopped = [&] {
    program_.signal(SIGTERM);
    return program_.wait(std::chrono::milliseconds(500)).has_value();
  };
  CHECK(!running() || eventually(has_stopped));
}

void Mosquitto::kill() {
  program_.kill();
}

void Mosquitto::freeze() {
  program_.freeze();
}

void Mosquitto::thaw() {
  program_.thaw();
}

int mosquitto_pub(int port, const std::vector<std::string>& arguments, const std::string& input) {
  const TemporaryDirectory directory;
  std::ofstream(directory / "input", std::ios::binary) << input;
  Program program;
  program.start(with_broker({"sh", "-c", R"(exec mosquitto_pub "$@" <"$0")", directory / "input"}, port, arguments),
                {directory / "log", directory / "log"});
  return program.wait(kPatience).value_or(128 + SIGKILL);
}

MosquittoSub::MosquittoSub(int port, const std::vector<std::string>& arguments, const std::string& format) {
  const std::string marked = std::string(kMessageMark.substr(1)) + format;
  program_.start(with_broker({"stdbuf", "-oL", "mosquitto_sub", "-d", "-F", marked}, port, arguments),
                 {directory_ / "out", directory_ / "out"});
  await_mosquitto_output(program_, directory_ / "out", 0, "Subscribed (mid");
}

std::vector<std::string> MosquittoSub::messages() const {
  const std::string text = file_text(directory_ / "out");
  std::vector<std::string> found;
  for (std::size_t at = text.find(kMessageMark); at != std::string::npos; at = text.find(kMessageMark, at)) {
    at += kMessageMark.size();
    const std::size_t end = text.find('\n', at);
    if (end != std::string::npos) found.push_back(text.substr(at, end - at));
  }
  return found;
}

std::vector<std::string> MosquittoSub::wait_for(std::size_t count) const {
  (void)eventually([&] { return messages().size() >= count; }, kPatience, std::chrono::milliseconds(20));
  return messages();
}

}  // namespace holdfast
