#include "forwarder/targets/registry.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "forwarder/clients/point_encoder.h"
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

std::string missing_feature_text(std::string_view feature) {
  return fmt::format("needs the feature \"{}\", which this program was built without; use a full build of holdfast",
                     feature);
}

std::shared_ptr<const PointEncoder> read_point_encoder_if_built(ConfigTable& target, const std::string& site) {
  if constexpr (is_built("points")) return read_point_encoder(target, site);
  if (target.has("point")) target.complain("point", missing_feature_text("points"));
  return nullptr;
}

const Code* find_type_code(const CodeFilter& matches) {
  for (const TargetType& type : target_types()) {
    if (const auto found = std::ranges::find_if(type.codes, matches); found != type.codes.end()) return &*found;
  }
  return nullptr;
}

}  // namespace holdfast
