// `holdfast preview`: runs an input through the configured source, routes and targets, without a spool or a connection.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "appliance/base/json.h"
#include "appliance/cli/setup/send.h"
#include "spool/due.h"

namespace holdfast {

// The report, whose fields are in appliance/cli/JSON_REPORTS.md. It lists the first `limit` messages, and judges all.
// An error means that an argument is wrong. A configuration without sources is a gateway's.
Result<Json> preview_messages(const Config& config, const SendOptions& options, std::uint64_t limit,
                              const std::function<void(const std::string&)>& warn);

// For a record that the spool has queued: the fields `time`, `reason`, `detail` and `targets` of a message in that
// report, for one target only. `config` outlives the result.
using RecordPreview = std::function<Json(DueRecord)>;
RecordPreview record_preview(const Config& config, const std::string& target);

}  // namespace holdfast
