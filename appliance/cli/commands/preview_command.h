// The text of `holdfast preview`, for other commands.
#pragma once

#include <string>

#include "appliance/base/json.h"

namespace holdfast {

// The result of a RecordPreview (appliance/cli/setup/preview.h) as indented lines.
std::string record_preview_text(const Json& preview);

}  // namespace holdfast
