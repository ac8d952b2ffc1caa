#include "appliance/cli/demo/demo_run.h"

#include <cstdio>
#include <fstream>

#include "appliance/cli/demo/demo_stream.h"
#include "appliance/service/control/control_client.h"

namespace holdfast {

void DemoRun::announce(const std::string& text) const {
  if (!stopped()) (void)std::fprintf(stderr, "%6.1f s  %s\n", seconds(), text.c_str());
}

Result<void> DemoRun::wait_for(const std::string& what, const std::function<bool()>& condition) const {
  constexpr Nanoseconds kStageLimit = std::chrono::minutes(3);  // for any one stage: beyond it the demo has failed
  if (wait_until([&] { return stopped() || condition(); }, kStageLimit) && !stopped()) return {};
  return Error{ErrorKind::unavailable, "timed out waiting for " + what};
}

Result<void> DemoRun::keygen(std::vector<std::string> arguments) const {
  arguments.insert(arguments.begin(), {own_program(), "keygen"});  // this very program, as a user would run it
  ChildProcess process;
  HOLDFAST_TRY(process.start(arguments, path("keygen.log")));
  return wait_for("keygen", [&] { return !process.running(); });
}

Result<void> DemoRun::start_server(ChildProcess& server, const std::string& program, const std::string& name,
                                   int port) const {
  return server.start({program, "-a", "127.0.0.1", "-p", std::to_string(port), "-js", "-sd", path(name)},
                      path(name + ".log"));
}

// A demo kills processes, not power, and its data is disposable, so any file system will do.
Result<void> DemoRun::configure_device(const std::string& rest) const {
  std::ofstream(path("holdfast.toml"))
      << "[appliance]\nsite = \"demo\"\nstate_dir = \"state\"\n\n[control]\nsocket = \"control.sock\"\n\n"
         "[spool]\nkey_file = \"spool.key\"\nmin_free_bytes = \"1MiB\"\nmin_free_inodes = \"0%\"\n"
         "allow_unsafe_fs = true\n"
      << rest;
  return keygen({path("spool.key")});
}

Result<void> DemoRun::start_device(ChildProcess& device) const {
  const std::string log = path("holdfast.log");
  HOLDFAST_TRY(device.start({own_program(), "run", "--config", path("holdfast.toml")}, log));
  HOLDFAST_TRY(wait_for("holdfast to start", [&] { return !device.running() || ask("status").ok(); }));
  if (!device.running()) return Error{ErrorKind::unavailable, "holdfast exited during startup; see " + log};
  return {};
}

Result<Json> DemoRun::ask(const std::string& command, const Json& arguments) const {
  constexpr Nanoseconds kAskLimit = std::chrono::seconds(30);
  return ask_once(path("control.sock"), command, arguments, kAskLimit);
}

Json DemoRun::status() const {
  const auto answer = ask("status");
  return answer ? *answer : Json();
}

}  // namespace holdfast
