// A gateway's control socket: the device's control server, on a thread of its own.
//
// A gateway runs without the socket if it cannot have it, for example because another one uses the same configuration
// file. It tries again every second.
//
// Threads: one constructs and stops it. The handler runs on the server's threads.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "appliance/base/log.h"
#include "appliance/service/control/control_server.h"

namespace holdfast {

class GatewayControl {
 public:
  // `log` outlives it.
  GatewayControl(std::string socket, CallHandler handler, Log& log);
  // Waits for the commands in progress.
  ~GatewayControl();
  GatewayControl(const GatewayControl&) = delete;
  GatewayControl& operator=(const GatewayControl&) = delete;

  // Removes the socket. Returns false if a command is still running after `limit`; the process must then exit.
  bool stop(Nanoseconds limit);

 private:
  void listen();
  bool owns_socket() const;

  const std::string socket_;
  const CallHandler handler_;
  Log& log_;
  std::optional<std::uint64_t> inode_;  // of the socket that this process made
  bool has_warned_ = false;
  ControlLoop loop_;
  std::unique_ptr<ControlServer> server_;
  std::thread thread_;
};

}  // namespace holdfast
