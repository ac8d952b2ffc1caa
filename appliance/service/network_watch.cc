#include "appliance/service/network_watch.h"

#include <linux/rtnetlink.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <utility>

#include "forwarder/delivery/backlog/link_gate.h"

namespace holdfast {
namespace {

// Returns whether there were any. Their content is not needed, so an overflow is one more event.
bool discard_network_events(int socket) {
  bool any = false;
  for (char first = 0; ::recv(socket, &first, 1, MSG_DONTWAIT) > 0 || errno == ENOBUFS;) any = true;
  return any;
}

}  // namespace

NetworkWatch::NetworkWatch(std::function<void()> changed)
    : changed_(std::move(changed)),
      events_(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE)),
      stop_(::eventfd(0, EFD_CLOEXEC)) {
  sockaddr_nl address{};
  address.nl_family = AF_NETLINK;
  address.nl_groups = RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR | RTMGRP_IPV4_ROUTE | RTMGRP_IPV6_ROUTE;
  if (!events_ || !stop_ || ::bind(events_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return;
  thread_ = std::thread([this] { run(); });
  (void)::pthread_setname_np(thread_.native_handle(), "network");
}

NetworkWatch::~NetworkWatch() {
  if (!thread_.joinable()) return;
  (void)::eventfd_write(stop_.get(), 1);
  thread_.join();
}

void NetworkWatch::run() const {
  constexpr auto kRepeatMilliseconds = static_cast<int>(LinkGate::kPollEvery / std::chrono::milliseconds(1));
  for (bool repeats = false;;) {
    std::array<pollfd, 2> watched{{{stop_.get(), POLLIN, 0}, {events_.get(), POLLIN, 0}}};
    // Further events wait for the repeat, so a burst costs one call a second.
    (void)::poll(watched.data(), repeats ? 1 : 2, repeats ? kRepeatMilliseconds : -1);
    if (watched[0].revents != 0) return;
    repeats = discard_network_events(events_.get());
    changed_();
  }
}

}  // namespace holdfast
