// What only the real file system can show: symlinks on the way, pipes, full and read-only disks, mounts, limits, other
// processes, old kernels. The rest of the contract is in file_system_test.cc.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <vector>

#include "spool/fs/posix_file.h"
#include "tests/support/loop_disk.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

std::unique_ptr<FileSystem> opened(const std::string& root) {
  auto fs = open_posix_file_system(root);
  CHECK(fs.ok());
  return *std::move(fs);
}

// Runs `story` in a process of its own; what it returned.
template <typename Story>
int exit_code_of(Story story) {
  const pid_t child = ::fork();
  CHECK(child >= 0);
  if (child == 0) ::_exit(story());
  int status = 0;
  CHECK(::waitpid(child, &status, 0) == child);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

constexpr int kGood = 0;
constexpr int kCannotMount = 77;

// In a child: a small tmpfs on `path`, seen by this process alone and gone with it.
bool mount_small_disk(const std::string& path) {
  const bool apart = ::unshare(CLONE_NEWNS) == 0 || ::unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0;
  return apart && ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
         ::mount("tmpfs", path.c_str(), "tmpfs", 0, "size=64k,nr_inodes=8") == 0;
}

// In this process and all that it becomes, the kernel answers these calls with an error.
struct Refusal {
  std::uint32_t call;
  std::uint32_t error;
};
bool refuse_calls(std::initializer_list<Refusal> refusals) {
  std::vector<sock_filter> program = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
  for (const Refusal& refusal : refusals) {
    program.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, refusal.call, 0, 1));
    program.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | refusal.error));
  }
  program.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  const sock_fprog filter = {static_cast<unsigned short>(program.size()), program.data()};
  return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

// renameat2 knows no flags, and there is no openat2.
bool pretend_old_kernel() {
  return refuse_calls({{SYS_openat2, ENOSYS}, {SYS_renameat2, EINVAL}});
}

bool kernel_reports_mount_ids() {
  struct statx about {};
  return ::statx(AT_FDCWD, "/", 0, STATX_MNT_ID, &about) == 0 && (about.stx_mask & STATX_MNT_ID) != 0;
}

// Ends a story as failed.
#define STORY_EXPECT(condition)                                             \
  do {                                                                      \
    if (!(condition)) {                                                     \
      std::fprintf(stderr, "line %d: expected %s\n", __LINE__, #condition); \
      return 1;                                                             \
    }                                                                       \
  } while (false)

TEST(PosixFileSystem, ASymlinkOnTheWay_IsNotFollowed) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  ASSERT_TRUE(fs->make_directory("real").ok());
  ASSERT_TRUE(fs->open("real/a", OpenMode::create).ok());
  std::filesystem::create_symlink("real", directory / "link");
  for (const OpenMode mode : {OpenMode::read, OpenMode::read_direct, OpenMode::write, OpenMode::create}) {
    EXPECT_EQ(fs->open("link/a", mode).error().kind, ErrorKind::invalid);
  }
  EXPECT_EQ(fs->open("link/b", OpenMode::create_new).error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->make_directory("link/d").error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->remove("link/a").error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->rename("link/a", "b", Rename::replace).error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->rename("real/a", "link/b", Rename::no_replace).error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->inspect("link/a").error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->sync_directory("link").error().kind, ErrorKind::invalid);
  EXPECT_EQ(fs->list("link", [](std::string_view, NameType) { return true; }).error().kind, ErrorKind::invalid);
  EXPECT_TRUE(fs->inspect("real/a").ok());
}

TEST(PosixFileSystem, ASymlinkAsRoot_IsRefused) {
  const TemporaryDirectory directory;
  std::filesystem::create_directory(directory / "real");
  std::filesystem::create_symlink("real", directory / "link");
  EXPECT_TRUE(open_posix_file_system(directory / "real").ok());
  EXPECT_TRUE(open_posix_file_system(directory / "real//").ok());
  EXPECT_EQ(open_posix_file_system(directory / "link").error().kind, ErrorKind::invalid);
  EXPECT_EQ(open_posix_file_system(directory / "link/").error().kind, ErrorKind::invalid);
  EXPECT_EQ(open_posix_file_system(directory / "missing").error().kind, ErrorKind::not_found);
}

