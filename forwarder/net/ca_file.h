// Chooses the file of CA certificates with which a client verifies its server.
#pragma once

#include <string>

namespace holdfast {

// `tls_ca` if it is set, else the file that SSL_CERT_FILE names, else `fallback`. Of the client libraries, only libnats
// reads that variable itself. The portable build's launcher sets it.
std::string ca_file(const std::string& tls_ca, const char* fallback);

}  // namespace holdfast
