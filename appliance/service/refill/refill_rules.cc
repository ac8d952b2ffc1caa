#include "appliance/service/refill/refill_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <random>

#include "forwarder/refill_claims.h"

namespace holdfast {

RefillId new_refill_id(bool replaces) {
  std::random_device source;
  for (;;) {
    const RefillId id = std::uniform_int_distribution<RefillId>(1, std::numeric_limits<RefillId>::max())(source);
    if (replaces) return kReplacingIdPrefix | (id & ~kReplacingIdMask);
    if (!is_replacing(id) && !keeps_claims(id)) return id;
  }
}

Result<std::string> replaced_in(const TargetConfig& target) {
  const Result<std::string> replaced = target.factory->replaced_by_refill();
  return replaced ? replaced : within("target \"" + target.name + "\" cannot honour --replace", replaced.error());
}

Result<void> check_refill_target(const std::vector<TargetConfig>& targets, const std::string& name,
                                 bool allow_repeats) {
  const auto refuse = [&](std::string_view why) {
    return Error{ErrorKind::invalid, fmt::format("target \"{}\" {}", name, why)};
  };
  const auto target = std::ranges::find(targets, name, &TargetConfig::name);
  if (target == targets.end()) return refuse("not found; `holdfast target list` shows the names");
  if (target->traits().gateway) return refuse("is a gateway; ask at the hub, with `holdfast refill start --site SITE`");
  if (target->ignores_repeats || allow_repeats) return {};
  return refuse(
      "may store a repeated record twice, or let it replace a newer one. If it does neither, set ignores_repeats = "
      "true on it; to send anyway, add --allow-repeats");
}

}  // namespace holdfast
