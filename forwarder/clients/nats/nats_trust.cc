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

bool create_without_system_cas(const std::function<void()>& create) {
  // OpenSSL tells the owner of an index about every context that is created or freed.
  static const int kIndex = SSL_CTX_get_ex_new_index(0, nullptr, note_new_tls_context, nullptr, note_freed_tls_context);
  newest_tls_context = nullptr;
  create();
  if (kIndex < 0 || newest_tls_context == nullptr) return false;
  X509_STORE* const empty = X509_STORE_new();
  if (empty == nullptr) return false;
  SSL_CTX_set_cert_store(static_cast<SSL_CTX*>(newest_tls_context), empty);
  // As in libcurl, an intermediate CA is enough. Its root may be among those that were just removed.
  return X509_STORE_set_flags(empty, X509_V_FLAG_PARTIAL_CHAIN) == 1;
}

}  // namespace holdfast
