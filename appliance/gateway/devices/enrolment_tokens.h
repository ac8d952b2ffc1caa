// The gateway's enrolment tokens, and the keys that an operator has removed. A removed device still has its token and
// claims again, so `accept --all` must know it. Both are in one private file in the state directory.
//
// Threads: any. Changes are durable when they return.
#pragma once

#include <set>
#include <span>
#include <string>
#include <vector>

#include "forwarder/bundle/claim.h"
#include "spool/base/result.h"

namespace holdfast {

struct NamedToken {
  std::string name;
  EnrolmentToken token;
};

struct EnrolmentTokens {
  static constexpr std::size_t kMost = 32;  // each takes locked memory, and is tried on every claim

  std::vector<NamedToken> tokens;
  std::set<std::string> removed;  // fingerprints

  static std::string path(const std::string& state_dir) { return state_dir + "/enrolment-tokens"; }
  // A missing file has no tokens.
  static Result<EnrolmentTokens> read(const std::string& state_dir);

  // The id of the token that authenticates the claim, or an empty string.
  std::string id_for(const Claim& claim) const;
};

// Returns the new token's text. `exists` if the name is taken.
Result<std::string> create_enrolment_token(const std::string& state_dir, const std::string& name);
// `not_found` if there is none of that name.
Result<void> revoke_enrolment_token(const std::string& state_dir, const std::string& name);
// So that `gateway pending` marks their claims, and `accept --all` skips them.
Result<void> remember_removed_keys(const std::string& state_dir, std::span<const PublicKey> keys);

}  // namespace holdfast
