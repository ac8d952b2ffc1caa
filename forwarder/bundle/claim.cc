#include "forwarder/bundle/claim.h"

#include <algorithm>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/settings/rules.h"
#include "spool/columns/varint.h"

namespace holdfast {
namespace {

constexpr std::string_view kClaimMagic = "HFCL", kClaimProofLabel = "holdfast/1 claim";
constexpr std::string_view kEnrolmentTokenPrefix = "holdfast-enrol-1:";
constexpr std::uint8_t kClaimVersion = 1;
constexpr std::size_t kClaimHeaderBytes = 69, kLongestClaimedSite = 64, kProvisionalSiteDigits = 8;
static_assert(kMaxClaimBytes == kClaimHeaderBytes + 1 + kLongestClaimedSite + sizeof(ClaimProof) + Channel::kTagBytes);

OrRefusal<Claim> with_claim_body(Claim claim, ByteView body) {
  VarintReader in(body);
  claim.site = in.text(kLongestClaimedSite);
  if (!in.done()) std::ranges::copy(in.raw(sizeof(ClaimProof)), claim.proof.emplace().begin());
  if (!in.done() || !is_printable_word(claim.site, kLongestClaimedSite, "/")) return Refusal::bundle_malformed;
  return claim;
}

}  // namespace

std::optional<EnrolmentToken> EnrolmentToken::parse(std::string_view text) {
  if (!text.starts_with(kEnrolmentTokenPrefix)) return std::nullopt;
  text.remove_prefix(kEnrolmentTokenPrefix.size());
  std::array<std::uint8_t, SecretKey::kSize> secret{};
  std::optional<EnrolmentToken> token;
  if (read_hex(text, secret)) token.emplace(SecretKey::copy_of(secret));
  wipe(secret);
  return token;
}

std::string EnrolmentToken::text() const {
  return std::string(kEnrolmentTokenPrefix) + to_hex(secret_.bytes());
}

ClaimProof EnrolmentToken::proof_for(const Claim& claim) const {
  VarintWriter bound;
  bound.raw(as_bytes(kClaimProofLabel));
  bound.raw(claim.key.bytes);
  bound.raw(claim.gateway);
  bound.raw(as_bytes(claim.site));
  ClaimProof proof{};
  std::copy_n(hmac_sha256(secret_.bytes(), bound.bytes()).begin(), proof.size(), proof.begin());
  return proof;
}

bool EnrolmentToken::authenticates(const Claim& claim) const {
  return claim.proof && same_mac({*claim.proof}, {proof_for(claim)});
}

bool is_claim(ByteView message) {
  return as_text(message).starts_with(kClaimMagic);
}

Bytes seal_claim(const KeyPair& device, const PublicKey& gateway, const std::string& site, const EnrolmentToken* token,
                 const Nonce& nonce) {
  const Claim claim{device.public_key(), gateway.id(), site};
  VarintWriter body;
  body.text(site);
  if (token != nullptr) body.raw(token->proof_for(claim));
  Bytes message;
  ByteWriter out(message);
  out.raw(as_bytes(kClaimMagic));
  out.u8(kClaimVersion);
  out.raw(claim.key.bytes);
  out.raw(claim.gateway);
  out.raw(nonce);
  Channel(ChannelSide::device, device, gateway).encrypt(body.bytes(), nonce, message);
  return message;
}

OrRefusal<Claim> open_claim(const KeyPair& gateway, ByteView message) {
  if (!is_claim(message)) return Refusal::not_a_bundle;
  ByteReader in(message.subspan(kClaimMagic.size()));
  if (const std::uint8_t version = in.u8(); in.good() && version != kClaimVersion) return Refusal::bundle_version;
  if (message.size() < kClaimHeaderBytes + Channel::kTagBytes) return Refusal::bundle_truncated;
  if (message.size() > kMaxClaimBytes) return Refusal::bundle_too_large;
  Claim claim;
  Nonce nonce{};
  std::ranges::copy(in.raw(claim.key.bytes.size()), claim.key.bytes.begin());
  std::ranges::copy(in.raw(claim.gateway.size()), claim.gateway.begin());
  std::ranges::copy(in.raw(nonce.size()), nonce.begin());
  if (claim.gateway != gateway.public_key().id()) return Refusal::gateway_key_unknown;
  // A channel cannot be made with a key that parse() refuses.
  if (!PublicKey::parse(claim.key.text())) return Refusal::bundle_altered;
  const auto body = Channel(ChannelSide::gateway, gateway, claim.key)
                        .decrypt(message.first(kClaimHeaderBytes), message.subspan(kClaimHeaderBytes), nonce);
  if (!body) return Refusal::bundle_altered;
  return with_claim_body(std::move(claim), *body);
}

std::string provisional_site(std::string_view prefix, const PublicKey& key) {
  return std::string(prefix) + '-' + key.fingerprint().substr(0, kProvisionalSiteDigits);
}

bool is_provisional_site(std::string_view site, const PublicKey& key) {
  return site.ends_with(provisional_site("", key));
}

}  // namespace holdfast
