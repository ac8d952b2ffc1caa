#include "appliance/intake/sources/directory/follow/file_catcher.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstring>

#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostCatcherPaths = 1000;
constexpr std::size_t kMostCaughtFiles = 64;  // each takes two descriptors
constexpr int kPauseAfterWriteMs = 10;        // so that a fast writer cannot keep the thread busy

}  // namespace

FileCatcher::~FileCatcher() {
  if (!thread_.joinable()) return;
  (void)::eventfd_write(stop_.get(), 1);
  thread_.join();
}

int FileCatcher::add_directory(const std::string& directory) {
  if (!thread_.joinable()) {
    inotify_ = Descriptor(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
    stop_ = Descriptor(::eventfd(0, EFD_CLOEXEC));
    if (!inotify_ || !stop_) return -1;
    thread_ = std::thread([this] { run(); });
  }
  const int watch = ::inotify_add_watch(inotify_.get(), (root_ + '/' + directory).c_str(),
                                        IN_CREATE | IN_CLOSE_WRITE | IN_MOVE | IN_DELETE | IN_ONLYDIR | IN_DONT_FOLLOW);
  if (watch >= 0) directories_.insert_or_assign(watch, directory.empty() ? "" : directory + '/');
  return watch;
}

void FileCatcher::watch_directory(const std::string& directory) {
  const std::lock_guard lock(mutex_);
  (void)add_directory(directory);
}

bool FileCatcher::is_unclosed(const std::string& path) {
  if (inotify_) (void)read_events();  // the thread may be behind
  const std::lock_guard lock(mutex_);
  return unclosed_.contains(path);
}

void FileCatcher::note_use(int watch, std::uint32_t mask, const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto directory = directories_.find(watch);
  if (directory == directories_.end() || (mask & IN_ISDIR) != 0) return;
  if ((mask & IN_CREATE) == 0) {
    unclosed_.erase(directory->second + name);
  } else if (unclosed_.size() < kMostCatcherPaths) {
    unclosed_.insert(directory->second + name);
  }
}

void FileCatcher::watch(const std::string& path) {
  const std::lock_guard lock(mutex_);
  if (std::max(paths_.size(), files_.size()) >= kMostCatcherPaths) {
    for (const auto& [watch, known] : std::exchange(files_, {})) (void)::inotify_rm_watch(inotify_.get(), watch);
    for (const auto& [watch, known] : std::exchange(directories_, {})) (void)::inotify_rm_watch(inotify_.get(), watch);
    paths_.clear();
    unclosed_.clear();
  }
  const int watch = add_directory(parent_path(path));
  if (watch >= 0) paths_.insert_or_assign({watch, last_name(path)}, path);
  const std::string whole = root_ + '/' + path;
  const std::optional<PathStamp> stamp = stamp_at(AT_FDCWD, whole);
  const int own = ::inotify_add_watch(inotify_.get(), whole.c_str(), IN_MODIFY | IN_DONT_FOLLOW);
  if (stamp && own >= 0) files_.insert_or_assign(own, WatchedFile{path, stamp->inode, stamp->size});
}

void FileCatcher::WatchedFile::note_size(std::uint64_t now) {
  if (now < size) truncated_size = std::max(truncated_size, size);
  size = now;
}

void FileCatcher::note_stamp(const std::string& path, const PathStamp& stamp) {
  const std::lock_guard lock(mutex_);
  for (auto& [watch, file] : files_) {
    if (file.inode == stamp.inode && file.path == path) file.note_size(stamp.size);
  }
}

void FileCatcher::forget_sizes(const std::string& path) {
  const std::lock_guard lock(mutex_);
  for (auto& [watch, file] : files_) {
    if (file.path == path) file.size = file.truncated_size = 0;
  }
}

std::uint64_t FileCatcher::truncated_size(const std::string& path) {
  const std::lock_guard lock(mutex_);
  std::uint64_t largest = 0;
  for (const auto& [watch, file] : files_) {
    if (file.truncated_size > largest && file.path == path) largest = file.truncated_size;
  }
  return largest;
}

void FileCatcher::note_write(int watch) {
  const std::lock_guard lock(mutex_);
  const auto file = files_.find(watch);
  if (file == files_.end()) return;
  const std::optional<PathStamp> stamp = stamp_at(AT_FDCWD, root_ + '/' + file->second.path);
  if (stamp && stamp->inode == file->second.inode) {
    if (stamp->size != file->second.size) unclosed_.insert(file->second.path);
    return file->second.note_size(stamp->size);
  }
  (void)::inotify_rm_watch(inotify_.get(), watch);
  files_.erase(file);
}

std::vector<CaughtFile> FileCatcher::take() {
  const std::lock_guard lock(mutex_);
  return std::exchange(caught_, {});
}

bool FileCatcher::read_events() {
  const std::lock_guard lock(reading_);
  std::array<char, 4096> buffer{};
  const ssize_t got = ::read(inotify_.get(), buffer.data(), buffer.size());
  bool has_write = false;
  for (std::size_t at = 0; got > 0 && at < static_cast<std::size_t>(got);) {
    inotify_event event{};
    std::memcpy(&event, &buffer[at], sizeof event);
    if (event.len > 0) note_use(event.wd, event.mask, &buffer[at + sizeof event]);
    if ((event.mask & IN_CREATE) != 0) catch_file(event.wd, &buffer[at + sizeof event]);
    if (event.len == 0) note_write(event.wd);
    has_write = has_write || event.len == 0;
    at += sizeof event + event.len;
  }
  return has_write;
}

void FileCatcher::run() {
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  for (;;) {
    std::array<pollfd, 2> waits{{{inotify_.get(), POLLIN, 0}, {stop_.get(), POLLIN, 0}}};
    if (uninterrupted([&] { return ::poll(waits.data(), waits.size(), -1); }) < 0 || waits[1].revents != 0) return;
    if (read_events()) (void)::poll(&waits[1], 1, kPauseAfterWriteMs);
  }
}

void FileCatcher::catch_file(int watch, const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto path = paths_.find({watch, name});
  if (path == paths_.end() || caught_.size() >= kMostCaughtFiles) return;
  const auto fs = open_posix_file_system(root_);
  auto file = fs ? (*fs)->open(path->second, OpenMode::read) : fs.error();
  if (file) caught_.push_back({path->second, *std::move(file)});
}

}  // namespace holdfast
