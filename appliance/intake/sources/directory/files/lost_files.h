// How a directory source names lost files in a LossNotice, and the alerts that list them.
#pragma once

#include <string>
#include <string_view>

#include "appliance/intake/source.h"
#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

// In a LossNotice, before the path of a followed file.
inline constexpr const char* kFollowedLossPrefix = "/";
// The same, in the second notice, for a file whose name was not used again.
inline constexpr const char* kRemovedFilePrefix = "//";

// The name of a source's second notice, which lists the followed files that were replaced during a stop.
inline std::string replaced_files_notice(const std::string& source) {
  return source + "+replaced";
}

// Where the file was dropped. Empty unless `location` is like ".holdfast/ID/PATH".
std::string_view dropped_path_of(std::string_view location);

// Each adds its alert, if the notice has a loss.
void report_lost_files(const LossNotice& lost, SourceStatus& status);
void report_replaced_files(const LossNotice& replaced, SourceStatus& status);

}  // namespace holdfast
