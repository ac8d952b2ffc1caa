// What a source with `relay` makes of a request's headers (BEHAVIOUR.md, "Relaying"). Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/http/http_message.h"

namespace holdfast {

// Whether it is a credential for the server, and not one for a proxy or of the connection.
bool is_relayed_credential(const Header& header);

// Headers that other sources drop, but by which a server may choose the version of its API.
bool describes_client(std::string_view name);

// Removes the headers that `Connection` names, which are for the next hop alone (RFC 9110, section 7.6.1). holdfast is
// that hop, so it keeps those that it reads itself: the message's id, its priority and the body's encoding.
void remove_hop_by_hop_headers(std::vector<Header>& headers);

// Separates two producers that use the same Idempotency-Key. It covers the method and the headers, except those that
// usually change with each attempt. It is part of record keys, so it must never change.
std::string sender_hash(const ServerRequest& request);

}  // namespace holdfast
