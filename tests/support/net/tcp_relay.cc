#include "tests/support/net/tcp_relay.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr int kTrickleMilliseconds = 50;     // between two bytes
constexpr int kLookMilliseconds = 2;         // between two looks at what the callers want
constexpr std::size_t kMostOut = 16u << 20;  // of one way; then it is not read from
constexpr int kPacket = 1460;                // of a slow link
constexpr int kRoomOnTheWay = 16u << 10;     // likewise, before its slow part

int open_socket() {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  CHECK(fd >= 0);
  return fd;
}

sockaddr_in loopback(int port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  return address;
}

// False: the peer has hung up.
bool take(int from, std::string& into, std::size_t most) {
  char bytes[1u << 16];
  while (into.size() < most) {
    const ssize_t got = ::recv(from, bytes, std::min(sizeof bytes, most - into.size()), MSG_DONTWAIT);
    if (got < 0) return errno == EAGAIN || errno == EINTR;
    if (got == 0) return false;
    into.append(bytes, static_cast<std::size_t>(got));
  }
  return true;
}

bool give(int to, std::string& from) {
  while (!from.empty()) {
    const ssize_t sent = ::send(to, from.data(), from.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0) return errno == EAGAIN || errno == EINTR;
    from.erase(0, static_cast<std::size_t>(sent));
  }
  return true;
}

// The kernel throws away what arrives for the socket before it looks at it: no acknowledgement, no reset.
void lose_what_arrives(int fd, bool losing) {
  sock_filter nothing_passes{BPF_RET | BPF_K, 0, 0, 0};
  const sock_fprog program{1, &nothing_passes};
  const int option = losing ? SO_ATTACH_FILTER : SO_DETACH_FILTER;
  CHECK(::setsockopt(fd, SOL_SOCKET, option, &program, sizeof program) == 0);
}

}  // namespace

TcpRelay::TcpRelay(int server_port) : server_port_(server_port), listener_(open_socket()) {
  sockaddr_in address = loopback(0);
  socklen_t size = sizeof address;
  CHECK(::bind(listener_, reinterpret_cast<const sockaddr*>(&address), size) == 0);
  CHECK(::listen(listener_, 64) == 0);
  CHECK(::getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &size) == 0);
  port_ = ntohs(address.sin_port);
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

TcpRelay::~TcpRelay() {
  thread_.request_stop();
  thread_.join();
  for (const Link& link : links_) {
    ::close(link.client);
    ::close(link.server);
  }
  ::close(listener_);
}

std::size_t TcpRelay::bytes() const {
  const std::lock_guard lock(mutex_);
  return bytes_;
}

void TcpRelay::refuse(bool refusing) {
  const std::lock_guard lock(mutex_);
  refusing_ = refusing;
  if (refusing) end_all();
}

void TcpRelay::swallow(bool swallowing) {
  const std::lock_guard lock(mutex_);
  swallowing_ = swallowing;
}

void TcpRelay::lose_packets(bool losing) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(losing_, losing) == losing) return;
  swallowing_ = losing;
  lose_what_arrives(listener_, losing);
  for (const Link& link : links_) lose_what_arrives(link.client, losing);
}

void TcpRelay::trickle(bool trickling) {
  const std::lock_guard lock(mutex_);
  trickling_ = trickling;
}

void TcpRelay::slow_down(std::size_t bytes_per_second) {
  const std::lock_guard lock(mutex_);
  per_second_ = bytes_per_second;
  passed_at_ = std::chrono::steady_clock::now();
  CHECK(::setsockopt(listener_, SOL_SOCKET, SO_RCVBUF, &kRoomOnTheWay, sizeof kRoomOnTheWay) == 0);
  CHECK(::setsockopt(listener_, IPPROTO_TCP, TCP_MAXSEG, &kPacket, sizeof kPacket) == 0);
}

void TcpRelay::buffer_deeply(std::size_t bytes_per_second) {
  const std::lock_guard lock(mutex_);
  deep_ = true;
  per_second_ = bytes_per_second;
  passed_at_ = std::chrono::steady_clock::now();
}

void TcpRelay::hold_answer_to(std::string word, std::string also) {
  const std::lock_guard lock(mutex_);
  words_ = {std::move(word), std::move(also)};
  std::erase(words_, "");
  for (Link& link : links_) link.tail.clear();
  holding_ = false;
}

bool TcpRelay::holding() const {
  const std::lock_guard lock(mutex_);
  return holding_;
}

void TcpRelay::cut_after(std::size_t bytes) {
  const std::lock_guard lock(mutex_);
  until_cut_ = bytes;
}

bool TcpRelay::cut_is_due() const {
  const std::lock_guard lock(mutex_);
  return until_cut_.has_value();
}

void TcpRelay::cut_every(std::size_t bytes) {
  const std::lock_guard lock(mutex_);
  cut_every_ = bytes;
  next_cut_ = bytes_ + bytes;
}

void TcpRelay::cut() {
  const std::lock_guard lock(mutex_);
  end_all();
  until_cut_.reset();
  holding_ = false;
  words_.clear();
}

