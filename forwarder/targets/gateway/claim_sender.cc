#include "forwarder/targets/gateway/claim_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "forwarder/bundle/claim_files.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/net/secret_file.h"
#include "spool/base/error_code.h"

namespace holdfast {

std::string ClaimSender::detail_for(std::string_view code) {
  if (code == refusal_code(Refusal::site_refused).code)
    return fmt::format(
        "the gateway does not accept this device's key for the site {}; correct `site` here, or the device's line at "
        "the hub, which `holdfast gateway list` shows",
        site_);
  if (code != refusal_code(Refusal::device_unknown).code) return "";
  if (!unknown_detail_.empty()) return unknown_detail_;
  const auto own = read_key_pair_file(key_file_);
  unknown_detail_ = fmt::format(
      "the gateway does not know this device's key; at the hub, enrol {} with `holdfast gateway accept {} --subjects "
      "LIST`, or add it to the devices file",
      site_, own ? own->public_key().fingerprint() : "FINGERPRINT");
  if (const auto token = read_enrolment_token(enrolment_token_path(gateway_key_)); !token)
    unknown_detail_ += ". Its enrolment token is not used: " + secret_problem(token.error());
  return unknown_detail_;
}

Outcome ClaimSender::explained(Outcome outcome) {
  if (outcome.kind != OutcomeKind::hold_target) return outcome;
  if (std::string detail = detail_for(outcome.state); outcome.detail.empty()) outcome.detail = std::move(detail);
  return outcome;
}

Result<void> ClaimSender::explained(Result<void> result) {
  const std::string detail = result ? "" : detail_for(result.error().code);
  if (detail.empty()) return result;
  return coded_error(result.error().kind, result.error().code, detail);
}

void ClaimSender::send_if_due(GatewayLink& link) {
  if (std::exchange(unknown_detail_, {}).empty() || !link.alive()) return;
  const std::array stamps{file_stamp(key_file_), file_stamp(gateway_key_),
                          file_stamp(enrolment_token_path(gateway_key_))};
  if (std::exchange(stamps_, stamps) != stamps) pause_ = due_at_ = Nanoseconds(0);
  if (clock_.monotonic() < due_at_) return;
  pause_ = std::clamp(2 * pause_, kFirstPause, kLongestPause);
  due_at_ = clock_.monotonic() + pause_;
  const auto claim = claim_of_device(key_file_, gateway_key_, site_);
  if (!claim) return;
  const auto request = link.send(*claim, false);
  while (request) {
    const auto responses = link.receive([] {});
    if (!responses || std::ranges::count(*responses, *request, &GatewayLink::Response::request) > 0) return;
  }
}

}  // namespace holdfast
