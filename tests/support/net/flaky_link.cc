#include "tests/support/net/flaky_link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <vector>

#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr std::size_t kFlakyChunk = 16U << 10;
constexpr int kFlakyPollMilliseconds = 5;

sockaddr_in flaky_address(int port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

struct FlakyConnection {
  int client = -1, server = -1;
  bool is_over = false;

  // Returns the number of bytes that it has passed on. They are added to `total` before the receiver can react to them.
  std::size_t carry(int from, int to, std::size_t most, std::atomic<std::uint64_t>& total) {
    if (is_over || most == 0) return 0;
    std::array<char, kFlakyChunk> buffer{};
    const ssize_t got = ::recv(from, buffer.data(), std::min(most, buffer.size()), MSG_DONTWAIT);
    if (got < 0 && errno == EAGAIN) return 0;
    const std::size_t size = got > 0 ? static_cast<std::size_t>(got) : 0;
    total += size;
    is_over = got <= 0 || ::send(to, buffer.data(), size, MSG_NOSIGNAL) != got;
    return size;
  }
  void close() const {
    ::close(client);
    ::close(server);
  }
};

FlakyConnection accept_flaky(int listener, int server_port) {
  FlakyConnection made{::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC),
                       ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  const sockaddr_in address = flaky_address(server_port);
  const int on = 1;
  for (const int socket : {made.client, made.server}) ::setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  made.is_over = made.client < 0 || made.server < 0 ||
                 ::connect(made.server, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0;
  return made;
}

}  // namespace

FlakyLink::FlakyLink(int server_port, std::uint64_t bytes_per_second, std::uint64_t cut_every)
    : server_port_(server_port),
      listener_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)),
      cut_every_(cut_every == 0 ? UINT64_MAX : cut_every),
      rate_(bytes_per_second) {
  sockaddr_in address = flaky_address(0);
  socklen_t size = sizeof address;
  CHECK(::bind(listener_, reinterpret_cast<const sockaddr*>(&address), size) == 0 && ::listen(listener_, 64) == 0);
  CHECK(::getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &size) == 0);
  port_ = ntohs(address.sin_port);
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

FlakyLink::~FlakyLink() {
  thread_.request_stop();
  thread_.join();
  ::close(listener_);
}

void FlakyLink::run(const std::stop_token& stop) {
  std::vector<FlakyConnection> connections;
  std::uint64_t until_cut = cut_every_;
  double credit = 0;
  for (auto before = std::chrono::steady_clock::now(); !stop.stop_requested();) {
    const auto rate = static_cast<double>(rate_);
    std::vector<pollfd> watched{{listener_, POLLIN, 0}};
    for (const FlakyConnection& connection : connections) {
      watched.push_back({connection.server, POLLIN, 0});
      if (rate == 0 || credit >= kFlakyChunk) watched.push_back({connection.client, POLLIN, 0});
    }
    ::poll(watched.data(), watched.size(), kFlakyPollMilliseconds);
    if ((watched.front().revents & POLLIN) != 0) connections.push_back(accept_flaky(listener_, server_port_));
    const auto now = std::chrono::steady_clock::now();
    credit = std::min(credit + std::chrono::duration<double>(now - before).count() * rate, rate / 10);
    before = now;
    // The connections share the rate.
    if (!connections.empty()) std::rotate(connections.begin(), connections.begin() + 1, connections.end());
    for (FlakyConnection& connection : connections) {
      const std::uint64_t most = std::min(until_cut, rate == 0 ? kFlakyChunk : static_cast<std::uint64_t>(credit));
      const std::size_t up =
          connection.carry(connection.client, connection.server, static_cast<std::size_t>(most), bytes_);
      connection.carry(connection.server, connection.client, kFlakyChunk, bytes_);
      credit = std::max(credit - static_cast<double>(up), 0.0);
      until_cut -= up;
    }
    const bool cuts = must_cut_.exchange(false) || until_cut == 0;
    std::erase_if(connections, [&](const FlakyConnection& connection) {
      if (cuts || connection.is_over) connection.close();
      return cuts || connection.is_over;
    });
    if (cuts) until_cut = cut_every_;
    if (cuts) ++cuts_;
  }
  for (const FlakyConnection& connection : connections) connection.close();
}

}  // namespace holdfast
