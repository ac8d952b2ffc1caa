#include "tests/support/memory_limit.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "spool/base/check.h"

namespace holdfast {
namespace {

// The two kinds that Linux has, by the files that they speak through.
struct Kind {
  const char* root;
  const char* limit;
  const char* events;  // has a line "oom_kill N"
};
constexpr Kind kKinds[] = {{"/sys/fs/cgroup", "memory.max", "memory.events"},
                           {"/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.oom_control"}};

bool write_to(const std::string& file, std::uint64_t number) {
  std::ofstream out(file);
  return static_cast<bool>(out << number << std::flush);
}

}  // namespace

MemoryLimit::MemoryLimit(std::uint64_t bytes) {
  for (const Kind& kind : kKinds) {
    directory_ = std::string(kind.root) + "/holdfast-test-" + std::to_string(::getpid());
    if (::mkdir(directory_.c_str(), 0755) != 0) continue;
    if (std::filesystem::exists(directory_ + "/" + kind.limit) && write_to(directory_ + "/" + kind.limit, bytes))
      return;
    ::rmdir(directory_.c_str());
  }
  directory_.clear();
  trouble_ = "no cgroup can be made here that limits memory";
}

MemoryLimit::~MemoryLimit() {
  if (!directory_.empty()) ::rmdir(directory_.c_str());
}

void MemoryLimit::hold(pid_t pid) const {
  if (!directory_.empty()) CHECK(write_to(directory_ + "/cgroup.procs", static_cast<std::uint64_t>(pid)));
}

std::uint64_t MemoryLimit::kills() const {
  for (const Kind& kind : kKinds) {
    std::ifstream in(directory_ + "/" + kind.events);
    std::string name;
    for (std::uint64_t count = 0; in >> name >> count;) {
      if (name == "oom_kill") return count;
    }
  }
  return 0;
}

}  // namespace holdfast
