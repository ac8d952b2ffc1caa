// `holdfast preview`: runs an input through the configured source, routes and targets, without a spool or a connection.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "appliance/base/json.h"
#include "appliance/cli/setup/send.h"

namespace holdfast {

// The report, whose fields are in docs/reference/json.md. It lists the first `limit` messages, and judges all. An error
// means that an argument is wrong. A configuration without sources is a gateway's.
Result<Json> preview_messages(const Config& config, const SendOptions& options, std::uint64_t limit,
                              const std::function<void(const std::string&)>& warn);

}  // namespace holdfast