TEST(PosixFileSystem, APipeInPlaceOfAFile_NeitherHangsNorOpens) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  ASSERT_EQ(::mkfifo((directory / "pipe").c_str(), 0600), 0);
  for (const OpenMode mode : {OpenMode::read, OpenMode::read_direct, OpenMode::write, OpenMode::create}) {
    EXPECT_EQ(fs->open("pipe", mode).error().kind, ErrorKind::invalid);
  }
  EXPECT_EQ(fs->inspect("pipe")->type, NameType::other);
}

TEST(PosixFileSystem, NoDescriptorLeft_IsUnavailable) {
  const TemporaryDirectory directory;
  EXPECT_EQ(exit_code_of([&] {
              const auto fs = opened(directory.path());
              STORY_EXPECT(fs->open("a", OpenMode::create).ok());
              const rlimit none = {3, 3};
              STORY_EXPECT(::setrlimit(RLIMIT_NOFILE, &none) == 0);
              STORY_EXPECT(fs->open("a", OpenMode::read).error().kind == ErrorKind::unavailable);
              STORY_EXPECT(fs->open("b", OpenMode::create_new).error().kind == ErrorKind::unavailable);
              STORY_EXPECT(fs->inspect("d/a").error().kind == ErrorKind::unavailable);
              // A sync that could not be tried has not succeeded.
              STORY_EXPECT(fs->sync_directory("").error().kind == ErrorKind::io);
              return kGood;
            }),
            kGood);
}

TEST(PosixFileSystem, AFullDisk_PausesAndKeepsWhatIsThere) {
  const TemporaryDirectory directory;
  const int code = exit_code_of([&] {
    if (!mount_small_disk(directory.path())) return kCannotMount;
    const auto fs = opened(directory.path());
    STORY_EXPECT(fs->space()->type == "tmpfs" && !fs->space()->safe && !fs->space()->syncs_whole);
    const auto file = *fs->open("a", OpenMode::create_new);
    const Bytes half(32 * 1024, 'a');
    const Bytes more(64 * 1024, 'b');
    STORY_EXPECT(file->write_at(0, half).ok());
    STORY_EXPECT(file->write_at(half.size(), more).error().kind == ErrorKind::full);
    STORY_EXPECT(file->truncate(half.size()).ok());  // it stopped half-way
    STORY_EXPECT(file->write_at(half.size(), half).ok());
    STORY_EXPECT(file->write_at(2 * half.size(), half).error().kind == ErrorKind::full);
    STORY_EXPECT(file->write_at(0, half).ok());
    STORY_EXPECT(*read_file(*fs, "a", 1 << 20) == Bytes(64 * 1024, 'a'));
    // Across the end: one more, and no failure of the medium.
    STORY_EXPECT(file->write_at(60 * 1024, more).error().kind == ErrorKind::full);
    return kGood;
  });
  if (code == kCannotMount) GTEST_SKIP() << "may not mount";
  EXPECT_EQ(code, kGood);
}

TEST(PosixFileSystem, NoInodeLeft_IsFull) {
  const TemporaryDirectory directory;
  const int code = exit_code_of([&] {
    if (!mount_small_disk(directory.path())) return kCannotMount;
    const auto fs = opened(directory.path());
    ErrorKind kind = ErrorKind::exists;
    for (int i = 0; i < 20 && kind == ErrorKind::exists; ++i) {
      const auto made = fs->make_directory(std::to_string(i));
      if (!made.ok()) kind = made.error().kind;
    }
    STORY_EXPECT(kind == ErrorKind::full);
    STORY_EXPECT(fs->space()->free_inodes == 0);
    STORY_EXPECT(fs->open("a", OpenMode::create_new).error().kind == ErrorKind::full);
    return kGood;
  });
  if (code == kCannotMount) GTEST_SKIP() << "may not mount";
  EXPECT_EQ(code, kGood);
}

