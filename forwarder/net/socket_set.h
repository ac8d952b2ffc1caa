// The sockets of a client library, held so that another thread can count their traffic and end a call that hangs.
//
// In a ConnectScope, the set receives exactly the TCP sockets that the scope connects. It keeps a duplicate of each
// descriptor, so a connection stays open after the library has closed it, until seal() or the destructor.
// Threads: any.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "forwarder/net/connect_hook.h"

namespace holdfast {

// The kernel ends the connection if sent data stays unacknowledged for so long, and buffers only what it can send soon.
// On a slow link, a deadline for a response would otherwise expire while the request is still in the kernel.
void bound_sending(int fd, std::chrono::milliseconds unacknowledged);

// In bytes of TCP payload, except for `segments`.
struct SocketCounters {
  std::uint64_t sent = 0;  // with retransmissions; 0 before Linux 4.19
  std::uint64_t acknowledged = 0;
  std::uint64_t received = 0;
  std::uint32_t segments = 0;  // in both directions; wraps
};

// Whether the kernel reports these counters. Otherwise they stay 0.
bool has_socket_counters();

class SocketSet final : public ConnectObserver {
 public:
  // `outer`, such as an uplink, still sees each connection and can refuse it.
  explicit SocketSet(std::shared_ptr<ConnectObserver> outer = nullptr) : outer_(std::move(outer)) {}
  ~SocketSet() override;
  SocketSet(const SocketSet&) = delete;
  SocketSet& operator=(const SocketSet&) = delete;

  bool admit_connection(int fd, const PeerAddress& peer) override;
  bool is_metered() const override { return outer_ && outer_->is_metered(); }
  // For a descriptor that is known. Returns the duplicate, which the set owns. It is negative if the set is sealed, or
  // if the process is out of descriptors, in which case the socket counts as ended.
  int add(int fd);

  // Refuses further connections, and releases those that the library has closed.
  void seal();
  // Reads and writes in progress return at once, and later ones fail.
  void shut_down() const;
  // The same, and a call that is left behind cannot connect again.
  void abandon();

  // Calls `use` with each duplicate, for example to set an option. It must not call the set.
  void for_each(const std::function<void(int fd)>& use) const;
  // Of all sockets together.
  SocketCounters counters() const;
  // Whether the library's `fd` is still open and refers to one of the sockets.
  bool holds(int fd) const;
  // Whether any socket has a peer.
  bool connected() const;
  // Whether every connection has failed or was closed by its peer. False for an empty set.
  bool ended() const;

 private:
  struct Socket {
    int original, copy;
    ino_t inode;
  };

  const std::shared_ptr<ConnectObserver> outer_;
  mutable std::mutex mutex_;  // guards the rest
  std::vector<Socket> sockets_;
  bool sealed_ = false;
};

}  // namespace holdfast
