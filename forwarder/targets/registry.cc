#include "forwarder/targets/registry.h"

#include <algorithm>

namespace holdfast {

#define HOLDFAST_TARGET(name) TargetType name##_target_type();
#include "forwarder/targets/types.def"
#undef HOLDFAST_TARGET

std::span<const TargetType> target_types() {
  static const TargetType kTypes[] = {
#define HOLDFAST_TARGET(name) name##_target_type(),
#include "forwarder/targets/types.def"
#undef HOLDFAST_TARGET
  };
  return kTypes;
}

const Code* find_type_code(const CodeFilter& matches) {
  for (const TargetType& type : target_types()) {
    if (const auto found = std::ranges::find_if(type.codes, matches); found != type.codes.end()) return &*found;
  }
  return nullptr;
}

}  // namespace holdfast
