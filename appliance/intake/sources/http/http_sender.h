// `holdfast send` for an HTTP source: posts to the listener on this device, with the first token of its token file.
#pragma once

#include <memory>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/http/http_source_options.h"

namespace holdfast {

Result<std::unique_ptr<Sender>> make_http_sender(const HttpSourceOptions& options);

}  // namespace holdfast
