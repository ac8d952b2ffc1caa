// A message's identity, with a tag in place of each credential of its query (spool/IDENTITY.md, "request"). Two
// producers that differ only in their credentials thus keep their own keys, and no key shows a credential.
//
// Threads: any.
#pragma once

#include <string_view>
#include <variant>

#include "spool/record/identity.h"

namespace holdfast {

std::variant<Identity, Reason> public_identity(const IdentityRule& rule, std::string_view site,
                                               const Envelope& envelope);

}  // namespace holdfast
