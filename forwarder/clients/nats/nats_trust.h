// Adjusts how a TLS context of libnats verifies the server. libnats always loads the system's CAs, always checks dates,
// and does not expose the context.
//
// Threads: any.
#pragma once

#include <functional>

namespace holdfast {

struct NatsTrust {
  bool system_cas = true;  // otherwise the context trusts no CA until one is loaded
  bool checks_dates = true;
};

// Calls `create`, which must create one OpenSSL context on this thread, and applies `trust` to that context.
// Returns false if that is needed and fails; the caller must then not connect.
[[nodiscard]] bool create_tls_context(NatsTrust trust, const std::function<void()>& create);

}  // namespace holdfast
