// A producer's credentials among a record's headers. They stay in the encrypted record and in a bundle. Whatever else
// sends or shows headers must leave them out, unless it passes the producer's request on or is asked for one by name.
#pragma once

#include <algorithm>
#include <string_view>
#include <vector>

#include "spool/record/credential_rule.h"
#include "spool/record/envelope.h"

namespace holdfast {

// An HTTP source with `relay` puts this before the name of each credential, for an HTTP target with `relay`.
inline constexpr std::string_view kCredentialPrefix = "Holdfast-Credential-";
// A NATS listener adds this to a message with credentials, which has no stream to show where it came from.
inline constexpr std::string_view kNatsCredentialsHeader = "Holdfast-Nats-Credentials";

inline bool is_stored_credential(const Header& header) {
  return header.name.starts_with(kCredentialPrefix);
}

inline bool holds_credential(const Header& header) {
  return is_stored_credential(header) || is_credential(header.name, header.value);
}

inline std::vector<Header> without_credentials(std::vector<Header> headers) {
  std::erase_if(headers, holds_credential);
  return headers;
}

// A NATS target passes a NATS message on, so the consumer at the other end gets the publisher's credentials.
inline bool is_withheld_from_nats(const Header& header, const Envelope& envelope) {
  return is_stored_credential(header) ||
         (envelope.origin.stream.empty() && holds_credential(header) && !find_header(envelope, kNatsCredentialsHeader));
}

inline void mark_nats_credentials(std::vector<Header>& headers) {
  if (std::ranges::any_of(headers, holds_credential) &&
      std::ranges::count(headers, kNatsCredentialsHeader, &Header::name) == 0)
    headers.push_back({std::string(kNatsCredentialsHeader), "1"});
}

}  // namespace holdfast
