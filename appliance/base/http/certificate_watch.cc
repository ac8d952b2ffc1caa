#include "appliance/base/http/certificate_watch.h"

#include <fmt/format.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <ctime>

#include "forwarder/settings/quantity.h"
#include "spool/base/clock.h"

namespace holdfast {
namespace {

constexpr std::chrono::seconds kCertificateNotice = std::chrono::days(14);

// In seconds since 1970, because a certificate can end in the year 9999.
std::chrono::seconds end_of_certificate(const X509* certificate) {
  std::tm end{};
  if (certificate == nullptr || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) != 1)
    return std::chrono::seconds::max();
  const std::chrono::sys_days day = std::chrono::year(end.tm_year + 1900) / (end.tm_mon + 1) / end.tm_mday;
  return day.time_since_epoch() + std::chrono::hours(end.tm_hour) + std::chrono::minutes(end.tm_min) +
         std::chrono::seconds(end.tm_sec);
}

// An expired intermediate certificate fails the handshake too.
std::chrono::seconds end_of_chain(SSL_CTX* context) {
  std::chrono::seconds end = end_of_certificate(SSL_CTX_get0_certificate(context));
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, &chain);
  for (int index = 0; index < sk_X509_num(chain); ++index)
    end = std::min(end, end_of_certificate(sk_X509_value(chain, index)));
  return end;
}

}  // namespace

std::optional<Alert> CertificateWatch::alert() {
  const std::lock_guard lock(mutex_);
  SSL_CTX* const context = certificate_.current();
  if (context == nullptr) return std::nullopt;
  const auto now = std::chrono::floor<std::chrono::seconds>(system_clock().wall().since_1970);
  const std::chrono::seconds end = std::max(end_of_chain(context), std::chrono::seconds(0));
  if (end > now + kCertificateNotice) return std::nullopt;
  const bool has_expired = end < now;
  const std::string time = wall_text(Nanoseconds(end).count());
  return Alert{"certificate_expires",
               "",
               has_expired ? fmt::format("a certificate in {} expired at {}, so clients that check its dates cannot "
                                         "connect",
                                         path_, time)
                           : fmt::format("a certificate in {} expires at {}", path_, time),
               "renew it and replace the files, which needs no reload, or set the clock if it is wrong",
               Health::attention,
               has_expired};
}

}  // namespace holdfast
