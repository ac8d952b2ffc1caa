#include "forwarder/clients/nats/nats_trust.h"

#include <openssl/ssl.h>

namespace holdfast {
namespace {

thread_local void* newest_tls_context = nullptr;

void note_new_tls_context(void* context, void*, CRYPTO_EX_DATA*, int, long, void*) {
  newest_tls_context = context;
}

void note_freed_tls_context(void* context, void*, CRYPTO_EX_DATA*, int, long, void*) {
  if (context == newest_tls_context) newest_tls_context = nullptr;
}

}  // namespace

bool create_tls_context(NatsTrust trust, const std::function<void()>& create) {
  // OpenSSL tells the owner of an index about every context that is created or freed.
  static const int kIndex = SSL_CTX_get_ex_new_index(0, nullptr, note_new_tls_context, nullptr, note_freed_tls_context);
  newest_tls_context = nullptr;
  create();
  if (trust.system_cas && trust.checks_dates) return true;
  if (kIndex < 0 || newest_tls_context == nullptr) return false;
  auto* const context = static_cast<SSL_CTX*>(newest_tls_context);
  if (!trust.checks_dates && X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_NO_CHECK_TIME) != 1)
    return false;
  if (trust.system_cas) return true;
  X509_STORE* const empty = X509_STORE_new();
  if (empty == nullptr) return false;
  SSL_CTX_set_cert_store(context, empty);
  // As in libcurl, an intermediate CA is enough. Its root may be among those that were just removed.
  return X509_STORE_set_flags(empty, X509_V_FLAG_PARTIAL_CHAIN) == 1;
}

}  // namespace holdfast
