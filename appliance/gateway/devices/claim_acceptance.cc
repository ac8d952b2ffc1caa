#include "appliance/gateway/devices/claim_acceptance.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "spool/base/error_code.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

std::string changed_site_text(const PendingClaim& claim) {
  return fmt::format("its site was listed as {} and is now {}; accept its fingerprint with --site", claim.listed_site,
                     claim.site);
}

}  // namespace

std::vector<std::string> doubts_about_claims(std::span<const PendingClaim> pending, const DeviceTable& table) {
  std::map<std::string_view, std::size_t> claims_by_site;
  for (const PendingClaim& claim : pending) ++claims_by_site[claim.site];
  std::vector<std::string> doubts;
  doubts.reserve(pending.size());
  for (const PendingClaim& claim : pending) {
    doubts.emplace_back(claim.was_removed                                  ? "removed earlier"
                        : !claim.listed_site.empty()                       ? "site was " + claim.listed_site
                        : !check_new_site(claim.site)                      ? "site not allowed"
                        : table.has_key_site(escape_component(claim.site)) ? "site already enrolled"
                        : claims_by_site[claim.site] > 1                   ? "site claimed by several"
                                                                           : "");
  }
  return doubts;
}

Result<ClaimAcceptance> accept_named_claims(std::span<const PendingClaim> pending,
                                            std::span<const std::string> fingerprints, const AcceptOptions& options,
                                            DevicesFile& file) {
  ClaimAcceptance result;
  for (std::size_t index = 0; index < fingerprints.size(); ++index) {
    const auto is_named = [&](const auto& entry) { return names_key(fingerprints[index], entry.key); };
    if (std::ranges::any_of(result.accepted, is_named)) continue;
    if (std::ranges::count_if(pending, is_named) != 1) {
      const bool enrolled = std::ranges::any_of(file.table().devices(), is_named);
      return Error{enrolled ? ErrorKind::exists : ErrorKind::not_found,
                   fmt::format("fingerprint {} {}", index + 1,
                               enrolled ? "is already enrolled; see `holdfast gateway list`"
                                        : "is not that of a pending claim; copy it from `holdfast gateway pending`")};
    }
    PendingClaim claim = *std::ranges::find_if(pending, is_named);
    if (options.site.empty() && !claim.listed_site.empty())
      return Error{ErrorKind::exists, fmt::format("{}: {}", claim.key.fingerprint(), changed_site_text(claim))};
    if (!options.site.empty()) claim.site = options.site;
    if (std::ranges::count(result.accepted, claim.site, &PendingClaim::site) > 0)
      return Error{ErrorKind::exists, fmt::format("two of the claims are for the site {}; accept one", claim.site)};
    const auto added = file.add(claim.key, claim.site, options.subjects, options.use);
    if (!added) return with_kind(ErrorKind::exists, within(claim.key.fingerprint(), added.error()));
    result.accepted.push_back(std::move(claim));
  }
  return result;
}

ClaimAcceptance accept_token_claims(std::span<const PendingClaim> pending, const AcceptOptions& options,
                                    DevicesFile& file) {
  std::map<std::string_view, std::size_t> claims_by_site;
  for (const PendingClaim& claim : pending) {
    if (!claim.token.empty() && !claim.was_removed) ++claims_by_site[claim.site];
  }
  ClaimAcceptance result;
  for (const PendingClaim& claim : pending) {
    if (claim.token.empty() || (!options.token.empty() && claim.token != options.token)) continue;
    if (claim.was_removed) {
      result.skipped.push_back({claim, "it was removed earlier; to enrol it again, accept its fingerprint"});
    } else if (!claim.listed_site.empty()) {
      result.skipped.push_back({claim, changed_site_text(claim)});
    } else if (claims_by_site[claim.site] > 1) {
      result.skipped.push_back({claim, "several devices claim this site; accept the right one by its fingerprint"});
    } else if (const auto added = file.add(claim.key, claim.site, options.subjects, SiteUse::first_key); !added) {
      result.skipped.push_back({claim, added.error().text});
    } else {
      result.accepted.push_back(claim);
    }
  }
  return result;
}

}  // namespace holdfast
