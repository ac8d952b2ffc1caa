#include "appliance/intake/sources/directory/drop/watched_claims.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <vector>

namespace holdfast {
namespace {

constexpr std::uint64_t kMostSpaceForProducers = std::uint64_t{4} << 30;  // as for large files (P4)

std::string stamp_text(const PathStamp& stamp) {
  return fmt::format("{} {} {}", stamp.modified_ns, stamp.changed_ns, stamp.size);
}

// Deleting a small file gains nothing: all those that pass take at most half of the free space.
bool has_space_to_keep(std::uint64_t size, const SpaceInfo& space, std::optional<std::uint64_t> keep_free) {
  return space.free_bytes >= keep_free.value_or(std::min(space.total_bytes / 4, kMostSpaceForProducers)) ||
         size < space.free_bytes / (2 * kMostWatchedClaims);
}

}  // namespace

WatchedClaims::WatchedClaims(const SourceStateFile& file, std::string boot) : file_(file), boot_(std::move(boot)) {
  const auto entries = file.load();
  for (std::size_t index = 2; entries.ok() && index < entries->size(); index += 2) {
    const std::string &location = (*entries)[index - 1], &stamp = (*entries)[index];
    if (entries->front() == boot_) {
      add(location, {std::strtoll(stamp.c_str(), nullptr, 10), stamp});
    } else {
      of_earlier_boot_[location] = stamp;
    }
  }
  is_unsaved_ = false;
}

void WatchedClaims::add(const std::string& location, Version version) {
  forget(location);
  by_age_.emplace(version.modified_ns, location);
  versions_[location] = std::move(version);
  is_unsaved_ = true;
}

bool WatchedClaims::keep(const std::string& location, const PathStamp& stamp, const SpaceInfo& space,
                         std::optional<std::uint64_t> keep_free) {
  if (of_earlier_boot_.contains(location) || !has_space_to_keep(stamp.size, space, keep_free)) return false;
  if (!is_stored(location, stamp)) add(location, {stamp.modified_ns, stamp_text(stamp)});
  if (versions_.size() > kMostWatchedClaims) forget(std::string(by_age_.begin()->second));
  return versions_.contains(location);
}

bool WatchedClaims::is_stored(const std::string& location, const PathStamp& stamp) const {
  if (const auto found = versions_.find(location); found != versions_.end())
    return found->second.stamp == stamp_text(stamp);
  const auto found = of_earlier_boot_.find(location);
  return found != of_earlier_boot_.end() && found->second == stamp_text(stamp);
}

void WatchedClaims::forget(const std::string& location) {
  of_earlier_boot_.erase(location);
  const auto found = versions_.find(location);
  if (found == versions_.end()) return;
  by_age_.erase({found->second.modified_ns, location});
  versions_.erase(found);
  is_unsaved_ = true;
}

void WatchedClaims::clear() {
  while (!versions_.empty()) forget(std::string(versions_.begin()->first));
}

void WatchedClaims::save() {
  if (!std::exchange(is_unsaved_, false) || !file_) return;
  std::vector<std::string> entries{boot_};
  for (const auto& [location, version] : versions_) entries.insert(entries.end(), {location, version.stamp});
  (void)file_->save(entries);
}

}  // namespace holdfast
