#include "tests/support/program.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>

#include "spool/base/check.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

constexpr int kNotStarted = 127;                       // as the shell has it
constexpr auto kPause = std::chrono::milliseconds(2);  // between two looks at a condition

int exit_code(int status) {
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

int open_for_appending(const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  CHECK(fd >= 0);
  return fd;
}

// For a process that this one cannot wait for.
bool has_running_thread(pid_t process) {
  std::error_code gone;
  for (std::filesystem::directory_iterator task("/proc/" + std::to_string(process) + "/task", gone), end;
       !gone && task != end; task.increment(gone)) {
    std::string line;
    std::getline(std::ifstream(task->path() / "stat"), line);
    const std::size_t name_end = line.rfind(") ");
    if (name_end != std::string::npos && std::strchr("TtZX", line[name_end + 2]) == nullptr) return true;
  }
  return false;
}

}  // namespace

void Program::start(const std::vector<std::string>& argv, const Files& files,
                    const std::vector<std::string>& environment) {
  CHECK(pid_ < 0 && !argv.empty());
  // The child must not take a lock before exec, because another thread may have held it during fork. That rules out
  // putenv, getpwnam and, under a sanitizer, malloc.
  std::vector<std::string> command = environment;
  if (!command.empty()) {
    CHECK(argv[0].find('=') == std::string::npos);  // env would take it for a variable
    command.insert(command.begin(), "/usr/bin/env");
  }
  command.insert(command.end(), argv.begin(), argv.end());
  std::vector<char*> words;
  for (std::string& word : command) words.push_back(word.data());
  words.push_back(nullptr);
  const int out = open_for_appending(files.out);
  const int err = open_for_appending(files.err);
  const pid_t parent = ::getpid();
  code_.reset();
  pid_ = ::fork();
  CHECK(pid_ >= 0);
  if (pid_ == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::getppid() != parent) ::_exit(kNotStarted);
    const int in = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    // Sockets of the test's own client library are not closed by exec, and the program would keep them open.
    ::close_range(3, ~0u, CLOSE_RANGE_CLOEXEC);
    if (in < 0 || ::dup2(in, 0) < 0 || ::dup2(out, 1) < 0 || ::dup2(err, 2) < 0) ::_exit(kNotStarted);
    ::execvp(words[0], words.data());
    ::_exit(kNotStarted);
  }
  ::close(out);
  ::close(err);
}

bool Program::running() {
  if (pid_ < 0) return false;
  int status = 0;
  if (::waitpid(pid_, &status, WNOHANG) == 0) return true;
  code_ = exit_code(status);
  pid_ = -1;
  return false;
}

void Program::signal(int number) {
  if (running()) ::kill(pid_, number);
}

std::vector<pid_t> Program::children() const {
  const std::string id = std::to_string(pid_);
  std::ifstream list("/proc/" + id + "/task/" + id + "/children");
  return {std::istream_iterator<pid_t>(list), std::istream_iterator<pid_t>()};
}

void Program::freeze() {
  if (!running()) return;
  ::kill(pid_, SIGSTOP);
  const auto has_stopped = [&] {
    siginfo_t info{};
    CHECK(::waitid(P_PID, static_cast<id_t>(pid_), &info, WSTOPPED | WEXITED | WNOWAIT | WNOHANG) == 0);
    return info.si_pid != 0;
  };
  CHECK(eventually(has_stopped, kPatience, kPause));
}

void Program::freeze_with_children() {
  freeze();  // first, so that it starts no more children
  const std::vector<pid_t> all = children();
  for (const pid_t child : all) ::kill(child, SIGSTOP);
  for (const pid_t child : all) CHECK(eventually([&] { return !has_running_thread(child); }));
}

void Program::thaw() {
  for (const pid_t child : children()) ::kill(child, SIGCONT);
  signal(SIGCONT);
}

std::optional<int> Program::wait(Nanoseconds limit) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  while (running()) {
    if (std::chrono::steady_clock::now() > deadline) return std::nullopt;
    std::this_thread::sleep_for(kPause);
  }
  return code_;
}

void Program::kill() {
  if (pid_ < 0) return;
  ::kill(pid_, SIGKILL);
  int status = 0;
  while (::waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  code_ = exit_code(status);
  pid_ = -1;
}

ProgramAnswer run_program(const std::vector<std::string>& argv, Nanoseconds limit) {
  const TemporaryDirectory directory;
  const Program::Files files{directory / "out", directory / "err"};
  Program program;
  program.start(argv, files);
  const auto code = program.wait(limit);
  if (!code) {
    std::fprintf(stderr, "%s does not end; so far it said: %s\n", argv[0].c_str(), file_text(files.err).c_str());
    std::abort();
  }
  return {*code, file_text(files.out), file_text(files.err)};
}

std::string file_text(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace holdfast
