#include "tests/support/servers/nats_server.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <fstream>

#include "spool/base/check.h"
#include "tests/support/net/network_namespace.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/servers/nats_consumer_states.h"
#include "tests/support/servers/nats_stores.h"

namespace holdfast {
namespace {

sockaddr_in loopback(int port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  return address;
}

std::string binary() {
  const char* named = std::getenv("HOLDFAST_NATS_SERVER");
  if (named != nullptr && *named != '\0') return named;
  for (const char* path : {"/usr/bin/nats-server", "/usr/sbin/nats-server", "/usr/local/bin/nats-server"}) {
    if (::access(path, X_OK) == 0) return path;
  }
  return "nats-server";
}

// The greeting: a server that says INFO is up.
bool says_info(int port) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const timeval limit{1, 0};
  ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  const sockaddr_in address = loopback(port);
  char first[4] = {};
  const bool said = ::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
                    ::recv(fd, first, sizeof first, MSG_WAITALL) == 4 && std::string_view(first, 4) == "INFO";
  ::close(fd);
  return said;
}

}  // namespace

NatsServer::NatsServer(NatsServerOptions options)
    : options_(std::move(options)), port_(free_port()), monitor_port_(free_port()) {
  register_nats_store(store(), log_file());
  start();
}

NatsServer::~NatsServer() {
  kill();
}

std::string NatsServer::url() const {
  return options_.tls_cert.empty() ? fmt::format("nats://127.0.0.1:{}", port_)
                                   : fmt::format("tls://localhost:{}", port_);
}

void NatsServer::write_configuration() const {
  std::ofstream file(directory_ / "server.conf");
  file << fmt::format("listen: \"{}:{}\"\nmax_payload: {}\n", server_listen_address(), port_, options_.max_payload);
  file << fmt::format("http: \"127.0.0.1:{}\"\n", monitor_port_);
  const std::string domain = options_.domain.empty() ? "" : ", domain: " + options_.domain;
  if (options_.jetstream)
    file << fmt::format("jetstream {{ store_dir: \"{}\"{}\n{}\n}}\n", store(), domain, options_.jetstream_extra);
  if (!options_.tls_cert.empty()) {
    file << fmt::format("tls {{ cert_file: \"{}\", key_file: \"{}\"", options_.tls_cert, options_.tls_key);
    if (!options_.tls_ca.empty()) file << fmt::format(", ca_file: \"{}\", verify: true", options_.tls_ca);
    file << " }\n";
  }
  if (!options_.nkeys.empty()) {
    file << "authorization { users = [";
    for (const std::string& key : options_.nkeys) file << fmt::format(" {{ nkey: {} }}", key);
    file << " ] }\n";
  }
  file << options_.extra << "\n";
}

void NatsServer::start() {
  CHECK(!running());
  write_configuration();
  std::vector<std::string> argv{binary(), "-c", directory_ / "server.conf"};
  if (options_.clock_shift.count() != 0) {
    argv.insert(argv.begin(), {with_clock_binary(), std::to_string(options_.clock_shift.count())});
  }
  program_.start(argv, {log_file(), log_file()});
  if (eventually([&] { return !program_.running() || says_info(port_); }) && running()) return;
  std::fprintf(stderr, "nats-server does not start:\n%s\n", file_text(log_file()).c_str());
  std::abort();
}

void NatsServer::stop() {
  if (!program_.running()) return;
  thaw();
  const auto states = options_.jetstream ? await_consumer_states(monitor_port_, store()) : NatsConsumerStates();
  program_.signal(SIGTERM);
  CHECK(program_.wait().has_value());
  restore_consumer_states(states);
}

void NatsServer::kill() {
  program_.kill();
}

void NatsServer::freeze() {
  program_.freeze();
}

void NatsServer::thaw() {
  program_.thaw();
}

NatsServerOptions leaf_hub_options(int leaf_port) {
  return {.domain = "hub",
          .extra = fmt::format("server_name: hub\nleafnodes {{ listen: \"127.0.0.1:{}\" }}\n", leaf_port)};
}

NatsServerOptions leaf_options(const std::string& name, int leaf_port) {
  return {.domain = name,
          .extra = fmt::format("server_name: {}\nleafnodes {{ remotes: [{{ url: \"nats://127.0.0.1:{}\" }}] }}\n", name,
                               leaf_port)};
}

std::string why_no_clock_shift() {
  static const std::string why = [] {
    const ProgramAnswer answer = run_program({with_clock_binary(), "1", "true"});
    return answer.code == 0 ? "" : answer.err;
  }();
  return why;
}

bool server_is_at_least(int major, int minor) {
  static const auto version = [] {
    std::pair<int, int> found{0, 0};
    std::FILE* out = ::popen((binary() + " --version").c_str(), "r");
    if (out == nullptr) return found;
    (void)!std::fscanf(out, "nats-server: v%d.%d", &found.first, &found.second);
    ::pclose(out);
    return found;
  }();
  return version >= std::pair(major, minor);
}

}  // namespace holdfast
