#include "appliance/intake/sources/directory/drop/writer_watch.h"

#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/intake/sources/directory/files/directory_watch.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostFileUsages = 400'000;  // as many as a source tracks and claims; about 16 MiB
constexpr int kEventPauseMs = 2;                  // so that a busy writer does not wake the thread with each write

std::uint64_t usage_key(int watch, std::string_view name) {
  return std::hash<std::string_view>()(name) + (static_cast<std::uint64_t>(watch) * 0x9e3779b97f4a7c15U);
}

// A card is written in another device, and its owner waits for it to be emptied.
bool is_card(FileSystem& fs) {
  const auto space = fs.space();
  return space.ok() && (space->type == "vfat" || space->type == "exfat");
}

}  // namespace

std::shared_ptr<WriterWatch> WriterWatch::of(const std::string& directory) {
  static std::mutex mutex;
  static std::map<std::string, std::weak_ptr<WriterWatch>> watches;
  const std::lock_guard lock(mutex);
  std::erase_if(watches, [](const auto& entry) { return entry.second.expired(); });
  std::shared_ptr<WriterWatch> watch = watches[directory].lock();
  if (!watch) watches[directory] = watch = std::make_shared<WriterWatch>(directory, system_clock());
  return watch;
}

WriterWatch::~WriterWatch() {
  if (!thread_.joinable()) return;
  (void)::eventfd_write(stop_.get(), 1);
  thread_.join();
}

void WriterWatch::configure(const DirectoryOptions& options) {
  const std::lock_guard lock(mutex_);
  exclude_ = options.exclude;
  is_ready_when_renamed_ = options.ready == Ready::renamed;
  for (auto& [key, usage] : usages_) usage.has_closed = true;  // the new source knows no earlier size
}

void WriterWatch::begin_scan(FileSystem& fs, const RootIdentity& root) {
  is_new_disk_ = false;
  if (std::exchange(root_, root) == root) return;
  is_new_disk_ = std::exchange(has_looked_, true) || is_card(fs);
  const std::lock_guard lock(mutex_);
  is_local_ = reports_all_changes(fs);
  forget_all();
}

void WriterWatch::watch(const std::string& directory) {
  const std::lock_guard lock(mutex_);
  read_events();  // the path may name another directory by now
  (void)add_watch(directory);
}

