#include "appliance/gateway/devices/pending_claims.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <map>
#include <set>
#include <sstream>
#include <tuple>

#include "appliance/base/locked_file.h"
#include "appliance/gateway/devices/enrolment_tokens.h"
#include "forwarder/settings/rules.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxClaimsFileBytes = std::size_t{2} << 20;
constexpr const char *kTokenClaimsFile = "/claims-with-token", *kPlainClaimsFile = "/claims";
constexpr const char* kListedClaimsFile = "/claims-listed";
constexpr std::size_t kMostListedClaims = kMostTokenClaims + kMostPlainClaims;

struct StoredClaim {
  PublicKey key;
  std::string site;
  std::int64_t first_seen = 0;
  std::string token_id;
};
using StoredClaims = std::vector<StoredClaim>;  // the oldest first

// Lines are `PUBLIC_KEY SITE SECONDS [TOKEN_ID]`. Skips those that are damaged, expired or of enrolled keys.
StoredClaims parse_stored_claims(const std::string& text, const DeviceTable& enrolled, std::chrono::seconds now) {
  StoredClaims claims;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::string key_text;
    StoredClaim claim;
    std::istringstream(line) >> key_text >> claim.site >> claim.first_seen >> claim.token_id;
    const auto key = PublicKey::parse(key_text);
    if (!key || enrolled.find(key->id()) != nullptr || !is_printable_word(claim.site, kLongestEnrolledSite, "/") ||
        claim.first_seen < (now - kClaimLifetime).count())
      continue;
    claim.key = *key;
    claims.push_back(std::move(claim));
  }
  return claims;
}

std::string stored_claims_text(const StoredClaims& claims) {
  std::string text;
  for (const StoredClaim& claim : claims)
    text += fmt::format("{} {} {} {}\n", claim.key.text(), claim.site, claim.first_seen, claim.token_id);
  return text;
}

// A key has one claim in a list. Only its holder can make another, as after renaming the device.
void merge_claims(const StoredClaims& arrived, StoredClaims& claims) {
  std::map<PublicKey, std::size_t> places;
  for (std::size_t place = 0; place < claims.size(); ++place) places.emplace(claims[place].key, place);
  for (const StoredClaim& claim : arrived) {
    const auto [entry, is_new] = places.emplace(claim.key, claims.size());
    if (is_new) claims.push_back(claim);
    claims[entry->second].site = claim.site;
    claims[entry->second].token_id = claim.token_id;
  }
}

template <typename Change>
Result<void> change_claims_file(const std::string& path, const DeviceTable& enrolled, std::chrono::seconds now,
                                Change change) {
  const auto file = LockedFile::open(path, FileKind::state);
  if (!file) return file.error();
  const auto before = file->read(kMaxClaimsFileBytes);
  if (!before) return before.error();
  StoredClaims claims = parse_stored_claims(*before, enrolled, now);
  change(claims);
  const std::string after = stored_claims_text(claims);
  return after == *before ? Result<void>() : file->replace(after);
}

std::map<std::string, std::string> token_names_by_id(const EnrolmentTokens& tokens) {
  std::map<std::string, std::string> names;
  for (const NamedToken& entry : tokens.tokens) names.emplace(entry.token.id(), entry.name);
  return names;
}

}  // namespace

std::chrono::seconds PendingClaims::now() const {
  return std::chrono::duration_cast<std::chrono::seconds>(clock_.wall().since_1970);
}

