#include "forwarder/net/ca_file.h"

#include <cstdlib>

#include "spool/base/portable.h"

namespace holdfast {

std::string ca_file(const std::string& tls_ca, const char* fallback) {
  if (!tls_ca.empty()) return tls_ca;
  if (!is_portable()) return fallback;
  const char* named = std::getenv("SSL_CERT_FILE");
  return named != nullptr && *named != '\0' ? named : fallback;
}

}  // namespace holdfast