TEST(PosixFileSystem, AReadOnlyDisk_IsFullForWhatMakes_AndBrokenForWhatRemoves) {
  const TemporaryDirectory directory;
  const int code = exit_code_of([&] {
    if (!mount_small_disk(directory.path())) return kCannotMount;
    const auto fs = opened(directory.path());
    STORY_EXPECT(fs->open("a", OpenMode::create_new).ok());
    STORY_EXPECT(::mount(nullptr, directory.path().c_str(), nullptr, MS_REMOUNT | MS_RDONLY, nullptr) == 0);
    STORY_EXPECT(fs->open("b", OpenMode::create_new).error().kind == ErrorKind::full);
    STORY_EXPECT(fs->make_directory("d").error().kind == ErrorKind::full);
    STORY_EXPECT(fs->rename("a", "b", Rename::replace).error().kind == ErrorKind::full);
    STORY_EXPECT(fs->open("a", OpenMode::write).error().kind == ErrorKind::io);
    STORY_EXPECT(fs->remove("a").error().kind == ErrorKind::io);
    STORY_EXPECT(fs->open("a", OpenMode::read).ok());
    return kGood;
  });
  if (code == kCannotMount) GTEST_SKIP() << "may not mount";
  EXPECT_EQ(code, kGood);
}

// An ext4 that the kernel was told to leave alone (sysrq u) says that all is synced, and has written nothing (R91).
TEST(PosixFileSystem, ASyncOfWhatCanOnlyBeRead_IsNoSuccess) {
  const TemporaryDirectory directory;
  const int code = exit_code_of([&] {
    if (!mount_small_disk(directory.path())) return kCannotMount;
    const auto fs = opened(directory.path());
    STORY_EXPECT(fs->open("a", OpenMode::create_new).ok());
    const auto file = *fs->open("a", OpenMode::read);
    STORY_EXPECT(file->sync().ok() && fs->sync_directory("").ok());
    STORY_EXPECT(::mount(nullptr, directory.path().c_str(), nullptr, MS_REMOUNT | MS_RDONLY, nullptr) == 0);
    for (const auto& synced : {file->sync(), fs->sync_directory(""), fs->sync_all()})
      STORY_EXPECT(!synced.ok() && synced.error().kind == ErrorKind::io);
    return kGood;
  });
  if (code == kCannotMount) GTEST_SKIP() << "may not mount";
  EXPECT_EQ(code, kGood);
}

TEST(PosixFileSystem, AnotherDiskBeneathTheRoot_IsNotEntered) {
  const TemporaryDirectory directory;
  std::filesystem::create_directory(directory / "records");
  const int code = exit_code_of([&] {
    if (!mount_small_disk(directory / "records")) return kCannotMount;
    if (std::getenv("HOLDFAST_TEST_OLD_KERNEL") != nullptr && !kernel_reports_mount_ids()) return kCannotMount;
    const auto fs = opened(directory.path());
    STORY_EXPECT(fs->open("records/a", OpenMode::create_new).error().kind == ErrorKind::invalid);
    STORY_EXPECT(fs->sync_directory("records").error().kind == ErrorKind::invalid);
    STORY_EXPECT(fs->make_directory("records/ab").error().kind == ErrorKind::invalid);
    return kGood;
  });
  if (code == kCannotMount) GTEST_SKIP() << "may not mount, or an old kernel";
  EXPECT_EQ(code, kGood);
}

