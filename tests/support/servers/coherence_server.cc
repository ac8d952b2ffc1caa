#include "tests/support/servers/coherence_server.h"

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <utility>

#include "spool/base/check.h"
#include "tests/support/net/free_port.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

constexpr const char* kDebianPython = "/usr/bin/python3";  // another python3 on PATH may lack Debian's modules

std::string coherence_directory() {
  const char* directory = std::getenv("HOLDFAST_COHERENCE");
  return directory == nullptr ? "" : directory;
}

std::string coherence_fake_script() {
  return source_dir() + "/tests/support/servers/coherence_fake.py";
}

// Each property gets the prefix "-Dcoherence.".
std::vector<std::string> java_command(const std::vector<std::string>& properties, const std::string& main_class) {
  const std::string directory = coherence_directory();
  std::vector<std::string> command{"java",
                                   "-Xmx512m",
                                   "-XX:TieredStopAtLevel=1",
                                   "-XX:+UseSerialGC",
                                   "-XX:-UsePerfData",
                                   "-Djava.net.preferIPv4Stack=true",
                                   "-cp",
                                   directory + "/classes:" + directory + "/lib/*"};
  for (const std::string& property : properties) command.push_back("-Dcoherence." + property);
  command.push_back(main_class);
  return command;
}

}  // namespace

bool coherence_is_real() {
  return !coherence_directory().empty();
}

std::string why_no_coherence() {
  static const bool available = coherence_is_real() || run_program({kDebianPython, "-c", "import grpc"}).code == 0;
  return available ? "" : "python3-grpcio is not installed, and HOLDFAST_COHERENCE is not set";
}

CoherenceServer::CoherenceServer(CoherenceTls tls)
    : tls_(std::move(tls)), port_(free_port()), cluster_port_(free_port()) {
  start();
}

std::vector<std::string> CoherenceServer::real_command() const {
  std::vector<std::string> properties{
      // Every listener is on loopback or turned off. LoopbackAcceptor.java does that for the gRPC proxy.
      "wka=127.0.0.1", "localhost=127.0.0.1", "discovery.address=127.0.0.1", "health.http.address=127.0.0.1", "ttl=0",
      "proxy.enabled=false", "system.proxy.enabled=false", "management=none",
      // These shorten the start.
      "topic.enabled=false", "join.timeout=1000", "distributed.partitioncount=7",
      // The rest is what an operator would set.
      "cluster=test-" + std::to_string(cluster_port_), "clusterport=" + std::to_string(cluster_port_),
      "grpc.server.port=" + std::to_string(port_), "distributed.persistence.mode=active",
      "distributed.persistence.base.dir=" + directory_ / "data"};
  if (!tls_.certificate.empty()) {
    properties.insert(properties.end(),
                      {"grpc.server.socketprovider=tls-files", "security.cert=" + tls_.certificate,
                       "security.key=" + tls_.key, "security.ca.cert=" + tls_.ca,
                       tls_.require_client_certificate ? "security.clientauth=required" : "security.clientauth=none"});
  }
  return java_command(properties, "com.tangosol.net.Coherence");
}

std::vector<std::string> CoherenceServer::fake_command() const {
  std::vector<std::string> command{kDebianPython, coherence_fake_script(), "serve", directory_ / "journal",
                                   std::to_string(port_)};
  if (!tls_.certificate.empty()) command.insert(command.end(), {tls_.certificate, tls_.key});
  if (tls_.require_client_certificate) command.push_back(tls_.ca);
  return command;
}

void CoherenceServer::start() {
  if (program_.running()) return;
  const std::string log = directory_ / ("log-" + std::to_string(++starts_));
  program_.start(coherence_is_real() ? real_command() : fake_command(), {log, log});
  const auto ready = [&] { return file_text(log).find("Started Coherence") != std::string::npos; };
  eventually([&] { return ready() || !program_.running(); }, kPatience, std::chrono::milliseconds(50));
  if (!ready()) std::fprintf(stderr, "Coherence did not start:\n%s\n", file_text(log).c_str());
  CHECK(ready());
}

void CoherenceServer::freeze() {
  program_.freeze();
}

void CoherenceServer::thaw() {
  program_.thaw();
}

std::map<std::string, std::string> CoherenceServer::entries(const std::string& cache) const {
  std::vector<std::string> command{kDebianPython, coherence_fake_script(), "print", directory_ / "journal"};
  if (coherence_is_real()) {
    command = java_command({"client=grpc-fixed", "profile=thin", "tcmp.enabled=false", "log=stderr",
                            "grpc.address=127.0.0.1", "grpc.port=" + std::to_string(port_)},
                           "PrintCache");
  }
  command.push_back(cache);
  const ProgramAnswer answer = run_program(command, kPatience);
  if (answer.code != 0) std::fprintf(stderr, "cannot read the cache:\n%s\n", answer.err.c_str());
  CHECK(answer.code == 0);
  std::map<std::string, std::string> entries;
  std::istringstream lines(answer.out);
  for (std::string key, value; std::getline(lines, key, '\t') && std::getline(lines, value);) entries[key] = value;
  return entries;
}

}  // namespace holdfast
