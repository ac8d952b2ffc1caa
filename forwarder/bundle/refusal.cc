#include "forwarder/bundle/refusal.h"

#include "forwarder/former_site.h"

namespace holdfast {
namespace {

constexpr std::chrono::seconds kEnrolmentBackoff{10};

constexpr auto kLastRefusal = static_cast<std::uint64_t>(Refusal::refill_unknown);

// The refusals come first, in the order of their numbers.
constexpr Code kBundleCodes[] = {
    {"not_a_bundle", "the data is not a bundle", "check that nothing else uses the gateway's subject"},
    {"bundle_version", "the gateway runs an older release than this device", "upgrade the gateway"},
    {"bundle_truncated", "the bundle is incomplete", "", CodeKind::outage},
    {"bundle_altered", "the bundle was damaged or altered", ""},
    {"bundle_malformed", "the bundle's content is invalid", "report this as a bug"},
    {"bundle_too_large", "the bundle expands beyond its declared size or the limit", "check the device"},
    {"gateway_key_unknown", "the gateway does not have the key in gateway_key",
     "install the gateway's current public key"},
    {"device_unknown", "the gateway does not know this device's key", "add the key to the gateway's devices file",
     CodeKind::plain, FailureScope::unknown, kEnrolmentBackoff},
    {kSiteRefused, "the device's key is not enrolled for its site, or its records have another device's site",
     "the gateway's log names both sites and the remedy", CodeKind::plain, FailureScope::site, kEnrolmentBackoff},
    {"gateway_busy", "the gateway is overloaded or short of space",
     "if this persists, add gateways or check their targets", CodeKind::outage},
    {"receipt_forged", "the reply is not an authentic receipt", "check that only gateways use the gateway's subject"},
    {"receipt_foreign", "the receipt is for another device or from another gateway", "check who else replies"},
    {"receipt_stale", "the receipt is for another bundle", "check who else replies"},
    {"receipt_malformed", "the receipt cannot be read", "upgrade this device"},
    {"refill_unknown", "the gateway has no request for these copies", "if this persists, check the device's disk"},
    {kSubjectForbidden, "the gateway does not allow this subject for the device",
     "allow it with `holdfast gateway subjects`"},
    {kGatewayNoRoute, "no route at the gateway matches the subject", "add a [[route]] there"},
    {kPartsCacheFull, "the gateway has no space for a large record",
     "check its targets, its disk and the limits of its parts_dir", CodeKind::plain, FailureScope::size},
    {kPartsCacheFailed, "the gateway cannot keep the parts of a large record", "check its parts_dir, and see its log",
     CodeKind::plain, FailureScope::size},
};

}  // namespace

const Code& refusal_code(Refusal refusal) {
  return bundle_codes()[static_cast<std::size_t>(refusal) - 1];
}

std::optional<Refusal> refusal_from_number(std::uint64_t number) {
  return number >= 1 && number <= kLastRefusal ? std::optional(static_cast<Refusal>(number)) : std::nullopt;
}

bool is_refused_on_arrival(std::string_view code) {
  for (const Refusal refusal :
       {Refusal::bundle_version, Refusal::gateway_key_unknown, Refusal::device_unknown, Refusal::site_refused}) {
    if (code == refusal_code(refusal).code) return true;
  }
  return code == kSubjectForbidden || code == kGatewayNoRoute || code_named(code).scope == FailureScope::size;
}

std::span<const Code> bundle_codes() {
  return kBundleCodes;
}

}  // namespace holdfast