Result<void> PendingClaims::add(std::span<const Claim> claims, const DeviceTable& enrolled) const {
  const auto tokens = EnrolmentTokens::read(state_dir_);
  if (!tokens) return tokens.error();
  StoredClaims with_token, plain;
  for (const Claim& claim : claims) {
    if (enrolled.find(claim.key.id()) != nullptr) continue;
    StoredClaim stored{claim.key, claim.site, now().count(), tokens->id_for(claim)};
    (stored.token_id.empty() ? plain : with_token).push_back(std::move(stored));
  }
  if (!plain.empty()) {
    HOLDFAST_TRY(change_claims_file(state_dir_ + kPlainClaimsFile, enrolled, now(), [&](StoredClaims& list) {
      merge_claims(plain, list);
      if (list.size() > kMostPlainClaims) list.erase(list.begin(), list.end() - kMostPlainClaims);
    }));
  }
  if (with_token.empty()) return {};
  bool is_full = false;
  HOLDFAST_TRY(change_claims_file(state_dir_ + kTokenClaimsFile, enrolled, now(), [&](StoredClaims& list) {
    merge_claims(with_token, list);
    if (list.size() <= kMostTokenClaims) return;
    const auto names = token_names_by_id(*tokens);
    std::erase_if(list, [&](const StoredClaim& claim) { return !names.contains(claim.token_id); });
    is_full = list.size() > kMostTokenClaims;
    if (is_full) list.resize(kMostTokenClaims);
  }));
  if (!is_full) return {};
  return Error{ErrorKind::full, fmt::format("{} claims with a token are pending, and further ones are dropped; accept "
                                            "them, or revoke the token if they are not your devices",
                                            kMostTokenClaims)};
}

Result<void> PendingClaims::note_listed(std::span<const PendingClaim> claims, const DeviceTable& enrolled) const {
  if (claims.empty()) return {};
  std::set<PublicKey> shown;
  StoredClaims latest;
  latest.reserve(claims.size());
  for (const PendingClaim& claim : claims) {
    shown.insert(claim.key);
    latest.push_back({claim.key, claim.listed_site.empty() ? claim.site : claim.listed_site, now().count(), ""});
  }
  return change_claims_file(state_dir_ + kListedClaimsFile, enrolled, now(), [&](StoredClaims& list) {
    std::erase_if(list, [&](const StoredClaim& claim) { return shown.contains(claim.key); });
    list.insert(list.end(), latest.begin(), latest.end());
    if (list.size() > kMostListedClaims) list.erase(list.begin(), list.end() - kMostListedClaims);
  });
}

Result<void> PendingClaims::forget(const DeviceTable& enrolled) const {
  for (const char* name : {kTokenClaimsFile, kPlainClaimsFile, kListedClaimsFile}) {
    const std::string path = state_dir_ + name;
    if (::access(path.c_str(), F_OK) == 0) HOLDFAST_TRY(change_claims_file(path, enrolled, now(), [](auto&) {}));
  }
  return {};
}

Result<std::vector<PendingClaim>> PendingClaims::read(const DeviceTable& enrolled) const {
  const auto tokens = EnrolmentTokens::read(state_dir_);
  if (!tokens) return tokens.error();
  const auto names = token_names_by_id(*tokens);
  std::map<PublicKey, PendingClaim> by_key;
  for (const char* file : {kPlainClaimsFile, kTokenClaimsFile}) {
    const auto text = read_state_file(state_dir_ + file, kMaxClaimsFileBytes);
    if (!text) return text.error();
    for (const StoredClaim& stored : parse_stored_claims(*text, enrolled, now())) {
      const auto name = names.find(stored.token_id);
      if (name == names.end() && by_key.contains(stored.key)) continue;
      by_key[stored.key] = {stored.key, stored.site, std::min(std::chrono::seconds(stored.first_seen), now()),
                            name == names.end() ? "" : name->second,
                            tokens->removed.contains(stored.key.fingerprint())};
    }
  }
  const auto listed = read_state_file(state_dir_ + kListedClaimsFile, kMaxClaimsFileBytes);
  if (!listed) return listed.error();
  for (const StoredClaim& stored : parse_stored_claims(*listed, enrolled, now())) {
    const auto claim = by_key.find(stored.key);
    if (claim != by_key.end() && claim->second.site != stored.site) claim->second.listed_site = stored.site;
  }
  std::vector<PendingClaim> claims;
  claims.reserve(by_key.size());
  for (auto& entry : by_key) claims.push_back(std::move(entry.second));
  std::ranges::sort(claims, {}, [](const PendingClaim& claim) { return std::tie(claim.site, claim.key.bytes); });
  return claims;
}

}  // namespace holdfast
