#include "appliance/intake/public_identity.h"

#include <algorithm>

#include "crypto/plain_digest.h"
#include "crypto/secret_tag.h"
#include "crypto/text.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// One for all, so that a request costs at most one slow hash. A signature differs in each request, and is too long to
// be guessed, so it gets a fast one.
std::string tag_of_credentials(const std::vector<std::string_view>& values) {
  constexpr std::size_t kShortestUnguessable = 32, kTagBytes = 8;
  const std::string joined = join_each(values, "&");
  if (std::ranges::all_of(values, [](std::string_view value) { return value.size() < kShortestUnguessable; }))
    return '~' + secret_tag(joined);
  const auto digest = blake2b_256({as_bytes(joined)});
  return '~' + to_hex(ByteView(digest).first(kTagBytes));
}

}  // namespace

std::variant<Identity, Reason> public_identity(const IdentityRule& rule, std::string_view site,
                                               const Envelope& envelope) {
  const bool covers_query = rule.strategy == Strategy::request
                                ? find_header(envelope, kIdempotencyKeyHeader).has_value()
                                : rule.strategy == Strategy::payload_hash && payload_is_query(envelope);
  const auto credentials = covers_query ? query_credentials(envelope) : std::vector<std::string_view>();
  if (credentials.empty()) return identify(rule, site, envelope);
  Envelope tagged = envelope;
  replace_query_credentials(tagged, tag_of_credentials(credentials));
  return identify(rule, site, tagged);
}

}  // namespace holdfast
