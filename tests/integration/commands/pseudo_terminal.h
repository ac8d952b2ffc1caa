// A program on a real pseudo-terminal of 80 by 24 characters. It is killed when its PseudoTerminal is destroyed.
#pragma once

#include <fcntl.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <string>
#include <vector>

#include "spool/base/check.h"
#include "tests/support/patience.h"

namespace holdfast {

class PseudoTerminal {
 public:
  explicit PseudoTerminal(std::vector<std::string> argv)
      : master_(::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC | O_NONBLOCK)) {
    CHECK(master_ >= 0 && ::grantpt(master_) == 0 && ::unlockpt(master_) == 0);
    const winsize size{24, 80, 0, 0};
    CHECK(::ioctl(master_, TIOCSWINSZ, &size) == 0);
    const char* name = ::ptsname(master_);
    CHECK(name != nullptr);
    // Kept open here, so that output is still readable after the program has ended.
    slave_ = ::open(name, O_RDWR | O_NOCTTY | O_CLOEXEC);
    CHECK(slave_ >= 0);
    argv.insert(argv.begin(), {"env", "TERM=xterm"});
    std::vector<char*> words(argv.size() + 1);
    for (std::size_t at = 0; at < argv.size(); ++at) words[at] = argv[at].data();
    pid_ = ::fork();
    CHECK(pid_ >= 0);
    if (pid_ != 0) return;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::setsid();
    ::ioctl(slave_, TIOCSCTTY, 0);
    for (const int descriptor : {0, 1, 2}) ::dup2(slave_, descriptor);
    ::execvp(words[0], words.data());
    ::_exit(127);
  }

  ~PseudoTerminal() {
    if (pid_ > 0 && ::kill(pid_, SIGKILL) == 0) ::waitpid(pid_, nullptr, 0);
    ::close(slave_);
    ::close(master_);
  }
  PseudoTerminal(const PseudoTerminal&) = delete;
  PseudoTerminal& operator=(const PseudoTerminal&) = delete;

  void type(const std::string& keys) const {
    CHECK(::write(master_, keys.data(), keys.size()) == static_cast<ssize_t>(keys.size()));
  }

  // Everything printed so far.
  const std::string& output() {
    std::array<char, 4096> buffer{};
    for (ssize_t got = 0; (got = ::read(master_, buffer.data(), buffer.size())) > 0;)
      output_.append(buffer.data(), static_cast<std::size_t>(got));
    return output_;
  }

  // Waits for `text` to appear after whatever was last waited for.
  bool shows(const std::string& text) {
    if (!eventually([&] { return output().find(text, seen_) != std::string::npos; })) return false;
    seen_ = output_.find(text, seen_) + text.size();
    return true;
  }

  // The exit code; -1 if the program does not end or is ended by a signal.
  int end() {
    int status = 0;
    if (!eventually([&] { return (output(), ::waitpid(pid_, &status, WNOHANG) == pid_); })) return -1;
    pid_ = -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  }

 private:
  const int master_;
  int slave_ = -1;
  pid_t pid_ = -1;
  std::string output_;
  std::size_t seen_ = 0;
};

}  // namespace holdfast
