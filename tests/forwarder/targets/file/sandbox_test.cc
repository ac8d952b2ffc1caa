// The file target in the sandbox of the packaged units: openat2 and chown are refused, the umask is 077, other groups
// are hidden, and some directories do not outlive a stop.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <sys/inotify.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>

#include "forwarder/targets/file/archive_segment.h"
#include "forwarder/targets/file/archive_target.h"
#include "forwarder/targets/file/file_directory.h"
#include "forwarder/targets/file/file_permissions.h"
#include "forwarder/targets/file/file_target.h"
#include "spool/base/error_code.h"
#include "spool/fs/posix_file.h"
#include "spool/fs/transient_path.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/temporary_directory.h"

namespace {

std::atomic<int> syncs_so_far{0};
thread_local std::vector<std::string>* synced_paths = nullptr;

int counted_sync(long call, int descriptor) {
  ++syncs_so_far;
  if (synced_paths != nullptr)
    synced_paths->push_back(std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(descriptor)).string());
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

// Only for the calling thread.
bool refuse_system_call(std::uint32_t call, std::uint32_t error) {
  sock_filter program[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)), BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
  const sock_fprog filter = {std::size(program), program};
  return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

// As RestrictSUIDSGID= does.
bool refuse_openat2() {
  return refuse_system_call(SYS_openat2, ENOSYS);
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

#ifdef SYS_fchown32
constexpr std::uint32_t kFchownCall = SYS_fchown32;
#else
constexpr std::uint32_t kFchownCall = SYS_fchown;
#endif

// Without a layout, the target is an archive.
using Form = std::optional<FileLayout>;
const std::array<Form, 5> kForms{FileLayout::flat, FileLayout::date, FileLayout::subject, FileLayout::path,
                                 std::nullopt};

class FilePermissionsInSandbox : public testing::Test {
 protected:
  ~FilePermissionsInSandbox() override { ::umask(umask_before_); }

  static std::unique_ptr<Target> target_of(const OpenDirectory& open, Form form) {
    if (!form) return std::make_unique<ArchiveTarget>(open, ArchiveOptions{.writer = "w", .rotate_bytes = 1});
    return std::make_unique<FileTarget>(open, FileTargetOptions{.writer = "w", .layout = *form, .site = "truck-07"});
  }
  OpenDirectory shared(const TemporaryDirectory& out, std::uint32_t mode = 0640) const {
    return directory_at(out.path(), {mode, std::to_string(group_)}, "w");
  }
  // The second window repeats a record, and makes an archive close its segment.
  static bool delivers_two_windows(Target& target) {
    const DueRecord first = made_record(1, "21.5", "pump.7.temp");
    return deliver(target, {first}).kinds() == Kinds{OutcomeKind::delivered} &&
           deliver(target, {first, made_record(2, "", "pump.8.temp")}).kinds() ==
               Kinds{OutcomeKind::duplicate, OutcomeKind::delivered};
  }
  void pass_on_group(const TemporaryDirectory& out) const {
    ASSERT_EQ(::chown(out.path().c_str(), ::geteuid(), group_), 0);
    ASSERT_EQ(::chmod(out.path().c_str(), 02750), 0);
  }
  static void expect_all(const TemporaryDirectory& out, mode_t of_files, mode_t of_directories, gid_t id) {
    std::size_t files = 0;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(out.path())) {
      struct stat about{};
      ASSERT_EQ(::lstat(entry.path().c_str(), &about), 0);
      EXPECT_EQ(about.st_mode & 07777, entry.is_directory() ? of_directories : of_files) << entry.path();
      EXPECT_EQ(about.st_gid, id) << entry.path();
      EXPECT_FALSE(entry.path().filename().string().starts_with('.')) << entry.path();
      if (!entry.is_directory()) ++files;
    }
    EXPECT_GE(files, 2U);
  }
  static void expect_held(Target& target, const char* code) {
    const Result<void> contact = target.contact();
    EXPECT_TRUE(!contact.ok() && has_code(contact.error(), code));
    const Outcome outcome = deliver(target, {made_record(1, "21.5")}).outcomes.at(0).value_or(Outcome());
    EXPECT_EQ(outcome.kind, OutcomeKind::hold_target);
    EXPECT_STREQ(outcome.state, code);
  }
  // Runs `body` in a thread in which `call` does nothing and returns `error`. False if calls cannot be filtered.
  static bool with_refused(std::uint32_t call, std::uint32_t error, const std::function<void()>& body) {
    const auto run = [&] {
      const bool filtered = refuse_openat2() && refuse_system_call(call, error);
      if (filtered) body();
      return filtered;
    };
    return std::async(std::launch::async, run).get();
  }

  const mode_t umask_before_ = ::umask(077);
  const gid_t group_ = ::geteuid() == 0 ? 4242 : ::getegid();  // only root can choose another
};

TEST_F(FilePermissionsInSandbox, ByDefault_EverythingIsPrivate) {
  for (const Form form : kForms) {
    const TemporaryDirectory out;
    EXPECT_TRUE(delivers_two_windows(*target_of(directory_at(out.path()), form)));
    expect_all(out, 0600, 0700, ::getegid());
  }
}

TEST_F(FilePermissionsInSandbox, EveryLayout_GetsModeAndGroup_BeforeItsFinalName) {
  for (const auto& [of_files, of_directories] : {std::pair(0640U, 0750U), {0664U, 0775U}, {0600U, 0700U}}) {
    for (const Form form : kForms) {
      const TemporaryDirectory out;
      const Descriptor watch(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
      ASSERT_GE(::inotify_add_watch(watch.get(), out.path().c_str(), IN_CREATE | IN_ATTRIB), 0);
      EXPECT_TRUE(delivers_two_windows(*target_of(shared(out, of_files), form)));
      expect_all(out, of_files, of_directories, group_);

      std::vector<char> events(1U << 16);
      const ssize_t size = ::read(watch.get(), events.data(), events.size());
      ASSERT_GT(size, 0);
      for (std::size_t at = 0; at < static_cast<std::size_t>(size);) {
        std::uint32_t name_size = 0;
        std::memcpy(&name_size, &events[at + offsetof(inotify_event, len)], sizeof name_size);
        at += sizeof(inotify_event);
        const std::string name = name_size == 0 ? "" : &events[at];
        EXPECT_TRUE(is_temporary_file_of("w", name)) << "created or changed under its final name: " << name;
        at += name_size;
      }
    }
  }
}

TEST_F(FilePermissionsInSandbox, Syncs_AreTheSameAndInTheSameOrder) {
  for (const Form form : kForms) {
    const auto syncs = [&](bool with_permissions) {
      const TemporaryDirectory out;
      std::vector<std::string> paths;
      synced_paths = &paths;
      EXPECT_TRUE(delivers_two_windows(*target_of(with_permissions ? shared(out) : directory_at(out.path()), form)));
      synced_paths = nullptr;
      for (std::string& path : paths) path.erase(0, std::filesystem::canonical(out.path()).string().size());
      return paths;
    };
    const std::vector<std::string> plain = syncs(false);
    EXPECT_GE(plain.size(), 4U);
    EXPECT_EQ(syncs(true), plain);
  }
}

TEST_F(FilePermissionsInSandbox, WhatACrashLeftUnderTheStagingName_IsReplaced) {
  for (const Form form : kForms) {
    for (const bool is_directory : {false, true}) {
      const TemporaryDirectory out;
      const std::string left = out / temporary_file_name("w", 0xffffffff);
      ASSERT_TRUE(is_directory ? std::filesystem::create_directory(left) : (std::ofstream(left) << "old").good());
      EXPECT_TRUE(delivers_two_windows(*target_of(shared(out), form)));
      expect_all(out, 0640, 0750, group_);
    }
  }
}

TEST_F(FilePermissionsInSandbox, WithoutChown_TheGroupIsInherited_OrRecordsAreHeld) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs a second group";
  for (const Form form : kForms) {
    const TemporaryDirectory out;
    const auto target = target_of(shared(out), form);
    if (!with_refused(kFchownCall, EPERM, [&] { expect_held(*target, "group_refused"); }))
      GTEST_SKIP() << "may not filter system calls";
    EXPECT_TRUE(std::filesystem::is_empty(out.path()));
    pass_on_group(out);
    bool is_delivered = false;
    with_refused(kFchownCall, EPERM, [&] { is_delivered = delivers_two_windows(*target); });
    EXPECT_TRUE(is_delivered);
    expect_all(out, 0640, 0750, group_);
  }
}

// With the error 0, the call reports success and changes nothing, as on FAT.
TEST_F(FilePermissionsInSandbox, ModeThatIsRefusedOrIgnored_HoldsRecords) {
  for (const std::uint32_t error : {std::uint32_t{EPERM}, 0U}) {
    for (const Form form : kForms) {
      const TemporaryDirectory out;
      if (!with_refused(SYS_fchmod, error, [&] { expect_held(*target_of(shared(out), form), "mode_refused"); }))
        GTEST_SKIP() << "may not filter system calls";
      EXPECT_TRUE(std::filesystem::is_empty(out.path()));
    }
  }
}

TEST_F(FilePermissionsInSandbox, UnknownGroup_HoldsRecords) {
  const TemporaryDirectory out;
  expect_held(*target_of(directory_at(out.path(), {0640, "no-such-group"}, "w"), FileLayout::flat), "group_refused");
}

// As PrivateUsers= does. The process must have one thread.
bool map_only_root() {
  const auto put = [](const char* path, const char* text) {
    return (std::ofstream(path) << text << std::flush).good();
  };
  return ::unshare(CLONE_NEWUSER) == 0 && put("/proc/self/setgroups", "deny") && put("/proc/self/uid_map", "0 0 1") &&
         put("/proc/self/gid_map", "0 0 1");
}

TEST_F(FilePermissionsInSandbox, WithPrivateUsers_AHiddenGroupIsInherited_AndNoted) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs a second group";
  constexpr int kNoNamespace = 77;
  for (const Form form : kForms) {
    const TemporaryDirectory out, unprepared;
    pass_on_group(out);
    const pid_t child = ::fork();
    ASSERT_GE(child, 0);
    if (child == 0) {
      if (!map_only_root()) ::_exit(kNoNamespace);
      expect_held(*target_of(shared(unprepared), form), "group_refused");
      const auto target = target_of(shared(out), form);
      EXPECT_TRUE(delivers_two_windows(*target));
      std::set<std::string> codes;
      for (const RetentionFinding& finding : target->retention().findings()) codes.insert(finding.code);
      EXPECT_TRUE(codes.contains("file_group"));
      ::_exit(HasFailure() ? 1 : 0);
    }
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    if (WIFEXITED(status) && WEXITSTATUS(status) == kNoNamespace) GTEST_SKIP() << "may not create a user namespace";
    EXPECT_EQ(status, 0);
    expect_all(out, 0640, 0750, group_);
  }
}