// Shut down here, so that it is done when the caller returns; closed by the thread, which may be waiting on them.
void TcpRelay::end_all() {
  for (Link& link : links_) {
    link.over = true;
    ::shutdown(link.client, SHUT_RDWR);
    ::shutdown(link.server, SHUT_RDWR);
  }
}

void TcpRelay::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::vector<pollfd> watched{{listener_, POLLIN, 0}};
    int pause = kLookMilliseconds;
    {
      const std::lock_guard lock(mutex_);
      if (trickling_) pause = kTrickleMilliseconds;
      for (const Link& link : links_) {
        if (swallowing_ || trickling_) continue;
        const int wanted = (per_second_ > 0 ? 0 : POLLIN) | (link.down.empty() ? 0 : POLLOUT);
        watched.push_back({link.client, static_cast<short>(wanted), 0});
        watched.push_back({link.server, static_cast<short>(POLLIN | (link.up.empty() || deep_ ? 0 : POLLOUT)), 0});
      }
    }
    ::poll(watched.data(), watched.size(), pause);
    if ((watched[0].revents & POLLIN) != 0) accept_one();
    const std::lock_guard lock(mutex_);
    pass_time();
    for (Link& link : links_) {
      if (!link.over && (!carry_up(link) || !carry_down(link))) link.over = true;
    }
    if (cut_every_ > 0 && bytes_ == next_cut_) {
      end_all();
      next_cut_ += cut_every_;
    }
    std::erase_if(links_, [](const Link& link) {
      if (!link.over) return false;
      ::close(link.client);
      ::close(link.server);
      return true;
    });
  }
}

void TcpRelay::accept_one() {
  const int client = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
  if (client < 0) return;
  const std::lock_guard lock(mutex_);
  const int server = open_socket();
  const sockaddr_in address = loopback(server_port_);
  if (refusing_ || ::connect(server, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    ::close(client);
    ::close(server);
    return;
  }
  links_.push_back({client, server});
}

// Of a slow link: who came first last time comes last now.
void TcpRelay::pass_time() {
  if (per_second_ == 0 || links_.empty()) return;
  const auto now = std::chrono::steady_clock::now();
  const double passed = std::chrono::duration<double>(now - std::exchange(passed_at_, now)).count();
  const auto per_second = static_cast<double>(per_second_);
  may_pass_ = std::min(may_pass_ + passed * per_second, std::max<double>(kPacket, per_second / 20));
  std::rotate(links_.begin(), links_.begin() + 1, links_.end());
}

bool TcpRelay::receive(int from, std::string& into, std::size_t most) {
  const std::size_t before = into.size();
  if (cut_every_ > 0) most = std::min(most, before + (next_cut_ - bytes_));
  const bool open = take(from, into, most);
  bytes_ += into.size() - before;
  return open;
}

void TcpRelay::watch_for_words(Link& link, std::size_t from) {
  if (words_.empty()) return;
  link.tail.append(link.up, from);
  std::erase_if(words_, [&](const std::string& word) { return link.tail.find(word) != std::string::npos; });
  if (words_.empty()) link.deaf = true;
  std::size_t longest = 0;
  for (const std::string& word : words_) longest = std::max(longest, word.size());
  if (link.tail.size() > longest) link.tail.erase(0, link.tail.size() - longest);
}

bool TcpRelay::carry_up(Link& link) {
  if (swallowing_) return true;
  if (deep_) return carry_up_buffered(link);
  const std::size_t held = link.up.size();
  const std::size_t most =
      per_second_ == 0 ? kMostOut : held + static_cast<std::size_t>(std::min<double>(kPacket, may_pass_));
  const bool open = receive(link.client, link.up, most);
  if (per_second_ > 0) may_pass_ -= static_cast<double>(link.up.size() - held);
  watch_for_words(link, held);
  return give(link.server, link.up) && open;
}

bool TcpRelay::carry_up_buffered(Link& link) {
  if (!receive(link.client, link.up, kMostOut)) return false;
  std::string part = link.up.substr(0, static_cast<std::size_t>(may_pass_));
  const std::size_t offered = part.size();
  const bool open = give(link.server, part);
  link.up.erase(0, offered - part.size());
  may_pass_ -= static_cast<double>(offered - part.size());
  return open;
}

bool TcpRelay::carry_down(Link& link) {
  if (swallowing_) return true;
  const bool open = receive(link.server, link.down, kMostOut);
  if (link.deaf) {
    holding_ = holding_ || !link.down.empty();
    link.down.clear();
    return true;
  }
  if (until_cut_) return carry_up_to_the_cut(link) && open;
  if (!trickling_ || link.down.empty()) return give(link.client, link.down) && open;
  std::string drop = link.down.substr(0, 1);
  const bool given = give(link.client, drop);
  if (drop.empty()) link.down.erase(0, 1);
  return given && open;
}

bool TcpRelay::carry_up_to_the_cut(Link& link) {
  std::string passes = link.down.substr(0, *until_cut_);
  const bool cut = link.down.size() > *until_cut_;
  *until_cut_ -= passes.size();
  link.down.clear();
  const bool given = give(link.client, passes);
  if (!cut) return given;
  end_all();
  until_cut_.reset();
  return false;
}

}  // namespace holdfast
