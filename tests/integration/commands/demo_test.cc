// `holdfast demo`, as somebody sees it who has just built the program, or installed the package.
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>

#include "appliance/cli/demo/child_process.h"
#include "tests/integration/scene.h"
#include "tests/support/paths.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

TEST(Demo, ExitsWithZero) {
  const ProgramAnswer demo = run_program({holdfast_binary(), "demo", "--messages", "2000", "--json"}, kPatience);
  EXPECT_EQ(demo.code, 0) << demo.out << demo.err;
  const auto figures = parse_json(demo.out);
  ASSERT_TRUE(figures.has_value()) << demo.out;
  EXPECT_TRUE((*figures)["ok"].flag());
  EXPECT_EQ((*figures)["missing"].count(), 0u);
  EXPECT_EQ((*figures)["twice"].count(), 0u);
}

TEST(Demo, Gateway_PrintsTheBytesSaved) {
  const ProgramAnswer demo =
      run_program({holdfast_binary(), "demo", "--gateway", "--messages", "2000", "--json"}, kPatience);
  ASSERT_EQ(demo.code, 0) << demo.out << demo.err;
  const auto figures = parse_json(demo.out);
  ASSERT_TRUE(figures.has_value()) << demo.out;
  const std::uint64_t direct = (*figures)["direct_bytes"].count(), bundled = (*figures)["gateway_bytes"].count();
  EXPECT_GT(bundled, 0u);
  EXPECT_LT(bundled, (*figures)["payload_bytes"].count());
  EXPECT_LT(bundled * 10, direct);
  EXPECT_EQ((*figures)["saved_bytes"].count(), direct - bundled);
  const std::uint64_t photo = (*figures)["photo_bytes"].count(), cut_at = (*figures)["photo_cut_at"].count();
  EXPECT_TRUE(cut_at > photo / 10 && cut_at < photo) << cut_at;
  EXPECT_LT((*figures)["photo_uplink_bytes"].count(), photo + cut_at / 2);
  EXPECT_NE(demo.err.find("The gateway saved"), std::string::npos) << demo.err;
}

// The package of holdfast only suggests that of the server.
TEST(Demo, WithoutAServer_SaysAtOnceWhichPackageItTakes) {
  const std::string hide = "mount --bind /dev/null " + find_program("nats-server");
  if (run_program({"unshare", "-m", "sh", "-c", hide}).code != 0) GTEST_SKIP() << "hiding a program takes root";
  const ProgramAnswer demo =
      run_program({"unshare", "-m", "sh", "-c", hide + " && exec " + holdfast_binary() + " demo"});
  EXPECT_EQ(demo.code, 1) << demo.out << demo.err;
  EXPECT_EQ(demo.err, "holdfast demo: nats-server not found; install the nats-server package\n");
  EXPECT_EQ(demo.out, "");
}

TEST(Demo, Interrupted_LeavesNothingBehind) {
  const TemporaryDirectory directory;
  Program demo;
  demo.start({holdfast_binary(), "demo", "--messages", "1000000"}, {directory / "out", directory / "err"});
  const auto said = [&] { return file_text(directory / "err"); };
  ASSERT_TRUE(eventually([&] { return said().find("uplink up: publishing") != std::string::npos; }, kPatience));
  const std::size_t at = said().find("/var/tmp/");
  const std::string place = said().substr(at, said().find('\n', at) - at);
  ASSERT_TRUE(std::filesystem::is_directory(place)) << said();
  demo.signal(SIGINT);
  EXPECT_EQ(demo.wait(kPatience), 1) << said();
  EXPECT_FALSE(std::filesystem::exists(place)) << said();
  EXPECT_EQ(file_text(directory / "out"), "");
}

}  // namespace
}  // namespace holdfast
