#include "appliance/cli/demo/child_process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string_view>

namespace holdfast {
namespace {

constexpr int kNotStarted = 127;  // as the shell has it

int exit_code(int status) {
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

// The launcher of the portable build (packaging/portable/launcher.c) puts settings for the bundled libraries in front
// of the environment. The last of them holds the launcher's path.
constexpr std::string_view kLauncherSetting = "HOLDFAST_LAUNCHER=";

// Null unless the launcher started this process.
char** launcher_setting() {
  for (char** entry = environ; *entry != nullptr; ++entry)
    if (std::string_view(*entry).starts_with(kLauncherSetting)) return entry;
  return nullptr;
}

}  // namespace

std::string own_program() {
  char** const setting = launcher_setting();
  // In the portable build, /proc/self/exe is the dynamic loader.
  return setting == nullptr ? "/proc/self/exe" : *setting + kLauncherSetting.size();
}

Result<void> ChildProcess::start(const std::vector<std::string>& argv, const std::string& output_file) {
  CHECK(pid_ < 0 && !argv.empty());
  std::vector<char*> raw;
  for (const auto& word : argv) raw.push_back(const_cast<char*>(word.c_str()));
  raw.push_back(nullptr);
  char** const setting = launcher_setting();
  char** const environment = setting == nullptr ? environ : setting + 1;
  const int out = ::open(output_file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (out < 0) return Error{ErrorKind::unavailable, "cannot write " + output_file + ": " + std::strerror(errno)};
  const pid_t parent = ::getpid();
  pid_ = ::fork();
  if (pid_ == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::getppid() != parent) ::_exit(kNotStarted);
    const int in = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (in < 0 || ::dup2(in, 0) < 0 || ::dup2(out, 1) < 0 || ::dup2(out, 2) < 0) ::_exit(kNotStarted);
    ::execvpe(raw[0], raw.data(), environment);
    ::_exit(kNotStarted);
  }
  ::close(out);
  if (pid_ < 0) return Error{ErrorKind::unavailable, "cannot start " + argv[0] + ": " + std::strerror(errno)};
  return {};
}

bool ChildProcess::running() {
  if (pid_ < 0) return false;
  if (::waitpid(pid_, nullptr, WNOHANG) == 0) return true;
  pid_ = -1;
  return false;
}

int ChildProcess::end(int signal) {
  if (pid_ < 0) return 0;
  ::kill(pid_, signal);
  int status = 0;
  while (::waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  pid_ = -1;
  return exit_code(status);
}

int ChildProcess::stop() {
  return end(SIGTERM);
}

void ChildProcess::kill() {
  end(SIGKILL);
}

std::string find_program(const std::string& name) {
  const char* path = std::getenv("PATH");
  const std::string places = std::string(path == nullptr ? "" : path) + ":/usr/sbin:/usr/local/sbin";
  for (std::size_t at = 0; at <= places.size();) {
    const std::size_t end = std::min(places.find(':', at), places.size());
    const std::string program = places.substr(at, end - at) + '/' + name;
    if (end > at && ::access(program.c_str(), X_OK) == 0) return program;
    at = end + 1;
  }
  return {};
}

int free_loopback_port() {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  const bool bound = fd >= 0 && ::bind(fd, reinterpret_cast<const sockaddr*>(&address), size) == 0 &&
                     ::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0;
  if (fd >= 0) ::close(fd);
  return bound ? ntohs(address.sin_port) : 0;
}

}  // namespace holdfast
