// Chooses the file of CA certificates with which a client verifies its server.
#pragma once

#include <string>

namespace holdfast {

// `tls_ca` if it is set, else `fallback`. In the portable build, whose host may keep its certificates anywhere, the
// file that the launcher names in SSL_CERT_FILE replaces `fallback`.
std::string ca_file(const std::string& tls_ca, const char* fallback);

}  // namespace holdfast
