// The file target in the sandbox of the packaged units: openat2 is refused, and some directories do not outlive a stop.
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <future>

#include "forwarder/targets/file/file_target.h"
#include "spool/fs/transient_path.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/temporary_directory.h"

namespace {

std::atomic<int> syncs_so_far{0};

int counted_sync(long call, int descriptor) {
  ++syncs_so_far;
  return static_cast<int>(::syscall(call, descriptor));
}

}  // namespace

// These replace the C library's functions in this program.
extern "C" int fsync(int descriptor) {
  return counted_sync(SYS_fsync, descriptor);
}
extern "C" int fdatasync(int descriptor) {
  return counted_sync(SYS_fdatasync, descriptor);
}
extern "C" int syncfs(int descriptor) noexcept {
  return counted_sync(SYS_syncfs, descriptor);
}

namespace holdfast {
namespace {

// As RestrictSUIDSGID= does, but only for the calling thread.
bool refuse_openat2() {
  sock_filter program[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                           BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat2, 0, 1),
                           BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
                           BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
  const sock_fprog filter = {std::size(program), program};
  return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

int syncs_for_one_window() {
  constexpr std::size_t kRecords = 200;
  std::vector<DueRecord> records;
  records.reserve(kRecords);
  for (std::size_t number = 1; number <= kRecords; ++number) records.push_back(made_record(number, "21.5"));
  const TemporaryDirectory directory;
  FileTarget target(directory_at(directory.path()), {.layout = FileLayout::subject});
  const int before = syncs_so_far;
  EXPECT_EQ(deliver(target, records).count(OutcomeKind::delivered), kRecords);
  return syncs_so_far - before;
}

TEST(FileTargetInSandbox, WithoutOpenat2_SyncsNoMoreOften) {
  const TemporaryDirectory directory;
  if (!(*open_posix_file_system(directory.path()))->space()->syncs_whole) GTEST_SKIP() << "syncfs is not trusted here";
  const int plain = syncs_for_one_window();
  const int refused =
      std::async(std::launch::async, [] { return refuse_openat2() ? syncs_for_one_window() : -1; }).get();
  if (refused < 0) GTEST_SKIP() << "may not filter system calls";
  EXPECT_EQ(refused, plain);
  EXPECT_GE(refused, 1);
  EXPECT_LE(refused, 6);
}

constexpr std::string_view kServiceMounts =
    "60 40 254:0 / / ro,relatime shared:30 master:1 - ext4 /dev/vda rw\n"
    "61 60 0:21 / /tmp rw shared:31 master:2 - tmpfs tmpfs rw\n"
    "62 61 0:21 /systemd-private-0f-holdfast.service-aB/tmp /tmp rw shared:32 master:2 - tmpfs tmpfs rw\n"
    "63 60 254:0 /var/tmp/systemd-private-0f-holdfast.service-cD/tmp /var/tmp rw master:1 - ext4 /dev/vda rw\n"
    "64 63 254:16 /out /var/tmp/bound rw shared:34 master:3 - ext4 /dev/vdb rw\n"
    "65 60 0:22 / /dev/shm rw shared:35 master:4 - tmpfs tmpfs rw\n"
    "66 60 0:23 /holdfast /run/holdfast rw shared:36 master:5 - tmpfs tmpfs rw\n"
    "67 60 0:24 / /srv/own\\040tmpfs rw shared:37 - tmpfs tmpfs rw\n"
    "68 60 0:25 / /srv/ram rw shared:38 master:6 - tmpfs tmpfs rw\n";

TEST(TransientPath, InAService_NamesTheSettingThatEmptiesIt) {
  const Sandbox service{kServiceMounts, true, "/run/other:/run/holdfast"};
  for (const auto& [path, setting] : {std::pair("/tmp", "PrivateTmp"),
                                      {"/var/tmp/a/b", "PrivateTmp"},
                                      {"/dev/shm/a", "RemoveIPC"},
                                      {"/run/holdfast/out", "RuntimeDirectory"},
                                      {"/srv/own tmpfs/a", "a tmpfs of this unit"}})
    EXPECT_NE(why_transient_in(service, path).value_or("").find(setting), std::string::npos) << path;
  for (const char* path : {"/", "/srv", "/var/tmpfiles", "/var/tmp/bound/a", "/srv/ram", "/var/lib/holdfast"})
    EXPECT_EQ(why_transient_in(service, path), std::nullopt) << path;
}

// A desktop's terminal inherits a service's environment, but has the host's mounts.
TEST(TransientPath, OnTheHost_NothingIsTransient) {
  constexpr std::string_view kHostMounts =
      "20 1 254:0 / / rw shared:1 - ext4 /dev/vda rw\n"
      "21 20 0:21 / /tmp rw shared:2 - tmpfs tmpfs rw\n"
      "22 20 0:22 / /dev/shm rw shared:4 - tmpfs tmpfs rw\n";
  for (const bool is_service : {false, true}) {
    for (const char* path : {"/tmp/a", "/var/tmp", "/dev/shm"})
      EXPECT_EQ(why_transient_in({kHostMounts, is_service, ""}, path), std::nullopt) << path;
  }
}

}  // namespace
}  // namespace holdfast
