// A device that restarts without an environment variable that its configuration names.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "appliance/base/json.h"
#include "tests/integration/shell.h"

namespace holdfast {
namespace {

class MissingVariable : public testing::Test {
 protected:
  // The first run creates the spool.
  void restart_without_it() {
    start_with_it();
    shell_.stop();
    shell_.start();
  }
  void start_with_it() { shell_.start("env HOLDFAST_TEST_PLACE=north holdfast run -c box"); }
  bool status_names_it() const {
    return eventually([&] {
      const ProgramAnswer status = shell_.run("holdfast status --json -c box");
      return status.code == 1 && status.out.find("HOLDFAST_TEST_PLACE is not set") != std::string::npos;
    });
  }
  bool has_arrived(const std::string& files) const {
    return eventually([&] { return shell_.run("cat " + files).out == "21.5"; });
  }

  Shell shell_;
};

TEST_F(MissingVariable, OfATarget_KeepsItsRecordsUntilItIsSet) {
  shell_.init("box --to ./out");
  shell_.ok("sed -i 's,/out\"$,/out/${HOLDFAST_TEST_PLACE}\",' box/holdfast.toml");
  shell_.ok("mkdir -p out/north 'out/${HOLDFAST_TEST_PLACE}'");
  restart_without_it();
  shell_.ok("printf 21.5 | holdfast send -c box pump.7");
  EXPECT_TRUE(status_names_it());
  EXPECT_EQ(shell_.ok("find out -path '*pump*' -type f"), "");
  shell_.stop();
  start_with_it();
  EXPECT_TRUE(has_arrived("out/north/pump/7/*"));
}

TEST_F(MissingVariable, OfASourceOrARoute_LeavesTheFilesUntilItIsSet) {
  for (const char* edit : {R"(sed -i '/^type = "directory"/a exclude = ["${HOLDFAST_TEST_PLACE}*"]' box/holdfast.toml)",
                           R"(printf '[[route]]\nsubjects = ["${HOLDFAST_TEST_PLACE}.>"]\nignore = true\n)"
                           R"([[route]]\nsubjects = [">"]\ntargets = ["out"]\n' >>box/holdfast.toml)"}) {
    shell_.ok("rm -rf box in out && mkdir in");
    shell_.init("box --from ./in --to ./out");
    shell_.ok(edit);
    restart_without_it();
    shell_.ok("printf 21.5 >level.txt && mv level.txt in");
    EXPECT_TRUE(status_names_it()) << edit;
    EXPECT_EQ(shell_.ok("cat in/level.txt"), "21.5");
    shell_.stop();
    start_with_it();
    EXPECT_TRUE(has_arrived("$(find out -name level.txt)")) << edit;
    shell_.stop();
  }
}

TEST_F(MissingVariable, ThatLeavesAKeyInvalid_StopsTheStartAndLeavesTheFiles) {
  shell_.ok("mkdir in");
  shell_.init("box --from ./in --to ./out");
  shell_.ok(R"(sed -i '/^type = "directory"/a subject = "${HOLDFAST_TEST_PLACE}"' box/holdfast.toml)");
  start_with_it();
  shell_.stop();
  shell_.ok("printf 21.5 >level.txt && mv level.txt in");
  const ProgramAnswer run = shell_.run("holdfast run -c box 2>&1");
  EXPECT_NE(run.code, 0);
  EXPECT_NE(run.out.find("HOLDFAST_TEST_PLACE is not set"), std::string::npos) << run.out;
  start_with_it();
  EXPECT_TRUE(has_arrived("$(find out -name level.txt)"));
}

constexpr const char* kRoutes = R"(printf '[[route]]\n%s\nsubjects = ["${HOLDFAST_TEST_PLACE}.>"]\ntargets = ["out"]\n)"
                                R"([[route]]\nsubjects = [">"]\ntargets = ["out"]\n' )";

TEST_F(MissingVariable, InTheRouteOfAnotherSource_StopsOnlyThatOne) {
  shell_.init("box --to ./out");
  shell_.ok("mkdir in && holdfast add -c box --name lab --from ./in");
  shell_.ok(std::string(kRoutes) + R"('sources = ["lab"]' >>box/holdfast.toml)");
  restart_without_it();
  EXPECT_TRUE(status_names_it());
  shell_.ok("printf 21.5 | holdfast send -c box --source devices pump.7");
  EXPECT_TRUE(has_arrived("out/pump/7/*"));
}

TEST_F(MissingVariable, ThatAReloadBrings_IsRefused) {
  shell_.init("box --to ./out");
  shell_.start();
  shell_.ok(std::string(kRoutes) + "'' >>box/holdfast.toml");
  const ProgramAnswer reload = shell_.run("HOLDFAST_TEST_PLACE=north holdfast reload -c box");
  EXPECT_NE(reload.code, 0);
  EXPECT_NE((reload.out + reload.err).find("the running service lacks"), std::string::npos) << reload.err;
  shell_.ok("printf 21.5 | holdfast send -c box pump.7");
  EXPECT_TRUE(has_arrived("out/pump/7/*"));
}

TEST_F(MissingVariable, InAGatewaysRoute_PreventsItsStart) {
  shell_.ok(
      fmt::format("holdfast gateway init hub --spool --to ./out --listen {} --web {}", free_address(), free_address()));
  shell_.ok(std::string(kRoutes) + "'' >>hub/gateway.toml");
  shell_.start("env HOLDFAST_TEST_PLACE=north holdfast gateway -c hub/gateway.toml");
  ASSERT_TRUE(eventually([&] { return shell_.run("ls hub/state/*/spool/manifest.0").code == 0; }));
  shell_.stop();
  const ProgramAnswer start = shell_.run("timeout 20 holdfast gateway -c hub/gateway.toml");
  EXPECT_EQ(start.code, 2);
  EXPECT_NE(start.err.find("route.subjects: has an environment variable"), std::string::npos) << start.err;
}

}  // namespace
}  // namespace holdfast
