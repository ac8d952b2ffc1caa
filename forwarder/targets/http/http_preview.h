// The request that a record would become, with its secrets masked. It reads no secret file.
#pragma once

#include "forwarder/settings/config_table.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/http/http_options.h"

namespace holdfast {

// `options` without what the target's table `in` takes from environment variables for its URL and headers.
HttpTargetOptions with_variables_masked(HttpTargetOptions options, ConfigTable& in);

// `masked` is the result of with_variables_masked().
TargetPreview preview_http(const HttpTargetOptions& options, HttpTargetOptions masked, const Delivery& delivery);

}  // namespace holdfast
