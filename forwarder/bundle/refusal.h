// Why a bundle or a receipt is refused as a whole. A refusal holds the device's target, and is never a verdict on a
// record. The numbers are on the wire and are never reused.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <variant>

#include "forwarder/code.h"

namespace holdfast {

enum class Refusal : std::uint8_t {
  not_a_bundle = 1,
  bundle_version = 2,
  bundle_truncated = 3,
  bundle_altered = 4,
  bundle_malformed = 5,
  bundle_too_large = 6,
  gateway_key_unknown = 7,
  device_unknown = 8,
  site_refused = 9,
  gateway_busy = 10,
  receipt_forged = 11,
  receipt_foreign = 12,
  receipt_stale = 13,
  receipt_malformed = 14,
  refill_unknown = 15,
};

// Its name, which is a status code, and what to do about it.
const Code& refusal_code(Refusal refusal);
std::optional<Refusal> refusal_from_number(std::uint64_t number);
// Those of all refusals, and the codes with which a gateway holds single subjects.
std::span<const Code> bundle_codes();

inline constexpr const char* kSubjectForbidden = "subject_forbidden";
inline constexpr const char* kGatewayNoRoute = "gateway_no_route";
inline constexpr const char* kPartsCacheFull = "parts_cache_full";
inline constexpr const char* kPartsCacheFailed = "parts_cache_failed";

// Whether a gateway gives this code only for records that it has passed to none of its targets.
bool is_refused_on_arrival(std::string_view code);

template <typename Value>
using OrRefusal = std::variant<Value, Refusal>;

}  // namespace holdfast
