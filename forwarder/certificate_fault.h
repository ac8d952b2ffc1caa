// Explains why a server's certificate was refused. A device without a clock battery or NTP refuses good certificates on
// their dates, so those explanations show what the local clock reads.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

inline constexpr const char* kCertificateRefused = "certificate_refused";

// The dates may be those of the server's certificate or of a CA in its chain.
enum class CertificateFault : std::uint8_t {
  unknown,  // the client library does not say, so it may be the dates
  not_yet_valid,
  expired,
  untrusted,  // or for another host
};

// `words` is a client library's error text, for which code_of_tls_words() gives kCertificateRefused.
CertificateFault certificate_fault_of(std::string_view words);

// The cause and the remedy. Reads the system's wall clock, as the TLS library did.
std::string certificate_fault_text(CertificateFault fault);

}  // namespace holdfast
