#include "appliance/intake/sources/directory/files/directory_watch.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

namespace holdfast {

bool reports_all_changes(FileSystem& fs) {
  constexpr std::array<std::string_view, 8> kLocal{"ext4",  "xfs",       "btrfs", "f2fs",
                                                   "tmpfs", "overlayfs", "vfat",  "exfat"};
  const auto space = fs.space();
  return space.ok() && std::ranges::count(kLocal, std::string_view(space->type)) > 0;
}

void read_inotify(const Descriptor& inotify, const std::function<void(const inotify_event&, std::string_view)>& visit) {
  constexpr std::size_t kMostEvents = 65'536;
  std::array<char, 4096> buffer{};
  for (std::size_t events = 0; inotify && events < kMostEvents;) {
    const ssize_t got = ::read(inotify.get(), buffer.data(), buffer.size());
    if (got <= 0) break;
    for (std::size_t at = 0; at < static_cast<std::size_t>(got); ++events) {
      inotify_event event{};
      std::memcpy(&event, &buffer[at], sizeof event);
      visit(event, event.len > 0 ? &buffer[at + sizeof event] : "");
      at += sizeof event + event.len;
    }
  }
}

bool DirectoryWatch::add(const std::string& root, const std::string& path, bool with_contents) {
  if (!inotify_) inotify_ = Descriptor(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  if (!inotify_) return false;
  const std::uint32_t contents = with_contents ? IN_CLOSE_WRITE | IN_ATTRIB : 0;
  const int watch =
      ::inotify_add_watch(inotify_.get(), (root + '/' + path).c_str(),
                          contents | IN_CREATE | IN_DELETE | IN_MOVE | IN_MOVE_SELF | IN_ONLYDIR | IN_DONT_FOLLOW);
  if (watch >= 0) paths_[watch] = path;
  return watch >= 0;
}

std::vector<DirectoryWatch::Change> DirectoryWatch::take_changes() {
  std::vector<Change> changes;
  read_inotify(inotify_, [&](const inotify_event& event, std::string_view /*name*/) {
    if ((event.mask & IN_Q_OVERFLOW) != 0) changes.push_back({"", true});
    const auto found = paths_.find(event.wd);
    if (found == paths_.end()) return;
    changes.push_back({found->second, (event.mask & IN_MOVE_SELF) != 0});
    if ((event.mask & IN_IGNORED) != 0) paths_.erase(found);
  });
  return changes;
}

}  // namespace holdfast
