// Removes the system's CAs from a TLS context of libnats, which always loads them and does not expose the context.
//
// Threads: any.
#pragma once

#include <functional>

namespace holdfast {

// Calls `create`, which must create one OpenSSL context on this thread, and leaves that context trusting no CA.
// Returns false if there is no such context; the caller must then not connect.
[[nodiscard]] bool create_without_system_cas(const std::function<void()>& create);

}  // namespace holdfast
