#include "appliance/service/config/feature_registry.h"

#include <vector>

#include "forwarder/settings/built_features.h"
#include "forwarder/targets/registry.h"

namespace holdfast {
namespace {

void refuse_section(ConfigTable& top, std::string_view section, std::string_view feature) {
  if (!section.empty() && top.has(section)) top.complain(section, missing_feature_text(feature));
}

}  // namespace

std::span<const FeatureType> feature_types() {
  static const std::vector<FeatureType> types = [] {
    std::vector<FeatureType> built;
#define HOLDFAST_FEATURE(function, feature, section) \
  if constexpr (is_built(#feature)) built.push_back(function());
#include "appliance/service/config/features.def"
#undef HOLDFAST_FEATURE
    return built;
  }();
  return types;
}

void read_feature_sections(ConfigTable& top, Config& config) {
#define HOLDFAST_FEATURE(function, feature, section) \
  if (!is_built(#feature)) refuse_section(top, section, #feature);
#include "appliance/service/config/features.def"
#undef HOLDFAST_FEATURE
  for (const FeatureType& type : feature_types()) {
    if (type.read != nullptr) type.read(top, config);
  }
}

void validate_features(const Config& config, Findings& findings) {
  for (const FeatureType& type : feature_types()) {
    if (type.validate != nullptr) type.validate(config, findings);
  }
}

void check_feature_files(const Config& config, Findings& findings) {
  for (const FeatureType& type : feature_types()) {
    if (type.check_environment != nullptr) type.check_environment(config, findings);
  }
}

}  // namespace holdfast
