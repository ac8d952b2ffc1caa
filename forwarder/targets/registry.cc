#include "forwarder/targets/registry.h"

#include <algorithm>
#include <vector>

#include "forwarder/settings/built_features.h"

namespace holdfast {

#define HOLDFAST_TARGET(name, feature) TargetType name##_target_type();
#include "forwarder/targets/types.def"
#undef HOLDFAST_TARGET

std::span<const TargetType> target_types() {
  static const std::vector<TargetType> kTypes = [] {
    std::vector<TargetType> types;
#define HOLDFAST_TARGET(name, feature) \
  if constexpr (is_built(#feature)) types.push_back(name##_target_type());
#include "forwarder/targets/types.def"
#undef HOLDFAST_TARGET
    return types;
  }();
  return kTypes;
}

std::string_view missing_feature_of_target(std::string_view type) {
#define HOLDFAST_TARGET(name, feature) \
  if (!is_built(#feature) && type == #name) return #feature;
#include "forwarder/targets/types.def"
#undef HOLDFAST_TARGET
  return {};
}

const Code* find_type_code(const CodeFilter& matches) {
  for (const TargetType& type : target_types()) {
    if (const auto found = std::ranges::find_if(type.codes, matches); found != type.codes.end()) return &*found;
  }
  return nullptr;
}

}  // namespace holdfast
