// What the program says on old kernels and in old containers.
#include <gtest/gtest.h>

#include "spool/fs/syncfs_support.h"
#include "tests/integration/scene.h"

namespace holdfast {
namespace {

class OldHost : public testing::Test {
 protected:
  const TemporaryDirectory out_;
  Appliance box_{holdfast_binary(),
                 {"[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:" + std::to_string(free_port()) + "'\n" +
                  file_target("out", out_.path())}};
};

TEST_F(OldHost, KernelBefore517_DrawsANoteFromCheck) {
  if (run_program({"setarch", "--uname-2.6", "true"}).code != 0) GTEST_SKIP() << "setarch cannot fake the release";
  const ProgramAnswer old =
      run_program({"setarch", "--uname-2.6", holdfast_binary(), "check", "-c", box_.config_file()});
  EXPECT_EQ(old.code, 0) << old.err;
  EXPECT_NE(old.out.find("Linux 5.17"), std::string::npos) << old.out;
  EXPECT_EQ(box_.command({"check"}).out.find("Linux 5.17") == std::string::npos, kernel_syncs_whole());
}

}  // namespace
}  // namespace holdfast
