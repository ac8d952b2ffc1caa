#include "appliance/sources/directory/lost_files.h"

#include <fmt/format.h>

#include "appliance/intake/drop_directory.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLostFilesAlertLasts = std::chrono::hours(24);  // a daily look at `status` sees it
constexpr std::uint64_t kMostNamedLostFiles = 10;                     // an alert is one line of the log

}  // namespace

void LostFiles::note(const std::vector<std::string>& paths, Nanoseconds now) {
  for (const std::string& path : paths) {
    if (now >= until_) *this = {};
    if (++count_ <= kMostNamedLostFiles) names_.append(names_.empty() ? "" : ", ").append(printable_path(path));
    until_ = now + kLostFilesAlertLasts;
  }
}

std::optional<Alert> LostFiles::alert(Nanoseconds now) const {
  if (now >= until_) return std::nullopt;
  const std::string more =
      count_ > kMostNamedLostFiles ? fmt::format(" (and {} more)", count_text(count_ - kMostNamedLostFiles)) : "";
  return Alert{
      "source_file_lost",
      "",
      fmt::format("another program removed {}{} from {} before holdfast had stored the content", names_, more,
                  kClaimsDirectory),
      fmt::format(
          "drop each file again, and keep other programs out of {0}; run rsync without --delete, or with --exclude={0}",
          kClaimsDirectory),
      Health::attention,
      true};
}

}  // namespace holdfast
