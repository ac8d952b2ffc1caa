// The target types listed in types.def. The list is explicit because the linker drops self-registering objects from
// static libraries.
#pragma once

#include <span>

#include "forwarder/target_type.h"

namespace holdfast {

std::span<const TargetType> target_types();

}  // namespace holdfast