TEST(PosixFileSystem, WhatWeMayNotTouch_IsInvalid) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  ASSERT_TRUE(fs->make_directory("d").ok());
  std::ofstream(directory / "secret") << "x";
  std::filesystem::permissions(directory / "secret", std::filesystem::perms::none);
  ASSERT_EQ(::chmod(directory.path().c_str(), 0755), 0);
  EXPECT_EQ(exit_code_of([&] {
              constexpr uid_t kNobody = 65534;
              if (::geteuid() == 0) STORY_EXPECT(::setresuid(kNobody, kNobody, kNobody) == 0);
              STORY_EXPECT(fs->open("secret", OpenMode::read).error().kind == ErrorKind::invalid);
              if (::geteuid() != kNobody) return kGood;
              STORY_EXPECT(fs->open("d/a", OpenMode::create_new).error().kind == ErrorKind::invalid);
              STORY_EXPECT(fs->remove("secret").error().kind == ErrorKind::invalid);
              STORY_EXPECT(!fs->inspect("secret")->ours);
              return kGood;
            }),
            kGood);
}

TEST(PosixFileSystem, ALockOfAnotherProcess_IsRespected_AndEndsWithIt) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  const auto try_lock = [&] { return fs->lock("LOCK").ok() ? 1 : 2; };
  {
    const auto lock = fs->lock("LOCK");
    ASSERT_TRUE(lock.ok());
    // A program that is started meanwhile does not inherit it.
    EXPECT_EQ(exit_code_of([&] { return try_lock(); }), 2);
  }
  EXPECT_EQ(exit_code_of([&] { return try_lock(); }), 1);
  EXPECT_TRUE(fs->lock("LOCK").ok());
}

// --- A sync fails once (I4)

int syncs_tried = 0;
int interrupted_sync(int) {
  ++syncs_tried;
  errno = EINTR;
  return -1;
}
int full_sync(int) {
  ++syncs_tried;
  errno = ENOSPC;
  return -1;
}
int good_sync(int) {
  ++syncs_tried;
  return 0;
}

TEST(SyncPoint, ASyncThatFailed_IsNeverTriedAgain_WhateverTheReason) {
  const TemporaryDirectory directory;
  const Descriptor file(::open(directory.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  for (auto* failing : {&interrupted_sync, &full_sync}) {
    SyncPoint point;
    syncs_tried = 0;
    EXPECT_TRUE(point.sync(&good_sync, file.get(), "sync", "a").ok());
    EXPECT_EQ(point.sync(failing, file.get(), "sync", "a").error().kind, ErrorKind::io);
    EXPECT_EQ(point.sync(&good_sync, file.get(), "sync", "a").error().kind, ErrorKind::io);
    EXPECT_EQ(syncs_tried, 2);
  }
}

TEST(PosixFileSystem, ASyncThatTheKernelFails_IsIo_AndStaysSo) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  const auto file = *fs->open("a", OpenMode::create);
  const auto try_syncs = [&](std::uint32_t error) {
    if (!refuse_calls({{SYS_fdatasync, error}, {SYS_fsync, error}, {SYS_syncfs, error}})) return kCannotMount;
    for (int i = 0; i < 2; ++i) {
      STORY_EXPECT(file->sync().error().kind == ErrorKind::io);
      STORY_EXPECT(fs->sync_all().error().kind == ErrorKind::io);
      STORY_EXPECT(fs->sync_directory("").error().kind == ErrorKind::io);
    }
    return kGood;
  };
  for (const std::uint32_t error : {EIO, ENOSPC, EDQUOT, EINTR, EROFS, ENOMEM, EBADF}) {
    const int code = exit_code_of([&] { return try_syncs(error); });
    if (code == kCannotMount) GTEST_SKIP() << "may not filter system calls";
    EXPECT_EQ(code, kGood) << error;
  }
}

// --- A quota is a full disk

TEST(PosixFileSystem, AQuotaThatIsUsedUp_IsFull_WhateverAsksForRoom) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  const auto file = *fs->open("a", OpenMode::create);
  const auto kind_of = [](const auto& result) { return result.ok() ? ErrorKind::exists : result.error().kind; };
  const auto write = [&] {
    if (!refuse_calls({{SYS_pwrite64, EDQUOT}, {SYS_mkdirat, EDQUOT}, {SYS_ftruncate, EDQUOT}})) return kCannotMount;
    STORY_EXPECT(kind_of(file->write_at(0, as_bytes("text"))) == ErrorKind::full);
    STORY_EXPECT(kind_of(file->truncate(10)) == ErrorKind::full);
    STORY_EXPECT(kind_of(fs->make_directory("b")) == ErrorKind::full);
    return kGood;
  };
  const auto create = [&] {
    if (!refuse_calls({{SYS_openat, EDQUOT}, {SYS_openat2, EDQUOT}})) return kCannotMount;
    STORY_EXPECT(kind_of(fs->open("b", OpenMode::create_new)) == ErrorKind::full);
    STORY_EXPECT(kind_of(fs->open("b", OpenMode::create)) == ErrorKind::full);
    return kGood;
  };
  for (const int code : {exit_code_of(write), exit_code_of(create)}) {
    if (code == kCannotMount) GTEST_SKIP() << "may not filter system calls";
    EXPECT_EQ(code, kGood);
  }
}

