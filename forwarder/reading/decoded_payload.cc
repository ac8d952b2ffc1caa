#include "forwarder/reading/decoded_payload.h"

#include "forwarder/encoding/expansion.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"

namespace holdfast {

std::string payload_encoding(const Envelope& envelope) {
  std::string codings;
  for (const Header& header : envelope.headers) {
    if (!equal_ignoring_case(header.name, "Content-Encoding")) continue;
    if (header.value.empty() || equal_ignoring_case(header.value, "identity")) continue;
    codings.append(codings.empty() ? "" : ", ").append(header.value);
  }
  return codings.empty() || envelope.payload.empty() || payload_is_query(envelope) ? std::string() : codings;
}

std::optional<Bytes> decoded_payload(const Envelope& envelope) {
  constexpr std::size_t kMostExpandedBytes = std::size_t{64} << 20;
  const std::string name = in_lower_case(payload_encoding(envelope));
  if (name.empty()) return envelope.payload;
  const ExpandFunction expand = name == "zstd" ? expand_zstd : name == "deflate" ? expand_deflate : expand_gzip;
  Bytes expanded;
  if (expand(envelope.payload, collect_into(expanded, kMostExpandedBytes)) != Expansion::complete) return std::nullopt;
  return expanded;
}

}  // namespace holdfast
