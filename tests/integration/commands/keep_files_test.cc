// `keep_files` from `init` and `add` to the destination, and what `image prepare` does with a source's files.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/shell.h"
#include "tests/support/fat_stick.h"

namespace holdfast {
namespace {

constexpr const char* kShortQuiet = R"(sed -i 's/^#ready = .*/quiet = "200ms"/' box/holdfast.toml)";
constexpr const char* kCloneAndSync =
    "holdfast image prepare -c box </dev/null && holdfast image first-boot -c box --user \"$(id -un)\" && "
    "rm -r out/* && holdfast sync -c box";

void init_for_image(const Shell& shell, const std::string& options) {
  shell.init("box --from ./card --to out " + options);
  shell.ok(kShortQuiet);
  shell.ok(R"(sed -i 's/^site = .*/site_file = "site"/' box/holdfast.toml && echo master >box/site)");
}

TEST(KeepFiles, ReadOnlyDirectory_IsSentOnce_AndAgainAfterAChange) {
  Shell shell;
  shell.drop_root();
  shell.ok("mkdir -p card/DCIM && printf one >card/DCIM/1.jpg && chmod -R a-w card");
  const std::string output = shell.init("box --from ./card --keep-files --to out");
  EXPECT_EQ(output.find("delete"), std::string::npos) << output;
  shell.expect_clean_check();
  shell.ok(kShortQuiet);
  EXPECT_CONTAINS(shell.ok("holdfast status -c box 2>&1 || true"), "1 file");
  EXPECT_CONTAINS(shell.ok("holdfast preview files.drop card/DCIM/1.jpg -c box"), "1.jpg");
  shell.ok("holdfast sync -c box");
  EXPECT_EQ(files_below(shell / "out"), Texts{"one"});
  shell.ok("rm -r out/* && touch card/DCIM/1.jpg && holdfast sync -c box");
  EXPECT_EQ(files_below(shell / "out"), Texts{});
  EXPECT_CONTAINS(shell.run("echo 1 | holdfast send files.drop -c box").err, "only reads its directory");

  shell.start();
  shell.ok("holdfast sync -c box && chmod u+w card/DCIM/1.jpg && printf two >card/DCIM/1.jpg");
  shell.expect_delivered({"two"});
  EXPECT_EQ(shell.ok("find card -mindepth 1 && chmod -R u+w card"), "card/DCIM\ncard/DCIM/1.jpg\n");
}

TEST(KeepFiles, Option_IsWrittenByAdd_NamedByInit_AndRefusedWhereItCannotApply) {
  const Shell shell;
  EXPECT_CONTAINS(shell.init("box --from ./drop --to out"), "once it has stored it (--keep-files)");
  EXPECT_EQ(shell.ok("holdfast add -c box --from ./card --keep-files").find("delete"), std::string::npos);
  EXPECT_EQ(shell.ok("grep -c '^keep_files = true' box/holdfast.toml"), "1\n");
  shell.expect_clean_check();
  EXPECT_CONTAINS(shell.run("holdfast init other --to out --keep-files").err, "--keep-files applies to files");
  EXPECT_CONTAINS(shell.run("holdfast init other --to out --from ./a --keep-files --follow").err, "give only one");
}

TEST(KeepFiles, ConfigurationOfInit_PassesCheckWhenTheOwnerAddsFollow) {
  const Shell shell;
  shell.init("box --from ./logs --to out");
  shell.ok(R"(grep -q ^pieces_above box/holdfast.toml &&
              sed -i 's/^#ready = .*/follow = true\nsplit = "lines"/' box/holdfast.toml)");
  shell.expect_clean_check();
}

using KeepFilesOnFat = testing::TestWithParam<bool>;
INSTANTIATE_TEST_SUITE_P(ExFat, KeepFilesOnFat, testing::Bool());

TEST_P(KeepFilesOnFat, Remount_RepeatsNothing) {
  FatStick stick(GetParam());
  if (!stick.trouble.empty()) GTEST_SKIP() << stick.trouble;
  const Shell shell;
  shell.ok(fmt::format("mkdir {0}/DCIM && printf one >{0}/DCIM/1.JPG", stick.path()));
  shell.init("box --keep-files --to out --from " + stick.path());
  shell.ok(kShortQuiet);
  shell.ok("holdfast sync -c box");
  EXPECT_EQ(files_below(shell / "out"), Texts{"one"});
  ASSERT_TRUE(stick.travel());
  shell.ok(fmt::format("rm -r out/* && printf two >{}/DCIM/2.JPG && holdfast sync -c box", stick.path()));
  EXPECT_EQ(files_below(shell / "out"), Texts{"two"});
}

TEST(ImageWithFiles, DeliveredClaims_AreRemoved_AndFilesThatAreNotStoredStay) {
  const Shell shell;
  init_for_image(shell, "");
  shell.ok("mkdir card/day && printf sent >card/day/a && printf grows >card/b && holdfast sync -c box");
  // The kernel's clock for files has ticks, so the write is repeated until its time differs.
  shell.ok(R"(claim=$(find card -name b) && printf ' on' >>"$claim" && printf waits >card/c &&
              until [ "$claim" -nt "${claim%/b}"/*.tmp ]; do touch "$claim"; done)");
  const std::string listed = shell.ok("holdfast image prepare -c box --dry-run");
  EXPECT_CONTAINS(listed, "/day/a");
  EXPECT_EQ(listed.find("/b\n"), std::string::npos) << listed;
  EXPECT_NE(shell.ok("find card -name a"), "");
  shell.ok(kCloneAndSync);
  EXPECT_EQ(files_below(shell / "out"), (Texts{"grows on", "waits"}));
}

TEST(ImageWithFiles, ClaimsStay_IfTheStateDoesNotProveThemStored) {
  const Shell shell;
  init_for_image(shell, "");
  shell.ok("printf sent >card/a && holdfast sync -c box && rm box/state/source-drop.state");
  shell.ok(kCloneAndSync);
  EXPECT_EQ(files_below(shell / "out"), Texts{"sent"});
}

TEST(ImageWithFiles, KeptFiles_StayAndAreNotSentAgain_AlsoAfterARename) {
  const Shell shell;
  init_for_image(shell, "--keep-files");
  shell.ok("printf sent >card/a && holdfast sync -c box");
  shell.ok(R"(sed -i 's/^name = "drop"/name = "camera"/' box/holdfast.toml && holdfast sync -c box)");
  shell.ok("printf waits >card/b");
  shell.ok(kCloneAndSync);
  EXPECT_EQ(files_below(shell / "out"), Texts{"waits"});
  EXPECT_EQ(files_below(shell / "card"), (Texts{"sent", "waits"}));
}

}  // namespace
}  // namespace holdfast
