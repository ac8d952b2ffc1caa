// The messages that an HTTP source would make of the request of `holdfast send`. It reads no token.
#pragma once

#include "appliance/intake/sender.h"
#include "appliance/intake/source_preview.h"
#include "appliance/intake/sources/http/http_source_options.h"

namespace holdfast {

Result<void> preview_http_source(const HttpSourceOptions& options, OutgoingMessage message, SourcePreview& preview);

}  // namespace holdfast
