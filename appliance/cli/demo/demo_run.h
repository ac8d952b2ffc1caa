// What the demos have in common: a directory, and the programs that they start in it. Threads: one, except stopped().
#pragma once

#include <chrono>
#include <functional>
#include <stop_token>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/cli/demo/child_process.h"

namespace holdfast {

struct DemoRun {
  const std::string directory;
  const std::stop_token stop;
  const std::chrono::steady_clock::time_point began = std::chrono::steady_clock::now();

  bool stopped() const { return stop.stop_requested(); }
  double seconds() const { return std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count(); }
  std::string path(const std::string& name) const { return directory + '/' + name; }
  // Prints a line with the time to standard error.
  void announce(const std::string& text) const;
  // Also fails once the demo is stopped.
  Result<void> wait_for(const std::string& what, const std::function<bool()>& condition) const;

  Result<void> keygen(std::vector<std::string> arguments) const;
  Result<void> start_server(ChildProcess& server, const std::string& program, const std::string& name, int port) const;
  // Writes the spool's key and holdfast.toml. `rest` continues the [spool] table.
  Result<void> configure_device(const std::string& rest) const;
  // Returns when it responds to commands.
  Result<void> start_device(ChildProcess& device) const;
  Result<Json> ask(const std::string& command, const Json& arguments = {}) const;
  // Null if the device does not respond.
  Json status() const;
};

}  // namespace holdfast
