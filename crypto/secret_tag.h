// A public name for a secret that may be a weak password. It is the same on every device, and it is part of idempotency
// keys, so it must never change (spool/IDENTITY.md, "request").
//
// Threads: any.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

// 16 hexadecimal digits of Argon2id, so that each guess at the secret costs 4 MiB and some milliseconds. So does the
// first call for a secret; the results for the latest 16,384 are remembered.
std::string secret_tag(std::string_view secret);

}  // namespace holdfast
