// One HTTP producer that waits for each response, against a loop that receives, writes, syncs and responds.
#include <fmt/format.h>
#include <sys/socket.h>

#include <deque>
#include <filesystem>
#include <thread>

#include "appliance/base/http/listen_address.h"
#include "spool/fs/posix_file.h"
#include "tests/bench/figures.h"
#include "tests/bench/plain_writer.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/remove_tree.h"

namespace holdfast {
namespace {

constexpr std::size_t kReadingBytes = 73, kBusyProcesses = 8;
constexpr std::uint64_t kLogBytes = std::uint64_t{16} << 20;

std::string reading_request() {
  return post_request("/telemetry/a", std::string(kReadingBytes, 'x'));
}

double requests_per_second(const Scale& scale, HttpConnection& producer) {
  const std::string request = reading_request();
  const Nanoseconds began = system_clock().monotonic();
  std::uint64_t answered = 0;
  for (; seconds_since(began) < (scale.quick ? 0.5 : 2); ++answered) CHECK(producer.exchange(request).status == 201);
  return static_cast<double>(answered) / seconds_since(began);
}

double program_rate(const Scale& scale) {
  const int port = free_port();
  const std::string source = fmt::format("[[source]]\nname = 'devices'\ntype = 'http'\nlisten = '{}'\n", port);
  const std::string state = scale.directory + "/sequential";
  remove_tree(state);
  Appliance box(holdfast_binary(), {source + nats_target("hub", "nats://127.0.0.1:1"), "", state});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  HttpConnection producer(port);
  return requests_per_second(scale, producer);
}

void store_and_respond(int socket, PlainLog& log) {
  constexpr std::string_view kResponse = "HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n";
  const std::size_t size = reading_request().size();
  for (Bytes request(size); ::recv(socket, request.data(), size, MSG_WAITALL) > 0; request.resize(size)) {
    log.append(request);
    CHECK(::send(socket, kResponse.data(), kResponse.size(), MSG_NOSIGNAL) > 0);
  }
}

double loop_rate(const Scale& scale) {
  const std::string path = scale.directory + "/sequential.log";
  std::filesystem::remove(path);
  PlainLog log(path, kLogBytes);
  const int port = free_port();
  const Descriptor listener(*open_listener({"127.0.0.1", static_cast<std::uint16_t>(port)}));
  std::jthread server;  // ends when the producer is gone
  HttpConnection producer(port);
  server = std::jthread([&] {
    const Descriptor socket(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    store_and_respond(socket.get(), log);
  });
  return requests_per_second(scale, producer);
}

void compare_rates(const Scale& scale, const std::string& name) {
  const Pair pair = alternate(5, [&] { return program_rate(scale); }, [&] { return loop_rate(scale); });
  report(name, pair.ours, pair.limit, "requests/s");
}

}  // namespace

void measure_sequential_intake(const Scale& scale) {
  compare_rates(scale, "intake_sequential");
  std::deque<Program> busy(kBusyProcesses);
  for (Program& one : busy) one.start({"sh", "-c", "while :; do :; done"}, {"/dev/null", "/dev/null"});
  compare_rates(scale, "intake_sequential_busy");
}

}  // namespace holdfast
