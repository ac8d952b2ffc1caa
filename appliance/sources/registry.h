// The source types listed in types.def.
#pragma once

#include <span>

#include "appliance/intake/source_type.h"

namespace holdfast {

std::span<const SourceType> source_types();

}  // namespace holdfast
