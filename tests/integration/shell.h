// A user's shell, for tests that run the commands of a page, or those that holdfast prints.
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <list>
#include <set>
#include <sstream>

#include "appliance/base/quoting.h"
#include "spool/fs/posix_file.h"
#include "tests/support/net/free_port.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

namespace fs = std::filesystem;
using Lines = std::vector<std::string>;
using Texts = std::multiset<std::string>;
using Replacements = std::vector<std::pair<std::string, std::string>>;

inline constexpr Nanoseconds kLimit = kPatience;
inline constexpr Nanoseconds kPause = std::chrono::milliseconds(50);

#define EXPECT_CONTAINS(text, part) EXPECT_NE((text).find(part), std::string::npos) << (text)

inline std::string free_address() {
  return fmt::format("127.0.0.1:{}", free_port());
}

inline std::string replaced(std::string text, const Replacements& replacements) {
  for (const auto& [from, to] : replacements) {
    for (std::size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size())
      text.replace(at, from.size(), to);
  }
  return text;
}

// The lines of all ```sh blocks of a page.
inline Lines page_commands(const std::string& page) {
  std::ifstream file(source_dir() + '/' + page);
  Lines commands;
  bool inside = false;
  for (std::string line; std::getline(file, line);) {
    if (const std::size_t start = line.find_first_not_of(' '); start == 3) line.erase(0, start);  // in a list
    if (line.starts_with("```")) {
      inside = line == "```sh";
    } else if (inside) {
      commands.push_back(line);
    }
  }
  return commands;
}

// The commands that `init` prints, except those for the separate NATS client.
inline Lines printed_commands(const std::string& output) {
  std::istringstream text(output);
  Lines commands;
  for (std::string line; std::getline(text, line);) {
    if (line.starts_with("    ") && !line.starts_with("    nats ")) commands.push_back(line.substr(4));
  }
  return commands;
}

inline Texts files_below(const fs::path& directory) {
  Texts contents;
  for (const auto& entry : fs::recursive_directory_iterator(directory)) {
    if (entry.is_regular_file() && !entry.path().filename().string().starts_with('.'))
      contents.insert(file_text(entry.path()));
  }
  return contents;
}

// A user's shell, in an empty directory and with holdfast on the PATH.
class Shell {
 public:
  Shell() {
    fs::create_directory(home());
    fs::create_directory(root_ / "bin");
    fs::create_symlink(holdfast_binary(), root_ / "bin/holdfast");
  }

  void drop_root() {
    if (::geteuid() != 0) return;
    constexpr uid_t kNobody = 65534;
    // That user may not be able to enter the build directory.
    fs::remove(root_ / "bin/holdfast");
    std::error_code other_disk;
    fs::create_hard_link(holdfast_binary(), root_ / "bin/holdfast", other_disk);
    if (other_disk) fs::copy_file(holdfast_binary(), root_ / "bin/holdfast");
    fs::permissions(root_.path(), fs::perms::others_read | fs::perms::others_exec, fs::perm_options::add);
    ASSERT_EQ(::chown(home().c_str(), kNobody, kNobody), 0);
    launcher_ = {"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=keep"};
  }

  std::string home() const { return root_ / "user"; }
  std::string operator/(const std::string& name) const { return home() + '/' + name; }

  ProgramAnswer run(const std::string& command) const { return run_program(arguments(command), kLimit); }

  std::string ok(const std::string& command) const {
    const ProgramAnswer answer = run(command);
    EXPECT_EQ(answer.code, 0) << command << '\n' << answer.out << answer.err;
    return answer.out;
  }

  // Adds addresses that no other test uses, unless `options` has its own.
  std::string init(const std::string& options) const {
    const bool needs_listen =
        options.find("--from") == std::string::npos && options.find("--listen") == std::string::npos;
    return ok(fmt::format("holdfast init --web {} {} {}", free_address(),
                          needs_listen ? "--listen " + free_address() : "", options));
  }

  // `holdfast run ...` or `holdfast gateway ...`, until it is ready. Polling with `status` would compete with it for
  // the spool's lock.
  void start(const std::string& command = "holdfast run -c box/holdfast.toml") {
    const std::string log = root_ / fmt::format("service-{}.log", services_.size());
    fs::remove(log);  // that of a stopped service says that it is ready
    Program& service = services_.emplace_back();
    service.start(arguments("exec " + command), {log, log});
    const auto is_up = [&] {
      const std::string text = file_text(log);
      return !service.running() || text.find(" ready site=") != std::string::npos ||
             text.find("gateway starting") != std::string::npos;
    };
    ASSERT_TRUE(eventually(is_up, kLimit, kPause) && service.running()) << file_text(log);
  }

  void stop() { services_.clear(); }

  // Runs commands as a reader would, who waits for a service to start and for a message to arrive. Returns the output
  // of the command that reads the message.
  std::string follow(const Lines& commands) {
    std::string message;
    for (const std::string& command : commands) {
      if (testing::Test::HasFailure()) break;
      if (command.starts_with("holdfast run ") || command.starts_with("holdfast gateway -c ")) {
        start(command);
      } else if (command.starts_with("cat ") || command.starts_with("grep ")) {
        EXPECT_TRUE(eventually([&] { return !run(command).out.empty(); }, kLimit, kPause)) << command;
        message = run(command).out;
      } else if (command.starts_with("holdfast status")) {
        // It exits with 1 until the sources and targets have made their first connections.
        eventually([&] { return run(command).code == 0; }, kLimit, kPause);
        ok(command);
      } else {
        ok(command);
      }
    }
    return message;
  }

  void expect_clean_check(const std::string& directory = "box") const {
    const ProgramAnswer answer = run("holdfast check -c " + shell_word(directory + "/holdfast.toml"));
    EXPECT_EQ(answer.code, 0);
    EXPECT_EQ(answer.err, "");
  }

  void expect_delivered(const Texts& payloads) const {
    eventually([&] { return files_below(*this / "out").size() >= payloads.size(); }, kLimit, kPause);
    EXPECT_EQ(files_below(*this / "out"), payloads);
  }

 private:
  Lines arguments(const std::string& command) const {
    Lines words = launcher_;
    words.insert(words.end(), {"sh", "-c",
                               fmt::format("cd {} && export PATH={}:\"$PATH\" no_proxy='*' && {}", shell_word(home()),
                                           shell_word(root_ / "bin"), command)});
    return words;
  }

  TemporaryDirectory root_;
  Lines launcher_;
  std::list<Program> services_;
};

// Moves the calling thread, and the programs that it starts, to a network with only its own loopback.
inline bool enter_private_network() {
  if (::unshare(CLONE_NEWNET) != 0) return false;
  const Descriptor socket(::socket(AF_INET, SOCK_DGRAM, 0));
  ifreq loopback{};
  std::ranges::copy(std::string_view("lo"), loopback.ifr_name);
  loopback.ifr_flags = IFF_UP;
  EXPECT_EQ(::ioctl(socket.get(), SIOCSIFFLAGS, &loopback), 0);
  return true;
}

}  // namespace holdfast
