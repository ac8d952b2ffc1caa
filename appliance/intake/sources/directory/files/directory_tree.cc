#include "appliance/intake/sources/directory/files/directory_tree.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "spool/base/error_code.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::size_t kSmallTree = 100;  // directories; listing them all fits the shortest pause
constexpr Nanoseconds kPausePerSubdirectory = std::chrono::microseconds(25);
constexpr Nanoseconds kPollIdleEvery = std::chrono::seconds(3);
constexpr Nanoseconds kPollWatchedEvery = std::chrono::minutes(10);  // for what has no event, such as a new mount
constexpr Nanoseconds kPollSlice = std::chrono::milliseconds(150);   // for each queue in each scan
constexpr Nanoseconds kLikelyAfterUse = std::chrono::hours(2);

Result<void> list_within_depth(FileSystem& fs, const std::string& path,
                               const std::function<bool(std::string_view, NameType)>& visit) {
  if (std::ranges::count(path, '/') < kMostDirectoryDepth) return fs.list(path, visit);
  return coded_error(ErrorKind::invalid, kTooDeep, fmt::format("it is more than {} levels deep", kMostDirectoryDepth));
}

}  // namespace

void DirectoryTree::reset() {
  queues_ = {};
  nodes_.clear();
  to_list_.clear();
  watch_ = DirectoryWatch();
  can_watch_.reset();
  skipped_ = 0;
}

void DirectoryTree::begin_scan(FileSystem& fs, bool lists_all) {
  if (const auto root = times_of(fs).root_identity(); root.ok() && std::exchange(root_, *root) != *root) reset();
  began_ = clock_.monotonic();
  poll_until_ = {};
  is_first_scan_ = nodes_.empty();
  lists_all_ = lists_all || is_first_scan_;
  for (const DirectoryWatch::Change& change : watch_.take_changes()) activate(change);
  if (lists_all) activate({"", true});
  to_list_.clear();
  for (const auto& [due, path] : queues_[kActive]) to_list_.emplace_back(path);
  std::ranges::reverse(to_list_);  // parents first
  discover("");
}

void DirectoryTree::enqueue(Nodes::value_type& node, Queue queue, Nanoseconds due) {
  queues_[node.second.queue].erase({node.second.due, node.first});
  node.second.queue = queue;
  node.second.due = due;
  queues_[queue].emplace(due, node.first);
}

void DirectoryTree::activate(const DirectoryWatch::Change& change) {
  if (const auto found = nodes_.find(change.path); found != nodes_.end()) enqueue(*found, kActive);
  if (!change.includes_subdirectories) return;
  const std::string prefix = change.path.empty() ? "" : change.path + '/';
  for (auto node = nodes_.lower_bound(prefix); node != nodes_.end() && node->first.starts_with(prefix); ++node)
    enqueue(*node, kActive);
}

void DirectoryTree::keep_active(const std::string& path) {
  const auto found = nodes_.find(path);
  if (found == nodes_.end()) return;
  found->second.likely_until = clock_.monotonic() + kLikelyAfterUse;
  enqueue(*found, kActive);
}

void DirectoryTree::discover(const std::string& path) {
  if (nodes_.contains(path) || (!path.empty() && !enters_directory(path, options_.exclude))) return;
  Nodes::value_type& node = *nodes_.emplace(path, Node()).first;
  if (!is_first_scan_) node.second.likely_until = began_ + kLikelyAfterUse;
  enqueue(node, kActive);
  to_list_.push_back(path);
}

std::optional<std::string> DirectoryTree::next() {
  if (!to_list_.empty()) {
    std::string path = std::move(to_list_.back());
    to_list_.pop_back();
    return path;
  }
  const Nanoseconds now = clock_.monotonic();
  for (const Queue queue : {kLikely, kUnlikely}) {
    if (queues_[queue].empty() || queues_[queue].begin()->first > began_) continue;
    const Nanoseconds until = poll_until_[queue].value_or(now + kPollSlice);
    poll_until_[queue] = until;
    if (now < until) return std::string(queues_[queue].begin()->second);
  }
  return std::nullopt;
}

Result<Nanoseconds> DirectoryTree::list(FileSystem& fs, const std::string& path, const Visit& visit) {
  const auto found = nodes_.find(path);
  CHECK(found != nodes_.end());
  Node& node = found->second;
  const bool may_idle = nodes_.size() > kSmallTree || options_.keeps_files;
  if (may_idle && !can_watch_) can_watch_ = reports_all_changes(fs);
  // Before the listing, so that no name falls between the two.
  const bool is_watched =
      may_idle && can_watch_.value_or(false) && watch_.add(options_.directory, path, options_.keeps_files);

  const std::string prefix = path.empty() ? "" : path + '/';
  Nanoseconds pause = 2 * kPausePerCall;
  bool is_wanted = false, is_parent = false;
  skipped_ -= std::exchange(node.skipped, 0);
  const Result<void> listed = list_within_depth(fs, path, [&](std::string_view name, NameType type) {
    if (type == NameType::directory) {
      pause += kPausePerSubdirectory;
      is_parent = true;
      discover(prefix + std::string(name));
      return true;
    }
    pause += kPausePerName + (options_.keeps_files ? kPausePerCall : Nanoseconds(0));
    const Interest interest = visit(prefix + std::string(name), type);
    is_wanted = is_wanted || interest == Interest::wanted;
    if (interest == Interest::skipped) ++node.skipped;
    return true;
  });
  if (!listed) {
    // The parent's next listing finds it again, if it is still a directory.
    queues_[node.queue].erase({node.due, found->first});
    nodes_.erase(found);
    activate({parent_path(path)});
    if (!path.empty() && !nodes_.contains(parent_path(path)))
      return Error{ErrorKind::not_found, "its parent cannot be listed"};
    return listed.error();
  }
  skipped_ += node.skipped;
  const Nanoseconds now = clock_.monotonic();
  if (is_wanted) node.likely_until = now + kLikelyAfterUse;
  if (is_wanted || !may_idle) {
    enqueue(*found, kActive);
    return pause;
  }
  // Kept files are work in each listing. That needs a pause if polling or events can repeat it soon.
  const bool recurs = options_.keeps_files && (!is_watched || (node.queue == kActive && !lists_all_));
  enqueue(*found, is_parent || now < node.likely_until ? kLikely : kUnlikely,
          now + std::max(pause, is_watched ? kPollWatchedEvery : kPollIdleEvery));
  return recurs ? pause : Nanoseconds(0);
}

}  // namespace holdfast
