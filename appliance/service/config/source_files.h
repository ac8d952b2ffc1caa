// Looks at a source's files from outside the source. They may be on a network share that hangs, so each look runs on a
// thread that can be abandoned (rule S3 in appliance/intake/sources/RULES.md).
//
// The C library's seteuid() and its relatives wait for every thread, so they must not follow a late call.
// Threads: any.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "appliance/service/config/config.h"

namespace holdfast {

// False if `work` has not returned after three seconds, so it must own all that it uses. Until it returns, further
// calls for that `place` fail at once.
bool run_file_call(const std::string& place, std::function<void()> work);
bool has_late_file_call();

// The same for work that has a result.
template <typename Work, typename Value = std::invoke_result_t<Work&>>
std::optional<Value> file_call_result(const std::string& place, Work work) {
  const auto result = std::make_shared<Value>();
  if (!run_file_call(place, [result, work = std::move(work)]() mutable { *result = work(); })) return std::nullopt;
  return std::move(*result);
}

// SourceFactory::check_environment(). False, without a finding, if the files do not respond.
bool check_source_files(const SourceConfig& source, Findings& findings);
// An error if its present files have local times and it has no zone, or have a time that it does not read and that a
// target would replace. Only `holdfast check` asks this: the service runs all the same. Files that do not respond cause
// no finding.
void check_present_times(const Config& config, const SourceConfig& source, Findings& findings);

}  // namespace holdfast
