// `holdfast demo`: the main job in seconds, on loopback, with real parts: an edge and a hub nats-server, this very
// program between them, a cut uplink, two kills, and a proof.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace holdfast {

struct DemoOptions {
  std::uint64_t messages = 20'000;
  bool json = false;  // the final figures as JSON on stdout; the talk stays on stderr
  bool keep = false;  // leave the directory behind
  bool gateway = false;  // run gateway_demo.h's demo instead
  // Run web_demo.h's demo instead, with the status page at this address; empty: at a free port on loopback.
  std::optional<std::string> web;
};

// 0 only when every claim held. Everything it starts has ended when it returns, and lies in a directory of its own,
// which stays only when there is something to look at: what did not hold. A signal ends it early, and nothing stays.
int run_demo(const DemoOptions& options);

}  // namespace holdfast