// As AmbientCapabilities=CAP_DAC_OVERRIDE does.
bool override_file_permissions() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, 2> sets{};
  sets[0].effective = sets[0].permitted = 1U << CAP_DAC_OVERRIDE;
  return ::syscall(SYS_capset, &header, sets.data()) == 0;
}

TEST_F(FilePermissionsInSandbox, DirectoryOfAnotherUser_FailsTheContact_UnlessACapabilityAllowsWriting) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs a second user";
  constexpr int kNoCapability = 77;
  constexpr uid_t kNobody = 65534;
  const TemporaryDirectory out;
  ASSERT_EQ(::chmod(out.path().c_str(), 0755), 0);
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    if (::prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) != 0 || ::setresuid(kNobody, kNobody, kNobody) != 0)
      ::_exit(kNoCapability);
    FileTarget target(directory_at(out.path()), FileTargetOptions{.writer = "w"});
    target.check_permissions_at_contact(out.path());
    const Result<void> refused = target.contact();
    EXPECT_TRUE(!refused.ok() && has_code(refused.error(), "directory_refused"));
    if (!override_file_permissions()) ::_exit(HasFailure() ? 1 : kNoCapability);
    const bool has_faccessat2 = ::syscall(SYS_faccessat2, AT_FDCWD, "/", F_OK, AT_EACCESS) == 0;
    EXPECT_EQ(target.contact().ok(), has_faccessat2);
    EXPECT_TRUE(delivers_two_windows(target));
    ::_exit(HasFailure() ? 1 : 0);
  }
  int status = 0;
  ASSERT_EQ(::waitpid(child, &status, 0), child);
  if (WIFEXITED(status) && WEXITSTATUS(status) == kNoCapability) GTEST_SKIP() << "may not keep a capability";
  EXPECT_EQ(status, 0);
}

