#include "appliance/service/config/source_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <mutex>

#include "appliance/intake/present_files.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/service/config/route_reach.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/reading/source_time.h"

namespace holdfast {
namespace {

constexpr std::chrono::seconds kFileCallLimit{3};  // less than `holdfast sync` waits for a source's first response

struct LateFileCalls {
  std::mutex mutex;
  std::map<std::string, BoundedCall> by_place;
};

LateFileCalls* late_file_calls() {
  static auto* const late = new LateFileCalls;  // never destroyed, because a call can return during the exit
  return late;
}

template <typename Use>
auto with_late_file_calls(const Use& use) {
  LateFileCalls* const late = late_file_calls();
  const std::lock_guard lock(late->mutex);
  std::erase_if(late->by_place, [](const auto& entry) { return BoundedCall(entry.second).wait_until(Moment()); });
  return use(late->by_place);
}

void check_unread_time(const Config& config, const SourceConfig& source, const SourceWithFiles& files,
                       Findings& findings) {
  const auto found = file_call_result(source.factory->address(), [source, &files] { return files.unread_time(); });
  const std::optional<UnreadTime> time = found.value_or(std::nullopt);
  if (!time) return;
  const auto dating = std::ranges::find_if(config.targets, [&](const TargetConfig& target) {
    return reaches(config, source, target) && target.factory->dates(as_bytes(time->payload));
  });
  if (dating == config.targets.end()) return;
  findings.error(
      source.lines.of("own_time"), "source.own_time",
      fmt::format("the rows of {} have a time in {}, which target {} would replace with the time of reading; "
                  R"(run `holdfast add --complete {}`, or set own_time = "ignored" if that is wanted)",
                  time->path, time->fields, dating->name, source.name));
}

}  // namespace

bool run_file_call(const std::string& place, std::function<void()> work) {
  if (with_late_file_calls([&](const auto& calls) { return calls.contains(place); })) return false;
  auto started = BoundedCall::start(std::move(work));
  if (!started) return false;
  BoundedCall& call = *started;
  if (call.wait_until(std::chrono::steady_clock::now() + kFileCallLimit)) return true;
  with_late_file_calls([&](auto& calls) { calls.emplace(place, call); });
  return false;
}

bool has_late_file_call() {
  return with_late_file_calls([](const auto& calls) { return !calls.empty(); });
}

bool check_source_files(const SourceConfig& source, Findings& findings) {
  auto checked = file_call_result(source.factory->address(), [source, findings]() mutable {
    source.factory->check_environment(source.lines, findings);
    return findings;
  });
  if (!checked) return false;
  findings = *std::move(checked);
  return true;
}

void check_present_times(const Config& config, const SourceConfig& source, Findings& findings) {
  const SourceWithFiles* files = source.files;
  if (files == nullptr) return;
  if (source.time == nullptr) return check_unread_time(config, source, *files, findings);
  const std::optional<TimeTrial> trial =
      file_call_result(source.factory->address(), [source, files] { return files->try_times(*source.time); });
  if (!trial || trial->without_zone.empty()) return;
  const bool is_csv = source.time->has_columns();
  findings.error(source.lines.of(is_csv ? "csv" : "time"), is_csv ? "source.csv.time_zone" : "source.time_zone",
                 "is missing, and the times in " + trial->without_zone +
                     R"( have no offset; set it to their zone, like "Europe/Berlin" or "UTC")");
}

}  // namespace holdfast
