// Reports changes of interfaces, addresses and routes, so that an idle service need not poll for them every second.
//
// Threads: the owner constructs and destroys it. The callback runs on a thread of its own.
#pragma once

#include <functional>
#include <thread>

#include "spool/fs/posix_file.h"

namespace holdfast {

class NetworkWatch {
 public:
  // Calls `changed` at once, and again a second after the last change, when the uplinks' caches have expired. It never
  // does if the kernel refuses the subscription; the uplinks' own polling then finds the change.
  explicit NetworkWatch(std::function<void()> changed);
  ~NetworkWatch();
  NetworkWatch(const NetworkWatch&) = delete;
  NetworkWatch& operator=(const NetworkWatch&) = delete;

 private:
  void run() const;

  const std::function<void()> changed_;
  const Descriptor events_, stop_;
  std::thread thread_;
};

}  // namespace holdfast