int WriterWatch::add_watch(const std::string& directory) {
  if (const auto found = watches_.find(directory); found != watches_.end()) return found->second;
  if (!events_ || !stop_) {
    events_ = Descriptor(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
    closes_ = Descriptor(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
    stop_ = Descriptor(::eventfd(0, EFD_CLOEXEC));
    if (!events_ || !stop_) return -1;
  }
  // Without IN_EXCL_UNLINK, the writer of a replaced file would count for its successor.
  const int watch = ::inotify_add_watch(
      events_.get(), (directory_ + '/' + directory).c_str(),
      IN_CREATE | IN_DELETE | IN_MOVE | IN_OPEN | IN_MODIFY | IN_CLOSE | IN_EXCL_UNLINK | IN_ONLYDIR | IN_DONT_FOLLOW);
  if (watch < 0) return -1;
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  directories_[watch] = directory;
  return watches_[directory] = watch;
}

void WriterWatch::run() {
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  std::array<pollfd, 2> waits{pollfd{stop_.get(), POLLIN, 0}, pollfd{events_.get(), POLLIN, 0}};
  while (::poll(waits.data(), 1, kEventPauseMs) <= 0) {
    (void)::poll(waits.data(), waits.size(), -1);
    const std::lock_guard lock(mutex_);
    read_events();
  }
}

void WriterWatch::read_events() {
  if (!open_.empty())
    read_inotify(closes_, [this](const inotify_event& event, std::string_view /*name*/) { note_close(event); });
  read_inotify(events_, [this](const inotify_event& event, std::string_view name) { note_event(event, name); });
  std::erase_if(open_, [this](const auto& entry) {
    const auto found = usages_.find(entry.first);
    if (found != usages_.end() && found->second.is_open()) return false;
    if (entry.second.watch >= 0) (void)::inotify_rm_watch(closes_.get(), entry.second.watch);
    return true;
  });
}

// On a share, events_ misses the close of a file that another host has replaced.
void WriterWatch::note_close(const inotify_event& event) {
  for (auto& [key, file] : open_) {
    if (file.watch != event.wd && (event.mask & IN_Q_OVERFLOW) == 0) continue;
    file.watch = -1;
    if (std::exchange(file.missed_events, false) || (!is_local_ && (event.mask & IN_CLOSE_WRITE) != 0))
      usages_.erase(key);
  }
}

void WriterWatch::note_event(const inotify_event& event, std::string_view name) {
  if ((event.mask & IN_Q_OVERFLOW) != 0) return note_overflow();
  const auto parent = directories_.find(event.wd);
  if (parent == directories_.end()) return;
  if ((event.mask & IN_UNMOUNT) != 0) return forget_all();
  if ((event.mask & IN_IGNORED) != 0) {
    watches_.erase(parent->second);
    directories_.erase(parent);
  } else if ((event.mask & IN_ISDIR) == 0) {
    note_file_event(event, name);
  } else if ((event.mask & IN_MOVE) != 0) {
    watches_.clear();  // add_watch() finds each of them again
  } else if ((event.mask & (IN_CREATE | IN_DELETE)) != 0) {
    const std::string path = (parent->second.empty() ? "" : parent->second + '/') + std::string(name);
    watches_.erase(path);
    if ((event.mask & IN_CREATE) != 0 && enters_directory(path, exclude_)) (void)add_watch(path);
  }
}

void WriterWatch::note_file_event(const inotify_event& event, std::string_view name) {
  if (usages_.size() >= kMostFileUsages) note_overflow();
  const Key key = usage_key(event.wd, name);
  Usage& usage = usages_[key];
  if ((event.mask & IN_CREATE) != 0) usage = {.is_counted = true, .is_created = true};
  if ((event.mask & IN_OPEN) != 0) ++usage.opens;
  if ((event.mask & IN_MODIFY) != 0) {
    usage.is_written = true;
    usage.is_finished = false;
  }
  if ((event.mask & IN_CLOSE) != 0 && usage.opens > 0) --usage.opens;
  if ((event.mask & IN_CLOSE_WRITE) != 0) usage = {.opens = usage.opens, .is_counted = true, .has_closed = true};
  if ((event.mask & IN_MOVED_FROM) != 0) move_ = Move{event.cookie, usage, is_temporary_name(name)};
  if ((event.mask & IN_MOVED_TO) != 0) {
    usage = {.is_counted = true, .has_closed = true};
    if (move_ && move_->cookie == event.cookie) {
      usage = move_->usage;
      const bool is_claim = directories_.at(event.wd).starts_with(kClaimsDirectory);
      if (!is_claim) usage.is_finished = move_->was_temporary || is_ready_when_renamed_;
    }
  }
  if ((event.mask & (IN_DELETE | IN_MOVED_FROM)) != 0 || (usage.opens == 0 && !usage.is_counted && !usage.is_written))
    usages_.erase(key);
}

// Any file may have been opened or closed unseen, except those that closes_ still watches.
void WriterWatch::note_overflow() {
  watches_.clear();
  move_.reset();
  const auto former = std::exchange(usages_, {});
  for (auto& [key, file] : open_) {
    const auto found = former.find(key);
    if (file.watch < 0 || found == former.end() || !found->second.is_open()) continue;
    usages_[key] = {.is_written = true, .has_grown = true, .is_finished = found->second.is_finished};
    file.missed_events = true;
  }
}

void WriterWatch::forget_all() {
  for (const auto& [watch, path] : std::exchange(directories_, {})) (void)::inotify_rm_watch(events_.get(), watch);
  watches_.clear();
  usages_.clear();
}

Writer WriterWatch::writer_of(const std::string& path, const PathStamp& earlier, const PathStamp& now) {
  const std::lock_guard lock(mutex_);
  read_events();
  const int watch = add_watch(parent_path(path));
  const Key key = usage_key(watch, last_name(path));
  if (is_new_disk_ && watch >= 0) usages_.try_emplace(key, Usage{.is_counted = true});
  const auto found = usages_.find(key);
  if (found == usages_.end()) return is_local_ && !is_new_disk_ ? Writer::possible : Writer::none;
  Usage& usage = found->second;
  // Setting only the modification time is reported like a write, and no close follows.
  const bool was_write = usage.is_written && now.modified_ns == now.changed_ns;
  if (!std::exchange(usage.has_closed, false) && was_write && now.size > earlier.size) usage.has_grown = true;
  if (usage.is_open()) {
    const Writer writer = usage.is_finished ? Writer::finished : Writer::active;
    note_open(key, path);
    return writer;
  }
  usage.is_created = false;
  usage.is_written = was_write;
  return (is_local_ && !usage.is_counted) || usage.opens > 0 || was_write ? Writer::possible : Writer::none;
}

void WriterWatch::note_open(Key key, const std::string& path) {
  OpenFile& file = open_.try_emplace(key, OpenFile{path, clock_.monotonic()}).first->second;
  if (file.watch >= 0) return;
  const int watch = ::inotify_add_watch(closes_.get(), (directory_ + '/' + path).c_str(),
                                        IN_CLOSE_WRITE | IN_MOVE_SELF | IN_ATTRIB | IN_ONESHOT | IN_DONT_FOLLOW);
  read_events();  // an overflow before the watch may have hidden the close
  if (const auto found = open_.find(key); found != open_.end()) found->second.watch = watch;
}

std::optional<Alert> WriterWatch::alert(Nanoseconds at_least) {
  const std::lock_guard lock(mutex_);
  const auto has_lasted = [&](const auto& entry) { return clock_.monotonic() - entry.second.since >= at_least; };
  if (std::ranges::any_of(open_, has_lasted)) read_events();
  const auto first = std::ranges::find_if(open_, has_lasted);
  if (first == open_.end()) return std::nullopt;
  return open_file_alert(first->second.path, static_cast<std::size_t>(std::ranges::count_if(open_, has_lasted)));
}

}  // namespace holdfast
