// A claim: a device that the gateway does not know announces its public key and site (FORMAT.md, "Claims").
// A claim grants nothing. Pure, except for nonces and new tokens.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "crypto/key_pair.h"
#include "forwarder/bundle/refusal.h"

namespace holdfast {

// With a site of 64 characters and a proof.
inline constexpr std::size_t kMaxClaimBytes = 166;

using ClaimProof = std::array<std::uint8_t, 16>;

// Its sender has the private half of `key`. The site is only what the sender says.
struct Claim {
  PublicKey key;
  KeyId gateway{};
  std::string site;  // printable ASCII
  std::optional<ClaimProof> proof{};
};

// The secret with which the devices of one image authenticate their claims.
class EnrolmentToken {
 public:
  explicit EnrolmentToken(SecretKey secret) : secret_(std::move(secret)) {}
  // Takes exactly "holdfast-enrol-1:" and 64 hexadecimal digits.
  static std::optional<EnrolmentToken> parse(std::string_view text);
  // That text. The caller wipes it.
  std::string text() const;
  // 16 hexadecimal digits that do not reveal it.
  std::string id() const { return secret_.id(); }

  // Valid only for the claim's key, gateway and site.
  ClaimProof proof_for(const Claim& claim) const;
  bool authenticates(const Claim& claim) const;

 private:
  SecretKey secret_;
};

// Looks only at the magic.
bool is_claim(ByteView message);

// `token` may be null.
Bytes seal_claim(const KeyPair& device, const PublicKey& gateway, const std::string& site, const EnrolmentToken* token,
                 const Nonce& nonce = fresh_nonce());
// `gateway_key_unknown` if it is for another key, which costs no cryptography.
OrRefusal<Claim> open_claim(const KeyPair& gateway, ByteView message);

// The name that `holdfast init` gives a device whose operator chose none: `prefix`, '-' and eight digits of the key's
// fingerprint. A gateway may enrol such a device under any site.
std::string provisional_site(std::string_view prefix, const PublicKey& key);
bool is_provisional_site(std::string_view site, const PublicKey& key);

}  // namespace holdfast
