// The sockets of an MQTT or NATS listener, all on one thread. It bounds connections, memory and slow clients
// (RULES.md, "Limits"), and leaves the protocol to ListenerPeer.
//
// Each turn reads once from every connection that has input, passes all their messages to the inbox together, and
// writes once to every connection that has output. A client beyond a bound is not read, so TCP slows it down. The
// thread wakes only for input, outcomes and the nearest deadline.
#pragma once

#include <atomic>
#include <memory>
#include <thread>

#include "appliance/intake/sources/listener/listener_protocol.h"

namespace holdfast {

class ListenerServer {
 public:
  // `context` outlives it. `unavailable`: the address or the TLS files cannot be used. Once the inbox has stopped, the
  // server stops listening, and closes each connection after its last acknowledgement.
  static Result<std::unique_ptr<ListenerServer>> start(ListenerProtocol& context);
  // Stops the inbox, and allows up to a second for the acknowledgements to be sent.
  ~ListenerServer();

 private:
  class Loop;
  explicit ListenerServer(std::unique_ptr<Loop> loop);

  std::unique_ptr<Loop> loop_;
  std::atomic<bool> is_destroyed_ = false;  // until then, the intake may still post outcomes
  std::thread thread_;
};

}  // namespace holdfast