// A journal is written over and over, and on a btrfs that took a new block for each of its blocks.
TEST(PosixFileSystem, OnAFullDisk_WhatIsThereIsWrittenOver) {
  for (const char* type : {"ext4", "btrfs"}) {
    const LoopDisk disk(128, 0, type);
    if (!disk.mounted()) GTEST_SKIP() << disk.trouble();
    const auto fs = opened(disk.path());
    const auto journal = *fs->open("journal", OpenMode::create);
    ASSERT_TRUE(journal->write_at(0, Bytes(1 << 20)).ok() && journal->sync().ok());
    const auto rest = *fs->open("rest", OpenMode::create_new);
    const Bytes piece(64 << 10, 'x');
    for (std::uint64_t at = 0; rest->write_at(at, piece).ok(); at += piece.size()) {
    }
    for (std::uint64_t at = 0; at < (1 << 20); at += kDirectAlignment) {
      const auto written = journal->write_at(at, ByteView(piece).first(kDirectAlignment));
      ASSERT_TRUE(written.ok()) << type << " " << at << ": " << written.error().text;
      ASSERT_TRUE(journal->sync().ok()) << type << " " << at;
    }
  }
}

// A btrfs has then no room to write over what is there, or to cut a file: it can only remove one.
TEST(PosixFileSystem, WhereAQuotaIsUsedUp_WhatFindsNoRoomIsFull) {
  const LoopDisk disk(128, 0, "btrfs");
  if (!disk.mounted()) GTEST_SKIP() << disk.trouble();
  if (!disk.limit(8)) GTEST_SKIP() << "no quotas of btrfs here";
  const auto fs = opened(disk.path());
  ASSERT_TRUE((*fs->open("reserve", OpenMode::create))->write_at(0, Bytes(1 << 20)).ok());
  ASSERT_TRUE(fs->sync_all().ok());
  const auto rest = *fs->open("rest", OpenMode::create_new);
  for (const std::size_t size : {100'000, 5'000, 100}) {
    Result<void> written;
    while ((written = rest->write_at(*rest->size(), Bytes(size, 'x'))).ok()) {
    }
    EXPECT_EQ(written.error().kind, ErrorKind::full) << written.error().text;
  }
  ASSERT_TRUE(fs->remove("reserve").ok());
  EXPECT_TRUE(rest->write_at(*rest->size(), Bytes(100'000, 'x')).ok());
}

// --- One bad sector, and a device that is gone

// A file that nothing can be read from: the first page of this process.
std::unique_ptr<File> unreadable_file(const std::string& root) {
  return make_posix_file({Descriptor(::open("/proc/self/mem", O_RDONLY)), 0}, "bad", Access::read,
                         std::make_shared<const Descriptor>(::open(root.c_str(), O_RDONLY | O_DIRECTORY)));
}

TEST(PosixFile, WhatTheMediumDoesNotGiveBack_IsCorruptOnlyWhileItAnswersElsewhere) {
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  const auto bad = unreadable_file(directory.path());
  Bytes bytes(100);
  EXPECT_EQ(bad->read_at(0, bytes).error().kind, ErrorKind::io) << "nothing to ask";
  ASSERT_TRUE((*fs->open("other", OpenMode::create))->write_at(0, Bytes(2 * kDirectAlignment)).ok());
  if (!fs->open("other", OpenMode::read_direct).ok()) GTEST_SKIP() << "no direct reads in this file system";
  EXPECT_EQ(bad->read_at(0, bytes).error().kind, ErrorKind::corrupt);
  const auto gone = [&] {
    for (const std::uint32_t error : {EIO, EBADMSG, EUCLEAN}) {
      if (!refuse_calls({{SYS_pread64, error}})) return kCannotMount;
      STORY_EXPECT(bad->read_at(0, bytes).error().kind == ErrorKind::io);
    }
    return kGood;
  };
  const int code = exit_code_of(gone);
  EXPECT_TRUE(code == kGood || code == kCannotMount) << code;
}

TEST(PosixFileSystem, ANameThatTheMediumDoesNotGiveBack_IsOutOfReachOnlyWhileItAnswersElsewhere) {
  if (std::getenv("HOLDFAST_TEST_OLD_KERNEL") != nullptr)
    GTEST_SKIP() << "not applicable: names are found one by one there";
  const TemporaryDirectory directory;
  const auto fs = opened(directory.path());
  ASSERT_TRUE(fs->make_directory("d").ok());
  ASSERT_TRUE((*fs->open("other", OpenMode::create))->write_at(0, Bytes(2 * kDirectAlignment)).ok());
  if (!fs->open("other", OpenMode::read_direct).ok()) GTEST_SKIP() << "no direct reads in this file system";
  const auto story = [&](bool answers, ErrorKind expected) {
    return exit_code_of([&, answers, expected] {
      if (!refuse_calls({{SYS_openat2, EIO}})) return kCannotMount;
      if (!answers && !refuse_calls({{SYS_pread64, EIO}})) return kCannotMount;
      const auto nothing = [](std::string_view, NameType) { return true; };
      STORY_EXPECT(fs->open("d/a", OpenMode::read).error().kind == expected);
      STORY_EXPECT(fs->open("d/a", OpenMode::create_new).error().kind == expected);
      STORY_EXPECT(fs->inspect("d/a").error().kind == expected);
      STORY_EXPECT(fs->list("d", nothing).error().kind == expected);
      STORY_EXPECT(fs->remove("d/a").error().kind == expected);
      STORY_EXPECT(fs->rename("d/a", "d/b", Rename::no_replace).error().kind == expected);
      STORY_EXPECT(fs->sync_directory("d").error().kind == ErrorKind::io);
      return kGood;
    });
  };
  for (const int code : {story(true, ErrorKind::out_of_reach), story(false, ErrorKind::io)})
    EXPECT_TRUE(code == kGood || code == kCannotMount) << code;
}

TEST(PosixFile, AnInterruptedCall_IsMadeAgain) {
  int calls = 0;
  errno = 0;
  EXPECT_EQ(uninterrupted([&] {
              errno = EINTR;
              return ++calls < 3 ? -1 : 7;
            }),
            7);
  EXPECT_EQ(calls, 3);
}

TEST(PosixFileSystem, WithoutRenameFlagsAndHardLinks_RenamesOnlyToAFreeName) {
  for (const std::uint32_t error : {EPERM, EOPNOTSUPP, ENOSYS}) {
    const TemporaryDirectory directory;
    std::ofstream(directory / "new") << "new";
    std::ofstream(directory / "taken") << "old";
    const int code = exit_code_of([&] {
      if (!refuse_calls({{SYS_renameat2, EINVAL}, {SYS_linkat, error}})) return kCannotMount;
      const auto fs = opened(directory.path());
      STORY_EXPECT(fs->rename("new", "taken", Rename::no_replace).error().kind == ErrorKind::exists);
      STORY_EXPECT(fs->rename("new", "free", Rename::no_replace).ok());
      STORY_EXPECT(fs->rename("new", "other", Rename::no_replace).error().kind == ErrorKind::not_found);
      STORY_EXPECT(as_text(*read_file(*fs, "taken", 3)) == "old" && as_text(*read_file(*fs, "free", 3)) == "new");
      return kGood;
    });
    if (code == kCannotMount) GTEST_SKIP() << "may not filter system calls";
    EXPECT_EQ(code, kGood) << error;
  }
}

// --- Old kernels

int run_on_old_kernel(const std::filesystem::path& program) {
  return exit_code_of([&] {
    if (!pretend_old_kernel()) return kCannotMount;
    ::setenv("HOLDFAST_TEST_OLD_KERNEL", "1", 1);
    ::execl(program.c_str(), program.c_str(), "--gtest_filter=*Posix*-*OldKernel*", "--gtest_brief=1", nullptr);
    return 1;
  });
}

TEST(PosixFileSystem, OnAnOldKernel_TheSameContractHolds) {
  const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe");
  const int code = run_on_old_kernel(self);
  if (code == kCannotMount) GTEST_SKIP() << "may not filter system calls";
  EXPECT_EQ(code, kGood);
  const std::filesystem::path contract = self.parent_path() / "spool_file_system_test";
  if (!std::filesystem::exists(contract)) GTEST_SKIP() << "spool_file_system_test is not built";
  EXPECT_EQ(run_on_old_kernel(contract), kGood);
}

TEST(PosixFileSystem, OnAnOldKernel_OneSyncForAllIsNotBelieved) {
  const TemporaryDirectory directory;
  EXPECT_EQ(exit_code_of([&] {
              if (!pretend_old_kernel() || !refuse_calls({{SYS_statx, ENOSYS}})) return kGood;
              STORY_EXPECT(!opened(directory.path())->space()->syncs_whole);
              return kGood;
            }),
            kGood);
}

// A bind mount has the root's device number, so only its mount id gives it away.
TEST(PosixFileSystem, WithoutOpenat2_BindMountsAreNotEntered) {
  if (!kernel_reports_mount_ids()) GTEST_SKIP() << "the kernel reports no mount ids";
  const TemporaryDirectory directory;
  for (const char* name : {"other", "d/bound", "small"}) std::filesystem::create_directories(directory / name);
  for (const char* name : {"other/a", "d/file", "d/plain"}) std::ofstream(directory / name) << "x";
  const auto bind = [&](const char* from, const char* to) {
    return ::mount((directory / from).c_str(), (directory / to).c_str(), nullptr, MS_BIND, nullptr) == 0;
  };
  const int code = exit_code_of([&] {
    if (!mount_small_disk(directory / "small") || !refuse_calls({{SYS_openat2, ENOSYS}})) return kCannotMount;
    STORY_EXPECT(bind("other", "d/bound") && bind("other/a", "d/file"));
    const auto fs = opened(directory.path());
    for (const char* name : {"d/bound/a", "d/file", "small/a"})
      STORY_EXPECT(fs->open(name, OpenMode::create).error().kind == ErrorKind::invalid);
    STORY_EXPECT(fs->open_directory("d/bound").error().kind == ErrorKind::invalid);
    STORY_EXPECT(fs->open("d/plain", OpenMode::write).ok());
    return kGood;
  });
  if (code == kCannotMount) GTEST_SKIP() << "may not mount";
  EXPECT_EQ(code, kGood);
}

}  // namespace
}  // namespace holdfast
