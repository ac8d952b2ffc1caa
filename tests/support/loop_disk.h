// A small file system of its own on a loop device, for tests of full disks. It is mounted in a mount namespace of the
// calling thread and the programs that it starts from then on, so that nothing of it is left when the test dies.
//
// Takes root. The thread that makes it is the one that can see it.
#pragma once

#include <string>
#include <vector>

#include "tests/support/temporary_directory.h"

namespace holdfast {

class LoopDisk {
 public:
  // `inodes` 0: as mkfs thinks. `type`: ext4, or btrfs, which takes 109 MiB at least.
  explicit LoopDisk(unsigned mebibytes, unsigned inodes = 0, const std::string& type = "ext4");
  // An ext4 as mkfs.ext4 makes it by default, with blocks reserved for root. The image is a new file at that path, and
  // is removed with the disk.
  LoopDisk(const std::string& image, unsigned mebibytes, unsigned inodes);
  ~LoopDisk();
  LoopDisk(const LoopDisk&) = delete;
  LoopDisk& operator=(const LoopDisk&) = delete;

  bool mounted() const { return trouble_.empty(); }
  const std::string& trouble() const { return trouble_; }  // why it is not there: the reason of a skipped test
  std::string path() const { return directory_ / "disk"; }

  // Of a btrfs: a quota of so much (a limited qgroup), which statfs does not tell of. False where it cannot be set.
  bool limit(unsigned mebibytes) const;

  // From now on nothing can be written any more: the kernel is made to believe that it found the file system damaged
  // (ext4, errors=remount-ro). False where a kernel offers no way to do that.
  bool fail();
  // An ext4: unmounted, checked, mounted again. Nobody may be using it.
  bool mend();

 private:
  void set_up(unsigned mebibytes, unsigned inodes, const std::vector<std::string>& mkfs);
  std::string make(unsigned mebibytes, unsigned inodes, std::vector<std::string> make);
  std::string mount();

  const std::string type_;
  TemporaryDirectory directory_;
  const std::string image_ = directory_ / "image";
  std::string trouble_;
};

}  // namespace holdfast
