// The certificate and private key of a TLS listener, as PEM files.
#pragma once

#include <memory>
#include <string>

#include "spool/base/result.h"

struct ssl_ctx_st;

namespace holdfast {

struct FreeTlsContext {
  void operator()(ssl_ctx_st* context) const;
};
using TlsContext = std::unique_ptr<ssl_ctx_st, FreeTlsContext>;

// An OpenSSL context for TLS 1.2 and later. `unavailable`: the error names the file that cannot be used.
Result<TlsContext> load_server_certificate(const std::string& cert, const std::string& key);

// A host that the certificate is valid for, as it is written in a URL.
Result<std::string> certificate_host(const std::string& cert);

}  // namespace holdfast
