#include "appliance/intake/sources/directory/files/lost_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "appliance/intake/drop_directory.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostNamedLostFiles = 10;  // an alert is one line of the log

std::string lost_file_names(const LossNotice& lost) {
  std::vector<std::pair<std::string_view, std::size_t>> losses_by_path;
  // The latest first, so that an alert which was never cleared still names a new loss.
  for (auto location = lost.details().rbegin(); location != lost.details().rend(); ++location) {
    std::string_view path = location->starts_with(kFollowedLossPrefix) ? *location : dropped_path_of(*location);
    while (path.starts_with('/')) path.remove_prefix(1);
    const auto known = std::ranges::find_if(losses_by_path, [&](const auto& entry) { return entry.first == path; });
    if (known != losses_by_path.end()) {
      ++known->second;
    } else if (!path.empty() && losses_by_path.size() < kMostNamedLostFiles) {
      losses_by_path.emplace_back(path, 1);
    }
  }
  std::string names;
  std::size_t named = 0;
  for (const auto& [path, losses] : losses_by_path) {
    names.append(named == 0 ? "" : ", ").append(printable_path(path));
    if (losses > 1) names += fmt::format(" ({} times)", losses);
    named += losses;
  }
  if (named == 0) return "at least one file";
  return lost.count() > named ? fmt::format("{} (and {} more)", names, count_text(lost.count() - named)) : names;
}

}  // namespace

std::string_view dropped_path_of(std::string_view location) {
  const std::string prefix = std::string(kClaimsDirectory) + '/';
  if (!location.starts_with(prefix) || !is_inner_path(location)) return {};
  const std::size_t slash = location.find('/', prefix.size());
  return slash == std::string_view::npos ? std::string_view() : location.substr(slash + 1);
}

void report_lost_files(const LossNotice& lost, SourceStatus& status) {
  if (lost.count() == 0) return;
  if (!lost.details().empty() && lost.details().back().starts_with(kFollowedLossPrefix)) {
    status.alerts.push_back(
        {"source_file_lost", "", lost_file_names(lost) + " was deleted or overwritten before all its lines were stored",
         "if you have a copy, put it back. If its name is in use again, choose another that `include` "
         "matches. Its stored lines may then be sent again. Keep rotated files in the directory until "
         "they are read, and let the logger end its last line. " +
             lost.how_to_clear(),
         Health::attention, true, "those lines may be lost", std::nullopt, lost.tally()});
    return;
  }
  status.alerts.push_back(
      {"source_file_lost", "", fmt::format("{} disappeared from {}", lost_file_names(lost), kClaimsDirectory),
       fmt::format("if the disk was removed, mount it again. If `directory` was changed, look in the old one's {0}. "
                   "Otherwise drop each file again, and keep other programs out of {0} (rsync: no --delete, or "
                   "--exclude={0}). {1}",
                   kClaimsDirectory, lost.how_to_clear()),
       Health::attention, true, "the content was not stored yet, so it may be lost", std::nullopt, lost.tally()});
}

void report_replaced_files(const LossNotice& replaced, SourceStatus& status) {
  if (replaced.count() == 0) return;
  const bool has_removal = std::ranges::any_of(
      replaced.details(), [](const std::string& entry) { return entry.starts_with(kRemovedFilePrefix); });
  const std::string names = lost_file_names(replaced);
  status.alerts.push_back(
      {"source_file_replaced", "",
       fmt::format("{}. The former content was not found",
                   has_removal ? names + " was removed or replaced" : "another file replaced " + names),
       "keep rotated files below the source's directory (logrotate: `olddir`). To send one, copy it there under an "
       "unused name that `include` matches. Its stored lines may then be sent again. " +
           replaced.how_to_clear(),
       Health::attention, true, "any lines that were added after holdfast had last read it are missing", std::nullopt,
       replaced.tally()});
}

}  // namespace holdfast
