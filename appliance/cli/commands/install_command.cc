// `holdfast install`: turns a trial into the packaged service, and starts it.

#include <fcntl.h>
#include <fmt/format.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>

#include "appliance/base/exit_code.h"
#include "appliance/cli/commands/setup_commands.h"
#include "appliance/cli/install/install.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/disk_limits.h"
#include "appliance/service/terminal/console.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

struct InstallArguments {
  std::string trial;
  bool no_start = false;
};

bool child_succeeds(pid_t child) {
  int status = 0;
  return child > 0 && uninterrupted([&] { return ::waitpid(child, &status, 0); }) == child && status == 0;
}

// In a child, because the service has none of the operator's variables, and the check may change its user.
bool passes_service_check(const std::string& file) {
  std::fflush(nullptr);
  const pid_t child = ::fork();
  if (child != 0) return child_succeeds(child);
  (void)::clearenv();
  (void)::setenv("PATH", "/usr/sbin:/usr/bin:/sbin:/bin", 1);
  // Standard output would only say that a temporary file is valid.
  const Descriptor nowhere(::open("/dev/null", O_WRONLY | O_CLOEXEC));
  if (nowhere) (void)::dup2(nowhere.get(), STDOUT_FILENO);
  CommonOptions options;
  options.config = file;
  ::_exit(check(options));
}

bool enable_and_start(std::string unit) {
  std::string program = "systemctl", verb = "enable", now = "--now";
  const std::array<char*, 5> words{program.data(), verb.data(), now.data(), unit.data(), nullptr};
  pid_t child = 0;
  return ::posix_spawnp(&child, program.c_str(), nullptr, nullptr, words.data(), environ) == 0 && child_succeeds(child);
}

int run_install(const InstallArguments& arguments) {
  if (!guard_secrets()) return kExitTemporary;
  const auto service = install_service(arguments.trial, passes_service_check);
  if (!service) {
    const Error& error = service.error();
    return fail(error, error.kind == ErrorKind::io ? kExitFailed : exit_code(error));
  }
  put(service->report);
  if (const LoadedConfig loaded = ConfigFile(service->config_file).load_with_spool(); loaded.ok()) {
    if (const auto note = mount_note(loaded.config)) put(fmt::format("Note: {}.\n", *note));
  }
  if (arguments.no_start) {
    put(fmt::format("\nStart the service:\n    sudo systemctl enable --now {}\n", service->unit));
    return kExitGood;
  }
  if (!enable_and_start(service->unit))
    return fail({ErrorKind::io, fmt::format("the service is installed, but `systemctl enable --now {0}` failed; see "
                                            "`journalctl -u {0}`, correct {1}, and repeat that command",
                                            service->unit, service->config_file)},
                kExitFailed);
  put(fmt::format("\n{} is running, and starts at boot. See its status with:\n    sudo holdfast status -c {}\n",
                  service->unit, service->config_file));
  return kExitGood;
}

}  // namespace

void add_install_command(CommandTree& tree) {
  const auto arguments = std::make_shared<InstallArguments>();
  CLI::App* command = tree.add(tree.root(), "install", "Turn a directory from `init` into the system service",
                               "  sudo holdfast install box\n"
                               "  sudo holdfast install hub --no-start\n\n"
                               "Stop the trial first. Its keys and pending records go to the service.\n"
                               "Nothing is changed if the service could not use the configuration.");
  command->add_option("directory", arguments->trial, "A device's or a gateway's directory, or its configuration")
      ->required();
  command->add_flag("--no-start", arguments->no_start, "Neither enable nor start the unit");
  tree.on_run(command, [arguments] { return run_install(*arguments); });
}

}  // namespace holdfast
