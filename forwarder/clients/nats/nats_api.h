// Requests to the JetStream API over a target's connection.
//
// A missing permission ends a request at once, and a request that waits behind records on a slow link does not time
// out. Errors are `unavailable`: the connection failed or was aborted.
//
// Threads: one calls; refused() may come from any. The connection must be destroyed first.
#pragma once

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

class NatsApi {
 public:
  struct Response {
    std::string json;        // empty unless the request succeeded
    std::string failure;     // otherwise the reason, for status
    bool transient = false;  // for example, a cluster is electing a leader
    bool not_found = false;  // the stream does not exist
    bool timed_out = false;  // transient, unless something on the way drops every request
    bool denied = false;     // a permission is missing
  };

  // `patience` returns how long the connection may be silent, given the records in flight.
  Result<void> attach(NatsConnection& connection, std::function<Nanoseconds()> patience);
  NatsConnection& connection() { return *connection_; }

  Result<Response> request(const std::string& subject, std::string_view payload = {});
  // Whether the response to a request on another connection arrives on this one. If so, the two share an account, on
  // one server or over a leaf connection.
  Result<bool> hears(NatsConnection& other, const std::string& subject);
  void refused(const std::string& subject);

  // Subscribes to advisories, once per subject. If the user may not, none arrives.
  Result<void> watch(const std::string& subject);
  // Whether an advisory has arrived since the last call.
  bool take_advisory() { return advisory_.load(std::memory_order_relaxed) && advisory_.exchange(false); }

 private:
  void expect(const std::string& subject);
  bool wait(Nanoseconds limit);

  NatsConnection* connection_ = nullptr;
  std::function<Nanoseconds()> patience_;
  std::string inbox_;
  std::uint64_t requests_ = 0;
  std::set<std::string> watched_;
  std::atomic<bool> advisory_ = false;

  std::mutex mutex_;  // of the current request
  std::condition_variable answered_;
  std::string subject_, reply_to_;
  std::optional<Response> response_;
};

}  // namespace holdfast