TEST_F(FilePermissionsInSandbox, Check_NamesTheCommandsThatPrepareTheDirectory) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs a second group";
  const TemporaryDirectory out;
  const auto warnings = [&](const std::string& name) {
    Findings findings;
    check_permissions(out.path(), {0640, name}, {.writer = "w", .layout = FileLayout::subject}, {}, findings);
    std::string text;
    for (const Finding& finding : findings.warnings()) text += finding.text + '\n';
    return text;
  };
  const auto warns_of = [&](const std::string& name, const char* words) {
    return warnings(name).find(words) != std::string::npos;
  };
  EXPECT_TRUE(warns_of("4242", "chmod g+s"));
  EXPECT_TRUE(warns_of("4242", "chmod -R g+rX"));
  pass_on_group(out);
  EXPECT_EQ(warnings("4242"), "");
  EXPECT_TRUE(warns_of("4243", "chgrp 4243"));
  EXPECT_TRUE(warns_of("no-such-group", "was not found"));
  std::filesystem::create_directory(out / "pump");
  EXPECT_TRUE(warns_of("4242", "chmod -R g+rX"));
  std::filesystem::remove(out / "pump");
  std::ofstream(out / archive_file_name("w", 1, kSegmentSuffix)) << '\n';
  EXPECT_TRUE(warns_of("4242", "chmod -R g+rX"));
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
