#include "forwarder/delivery/clock/clock_archive.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/text.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr const char* kClockArchiveDirectory = "spool/kept";
constexpr std::size_t kMostClockArchives = 64;   // 2 MiB, or a boot every ten minutes for a year
constexpr std::size_t kLoadedClockArchives = 3;  // neighbours overlap

std::string clock_archive_name(std::uint64_t number, std::uint64_t first_run, std::uint64_t last_run) {
  return fmt::format("clock-{:010}-{:010}-{:010}", number, first_run, last_run);
}

bool stops_clock_archive(const auto& result) {
  return !result && (result.error().kind == ErrorKind::io || result.error().kind == ErrorKind::unavailable);
}

}  // namespace

Result<void> ClockArchive::list() {
  if (is_listed_) return {};
  entries_.clear();
  const auto listed = files_.list(kClockArchiveDirectory, [this](std::string_view name, NameType) {
    const auto field = [name](std::size_t at) {
      return parse_decimal<std::uint64_t>(name.substr(std::min(at, name.size()), 10)).value_or(0);
    };
    if (name == clock_archive_name(field(6), field(17), field(28)))
      entries_[field(6)] = {fmt::format("{}/{}", kClockArchiveDirectory, name), field(17), field(28)};
    return true;
  });
  if (stops_clock_archive(listed)) return listed.error();
  is_listed_ = true;
  has_directory_ = listed.ok();
  return {};
}

// A damaged file has no boots.
Result<const ClockState*> ClockArchive::load(const Entry& entry) {
  if (const auto known = loaded_.find(entry.path); known != loaded_.end()) return &known->second;
  const auto bytes = read_file(files_, entry.path, 4 * kClockCopyBytes);
  if (stops_clock_archive(bytes)) return bytes.error();
  if (loaded_.size() == kLoadedClockArchives) loaded_.clear();
  ClockState& state = loaded_[entry.path];
  if (bytes) state = decode_clock_state(*bytes).value_or(ClockState());
  return &state;
}

Result<const BootTimes*> ClockArchive::find(std::uint64_t spool, RunTime at) {
  HOLDFAST_TRY(list());
  for (const auto& [number, entry] : entries_) {
    if (at.run < entry.first_run || at.run > entry.last_run) continue;
    const auto state = load(entry);
    if (!state) return state.error();
    const std::vector<BootTimes>& boots = (*state)->boots;
    const auto boot = std::ranges::lower_bound(boots, at.run, {}, &BootTimes::last_run);
    if ((*state)->spool == spool && boot != boots.end() && boot->first_run <= at.run && boot->can_date(at.boot_clock))
      return &*boot;
  }
  return static_cast<const BootTimes*>(nullptr);
}

Result<void> ClockArchive::save_oldest_fix(const ClockState& state) {
  const BootTimes& oldest = state.boots.front();
  if (oldest.fixes.empty() && oldest.estimates.empty()) return {};
  const Nanoseconds moment = oldest.fixes.empty() ? Nanoseconds(0) : oldest.fixes.front().after + Nanoseconds(1);
  const auto saved = find(state.spool, {oldest.last_run, moment});
  if (!saved) return saved.error();
  const bool is_saved = *saved != nullptr && (*saved)->uncorrected == oldest.uncorrected &&
                        (*saved)->estimates == oldest.estimates && (*saved)->unestimated == oldest.unestimated &&
                        (*saved)->unset == oldest.unset && (*saved)->true_time(moment) == oldest.true_time(moment);
  if (is_saved || !has_directory_) return {};
  const std::uint64_t number = entries_.empty() ? 1 : entries_.begin()->first + 1;
  const std::string name = clock_archive_name(number, oldest.first_run, state.boots.back().last_run);
  is_listed_ = false;
  Result<void> done = replace_file(files_, fmt::format("{}/{}", kClockArchiveDirectory, name),
                                   encode_clock_state(state), FileSync::content_and_name);
  if (done && entries_.size() >= kMostClockArchives) done = files_.remove(entries_.rbegin()->second.path);
  return stops_clock_archive(done) ? done : Result<void>();
}

}  // namespace holdfast
