#include "appliance/intake/sources/registry.h"

#include <vector>

#include "forwarder/settings/built_features.h"

namespace holdfast {

#define HOLDFAST_SOURCE(name, feature) SourceType name##_source_type();
#include "appliance/intake/sources/types.def"
#undef HOLDFAST_SOURCE

std::span<const SourceType> source_types() {
  static const std::vector<SourceType> kTypes = [] {
    std::vector<SourceType> types;
#define HOLDFAST_SOURCE(name, feature) \
  if constexpr (is_built(#feature)) types.push_back(name##_source_type());
#include "appliance/intake/sources/types.def"
#undef HOLDFAST_SOURCE
    return types;
  }();
  return kTypes;
}

std::string_view missing_feature_of_source(std::string_view type) {
#define HOLDFAST_SOURCE(name, feature) \
  if (!is_built(#feature) && type == #name) return #feature;
#include "appliance/intake/sources/types.def"
#undef HOLDFAST_SOURCE
  return {};
}

}  // namespace holdfast
