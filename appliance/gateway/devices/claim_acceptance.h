// Decides which pending claims `holdfast gateway accept` enrols, and adds them to the devices file. Saves nothing.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/devices/devices_file.h"
#include "appliance/gateway/devices/pending_claims.h"

namespace holdfast {

struct AcceptOptions {
  std::vector<std::string> subjects;  // from parse_allowed_subjects()
  std::string site{};                 // in place of the claimed one
  SiteUse use = SiteUse::first_key;
  std::string token{};  // only the claims of this token
};

struct SkippedClaim {
  PendingClaim claim;
  std::string why;
};

struct ClaimAcceptance {
  std::vector<PendingClaim> accepted;  // with the site under which they are enrolled
  std::vector<SkippedClaim> skipped;
};

// For each claim, why accepting it as it is needs thought or would fail; empty if nothing speaks against it.
std::vector<std::string> doubts_about_claims(std::span<const PendingClaim> pending, const DeviceTable& table);

// All of the named claims, or an error, after which `file` must not be saved.
Result<ClaimAcceptance> accept_named_claims(std::span<const PendingClaim> pending,
                                            std::span<const std::string> fingerprints, const AcceptOptions& options,
                                            DevicesFile& file);
// The claims with a token. Claims without one play no part, so they cannot block a site.
ClaimAcceptance accept_token_claims(std::span<const PendingClaim> pending, const AcceptOptions& options,
                                    DevicesFile& file);

}  // namespace holdfast
