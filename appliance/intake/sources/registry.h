// The source types listed in types.def.
#pragma once

#include <span>
#include <string_view>

#include "appliance/intake/source_type.h"

namespace holdfast {

std::span<const SourceType> source_types();
// The feature that has this type, if the program was built without it. Otherwise empty.
std::string_view missing_feature_of_source(std::string_view type);

}  // namespace holdfast
