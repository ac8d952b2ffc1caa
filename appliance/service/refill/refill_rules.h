// What local refills and a hub's requests to its sites have in common.
#pragma once

#include <string>
#include <vector>

#include "forwarder/refill.h"
#include "forwarder/target_type.h"

namespace holdfast {

// Why a refill with unchecked copies is incomplete (K13).
inline constexpr const char* kUncheckedGap = "records that the target knows only by their keys may still be missing";

// Random, and never 0. is_replacing() returns `replaces` for it.
RefillId new_refill_id(bool replaces = false);

// `invalid` if the target is unknown, is a gateway, or would store a repeat without `allow_repeats`.
Result<void> check_refill_target(const std::vector<TargetConfig>& targets, const std::string& name, bool allow_repeats);
// What --replace overwrites in the target. `invalid` if it cannot honour that option.
Result<std::string> replaced_in(const TargetConfig& target);

}  // namespace holdfast
