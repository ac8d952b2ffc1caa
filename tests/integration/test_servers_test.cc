// Tests start servers from several threads at once. A forked child inherits the locks that other threads hold.
#include <gtest/gtest.h>
#include <pwd.h>
#include <unistd.h>

#include <cstdlib>
#include <thread>

#include "tests/support/program.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

TEST(TestServers, Database_StartsWhileAnotherThreadLooksUpUsers) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  const std::jthread lookups([](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      ::getpwnam("nobody");
      ::getpwuid(::geteuid());
    }
  });
  const DatabaseServer server({.dialect = DatabaseKind::postgres});
  EXPECT_EQ(server.query("SELECT 1"), "1\n");
}

TEST(TestServers, Program_GetsItsEnvironmentWhileAnotherThreadHoldsTheEnvironmentLock) {
  const TemporaryDirectory directory;
  // Removing a variable that is not set takes the lock and changes nothing.
  const std::jthread removals([](const std::stop_token& stop) {
    while (!stop.stop_requested()) ::unsetenv("HOLDFAST_TEST_UNSET");
  });
  std::string expected;
  for (int start = 0; start < 20; ++start) {
    Program program;
    program.start({"printenv", "HOME"}, {directory / "out", directory / "err"}, {"HOME=/else where"});
    ASSERT_EQ(program.wait(kPatience), 0);
    expected += "/else where\n";
  }
  EXPECT_EQ(file_text(directory / "out"), expected);
}

}  // namespace
}  // namespace holdfast
