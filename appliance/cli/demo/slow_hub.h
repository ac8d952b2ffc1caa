// The upstream of the web demo: an HTTP endpoint on loopback that confirms records only as fast as its owner allows, so
// that a backlog drains slowly enough to watch. A record's payload is its number.
//
// Threads: one.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <vector>

#include "appliance/base/http/http_server.h"

namespace holdfast {

class SlowHub {
 public:
  // Listens on the port that it had before, or else on a free one.
  Result<void> start();
  // Drops every connection, with the requests that were not confirmed.
  void stop();
  std::uint16_t port() const { return port_; }

  // Confirms up to `count` waiting requests. Only numbers below `sent` are counted as received.
  void confirm(std::size_t count, std::uint64_t sent);
  // Distinct records.
  std::uint64_t received() const { return received_; }

 private:
  struct Waiting {
    Bytes payload;
    Respond respond;
  };

  std::uint16_t port_ = 0;
  std::vector<bool> seen_;
  std::uint64_t received_ = 0;
  std::mutex mutex_;
  std::deque<Waiting> waiting_;         // guarded by mutex_; at most one request per connection
  std::unique_ptr<HttpServer> server_;  // last, so that it stops first
};

}  // namespace holdfast
