#include "appliance/intake/sources/directory/files/unstored_claims.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "appliance/intake/sources/directory/files/lost_files.h"

namespace holdfast {
namespace {

// Between looks at the notice's file, and between attempts to save.
constexpr Nanoseconds kUnstoredSyncPause = std::chrono::seconds(1);

}  // namespace

UnstoredClaims::UnstoredClaims(const std::string& state_dir, std::string_view source)
    : file_(state_dir, source, kUnstoredClaimsKind), lost_(state_dir, source) {
  load();
}

UnstoredClaims::UnstoredClaims(FileSystem& files, std::string_view source)
    : file_(files, source, kUnstoredClaimsKind), lost_(files, source) {
  load();
}

void UnstoredClaims::load() {
  const auto entries = file_.load();
  if (!entries) {
    load_error_ = entries.error().text;
    unsaved_ = true;  // so that it is reported once
    return;
  }
  for (const std::string& location : *entries) {
    if (!dropped_path_of(location).empty()) is_watched_.emplace(location, false);
  }
}

// A file that was reported comes back if its disk was only absent.
void UnstoredClaims::add(const std::string& location) {
  if (dropped_path_of(location).empty()) return;  // a kept file, which its owner may remove
  if (lost_.withdraw(location)) unsaved_ = true;
  if (is_watched_.insert_or_assign(location, true).second) unsaved_ = true;
}

void UnstoredClaims::resume(const std::string& location) {
  if (contains(location) || std::ranges::count(lost_.details(), location) > 0) add(location);
}

void UnstoredClaims::note_stored(const std::string& location) {
  if (lost_.withdraw(location)) unsaved_ = true;
  if (is_watched_.erase(location) > 0) unsaved_ = true;
}

void UnstoredClaims::note_vanished(const std::string& location) {
  if (is_watched_.erase(location) == 0) return;
  unsaved_ = true;
  // A crash in save() can leave it in both files.
  if (std::ranges::count(lost_.details(), location) == 0) lost_.add(location);
}

void UnstoredClaims::release(const std::string& location) {
  if (const auto found = is_watched_.find(location); found != is_watched_.end()) found->second = false;
}

// The intake replaces a message that it holds if that is read again, and never acknowledges the earlier receipt.
void UnstoredClaims::await(const std::string& location, std::string receipt, std::size_t messages) {
  std::erase_if(awaited_, [&](const auto& entry) { return entry.second.location == location; });
  awaited_.emplace(std::move(receipt), Awaited{location, messages});
}

void UnstoredClaims::acknowledge(const Incoming& message) {
  const auto found = awaited_.find(message.receipt);
  if (found == awaited_.end() || --found->second.messages > 0) return;
  note_stored(found->second.location);
  awaited_.erase(found);
}

void UnstoredClaims::look_for_lost(FileSystem& fs) {
  std::vector<std::string> gone;
  for (const auto& [location, is_watched] : is_watched_) {
    if (is_watched) continue;
    const auto found = fs.inspect(location);
    if (!found && found.error().kind == ErrorKind::not_found) gone.push_back(location);
  }
  for (const std::string& location : gone) note_vanished(location);
}

void UnstoredClaims::save(Nanoseconds now) {
  if (now < next_sync_ && (!unsaved_ || !save_error_.empty())) return;
  next_sync_ = now + kUnstoredSyncPause;
  // The notice first, so that a lost file is always in one of the two.
  Result<void> saved = lost_.sync();
  if (saved.ok() && unsaved_) saved = save_list();
  unsaved_ = !saved.ok();
  save_error_ = saved.ok() ? "" : saved.error().text;
}

Result<void> UnstoredClaims::save_list() {
  std::vector<std::string> entries;
  entries.reserve(is_watched_.size());
  for (const auto& entry : is_watched_) entries.push_back(entry.first);
  return file_.save(entries);
}

void UnstoredClaims::report(SourceStatus& status) const {
  report_lost_files(lost_, status);
  if (!save_error_.empty())
    status.alerts.push_back({"source_state_unsaved", "", "cannot save the list of claimed files: " + save_error_,
                             "make the state directory writable, or free disk space", Health::attention, false,
                             "files still pass, but a restart may miss a loss or report a false one"});
  if (load_error_.empty()) return;
  status.finds = 1;
  status.last_find = "cannot read the list of claimed files, so a removed one would not be noticed: " + load_error_;
}

}  // namespace holdfast
