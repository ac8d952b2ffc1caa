#include "appliance/sources/registry.h"

namespace holdfast {

#define HOLDFAST_SOURCE(name) SourceType name##_source_type();
#include "appliance/sources/types.def"
#undef HOLDFAST_SOURCE

std::span<const SourceType> source_types() {
  static const SourceType kTypes[] = {
#define HOLDFAST_SOURCE(name) name##_source_type(),
#include "appliance/sources/types.def"
#undef HOLDFAST_SOURCE
  };
  return kTypes;
}

}  // namespace holdfast
