// What a source that leaves payloads out (headers_only) cannot give: identities, columns, contents of files and
// requests that are made of them. Pure.
#pragma once

#include "appliance/config/config.h"
#include "forwarder/settings/config_finding.h"

namespace holdfast {

// What can never be is an error; what leaves something out, or is so for some messages only, a warning.
void check_omitted_payloads(const Config& config, Findings& findings);

}  // namespace holdfast
