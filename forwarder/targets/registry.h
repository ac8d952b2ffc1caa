// The target types listed in types.def. The list is explicit because the linker drops self-registering objects from
// static libraries.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "forwarder/target_type.h"

namespace holdfast {

std::span<const TargetType> target_types();
// The feature that has this type, if the program was built without it. Otherwise empty.
std::string_view missing_feature_of_target(std::string_view type);
// The error about a configuration that needs a feature which this program lacks.
std::string missing_feature_text(std::string_view feature);

}  // namespace holdfast
