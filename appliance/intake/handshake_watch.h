// Tells a catch-up that a server has accepted the TCP connection, and that only the handshake is slow (rule S1). Also
// reports an attempt that hangs, as it does if a file with the login is on a share (rule S3).
//
// Threads: one connects; the rest from any.
#pragma once

#include <memory>
#include <mutex>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/intake/source.h"
#include "forwarder/net/socket_set.h"

namespace holdfast {

class HandshakeWatch {
 public:
  template <typename Connect>
  auto during(const Connect& connect) {
    const auto sockets = std::make_shared<SocketSet>();
    const ConnectScope scope(sockets);
    watch(sockets);
    auto result = connect();
    watch(nullptr);
    sockets->seal();
    return result;
  }

  // Once true, it stays so until note_failure().
  bool is_connecting() {
    const std::lock_guard lock(mutex_);
    if (!has_failed_ && sockets_ && Progress::now() - began_ >= kSlowAfter && sockets_->connected()) is_slow_ = true;
    return is_slow_;
  }

  // A catch-up waits for only one slow attempt, because the kernel also accepts connections for a server that hangs.
  void note_failure() {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_slow_, false)) has_failed_ = true;
  }

  void begin_catch_up() {
    const std::lock_guard lock(mutex_);
    is_slow_ = has_failed_ = false;
  }

  // `limit` is the time after which an attempt gives up by itself.
  void report(SourceStatus& status, Nanoseconds limit) const {
    const std::lock_guard lock(mutex_);
    if (!sockets_ || Progress::now() - began_ < limit + kHungAfter) return;
    status.why = "the attempt has not ended";
    status.alerts.push_back({"source_hung", "", "an attempt to connect hangs",
                             "check the disk or network share of its login and certificate files", Health::attention,
                             true});
  }

 private:
  static constexpr Nanoseconds kHungAfter = std::chrono::seconds(5);
  static constexpr Nanoseconds kSlowAfter = std::chrono::seconds(1);  // a refused login is not a slow one

  void watch(std::shared_ptr<SocketSet> sockets) {
    const std::lock_guard lock(mutex_);
    sockets_ = std::move(sockets);
    began_ = Progress::now();
  }

  mutable std::mutex mutex_;  // guards the rest
  std::shared_ptr<SocketSet> sockets_;
  Nanoseconds began_{0};
  bool is_slow_ = false, has_failed_ = false;
};

}  // namespace holdfast
