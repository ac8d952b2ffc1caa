// A FAT32 or exFAT image with 2 MiB of space, mounted through FUSE in a mount namespace of this thread.
#pragma once

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

class FatStick {
 public:
  explicit FatStick(bool exfat) : exfat_(exfat) {
    std::filesystem::create_directory(path());
    std::ofstream(image_).close();
    std::filesystem::resize_file(image_, std::uint64_t{exfat ? 4U : 40U} << 20);
    // FAT32 needs 33 MiB, so most of its blocks are marked as bad. fsck corrects the count of free ones.
    const char* format =
        exfat ? R"(mkfs.exfat "$1")"
              : R"(seq 2700 40959 >"$1.bad" && mkfs.vfat -F 32 -l "$1.bad" "$1"; fsck.vfat -a "$1"; [ $? -le 1 ])";
    if (::geteuid() != 0 || ::access("/dev/fuse", R_OK | W_OK) != 0) {
      trouble = "mounting an image needs root and /dev/fuse";
    } else if (::unshare(CLONE_NEWNS) != 0 || ::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
      trouble = "cannot create a mount namespace";
    } else if (shell(format).code != 0 || !plug_in()) {
      trouble = "cannot mount an image (packages dosfstools, fusefat, exfatprogs, exfat-fuse; a loop device)";
    }
  }
  ~FatStick() { unplug(); }

  std::string path() const { return directory_ / "stick"; }
  // Checks the file system on the way.
  bool travel() {
    unplug();
    const ProgramAnswer checked = shell(exfat_ ? "fsck.exfat -n \"$1\"" : "fsck.vfat -n \"$1\"");
    EXPECT_EQ(checked.code, 0) << checked.out;
    return plug_in();
  }

  std::string trouble;

 private:
  std::vector<std::string> shell_words(const std::string& script) const {
    return {"sh", "-c", "PATH=$PATH:/usr/sbin:/sbin; " + script, "sh", image_, path(), loop_};
  }
  ProgramAnswer shell(const std::string& script) const { return run_program(shell_words(script)); }
  bool is_mounted() const { return shell("mountpoint -q \"$2\"").code == 0; }
  bool plug_in() {
    if (exfat_) loop_ = shell("losetup -f --show \"$1\" | tr -d '\\n'").out;
    const char* script = exfat_ ? R"(exec mount.exfat-fuse -d "$3" "$2")" : R"(exec fusefat -f -s -o rw+ "$1" "$2")";
    driver_.start(shell_words(script), {"/dev/null", "/dev/null"});
    return eventually([&] { return !driver_.running() || is_mounted(); }) && driver_.running();
  }
  void unplug() {
    if (::umount2(path().c_str(), MNT_DETACH) == 0) (void)driver_.wait(kPatience);
    driver_.kill();
    if (!loop_.empty()) (void)shell("losetup -d \"$3\"");
    loop_.clear();
  }

  const bool exfat_;
  TemporaryDirectory directory_;
  const std::string image_ = directory_ / "image";
  std::string loop_;
  Program driver_;
};

}  // namespace holdfast
