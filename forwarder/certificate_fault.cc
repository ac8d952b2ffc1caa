#include "forwarder/certificate_fault.h"

#include "forwarder/settings/quantity.h"
#include "spool/base/clock.h"

namespace holdfast {

// The texts are OpenSSL's, and those of libpq and libmariadb for a wrong host name. For every other cause libpq says
// only "certificate verify failed".
CertificateFault certificate_fault_of(std::string_view words) {
  const auto mentions = [&](std::string_view part) { return words.find(part) != std::string_view::npos; };
  if (mentions("is not yet valid")) return CertificateFault::not_yet_valid;
  if (mentions("has expired")) return CertificateFault::expired;
  for (const char* cause : {"mismatch", "does not match", "self-signed", "self signed", "issuer certificate",
                            "Validation of SSL server certificate", "Hostname verification failed"}) {
    if (mentions(cause)) return CertificateFault::untrusted;
  }
  return CertificateFault::unknown;
}

std::string certificate_fault_text(CertificateFault fault) {
  const std::string clock = "by the local clock, which reads " + wall_text(system_clock().wall().since_1970.count());
  switch (fault) {
    case CertificateFault::not_yet_valid:
      return "the server's certificate is not valid yet " + clock +
             "; set the clock if it is wrong, or check the start dates of the certificate and its CA";
    case CertificateFault::expired:
      return "the server's certificate has expired " + clock +
             "; set the clock if it is wrong, or renew the certificate or its CA";
    case CertificateFault::untrusted:
      return "the server's certificate is untrusted or for another host; check its host name and tls_ca";
    case CertificateFault::unknown:
      break;
  }
  return "the server's certificate is untrusted, or not valid " + clock +
         "; check the clock, the certificate's dates and tls_ca";
}

}  // namespace holdfast
