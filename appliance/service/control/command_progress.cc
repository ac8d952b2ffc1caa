#include "appliance/service/control/command_progress.h"

#include <mutex>
#include <set>

namespace holdfast {
namespace {

struct RunningCommands {
  std::mutex mutex;
  std::set<const CommandProgress*> all;
};

RunningCommands& running_commands() {
  static RunningCommands commands;
  return commands;
}

}  // namespace

CommandProgress::CommandProgress(const Json& arguments) : token_(arguments["progress"].count()) {
  const std::lock_guard lock(running_commands().mutex);
  if (token_ != 0) running_commands().all.insert(this);
}

CommandProgress::~CommandProgress() {
  const std::lock_guard lock(running_commands().mutex);
  running_commands().all.erase(this);
}

std::uint64_t CommandProgress::examined(std::uint64_t token) {
  const std::lock_guard lock(running_commands().mutex);
  for (const CommandProgress* command : running_commands().all) {
    if (command->token_ == token) return command->examined_;
  }
  return 0;
}

}  // namespace holdfast
