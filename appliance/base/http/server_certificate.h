// The certificate and private key of a TLS listener, as PEM files.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "forwarder/net/file_stamp.h"
#include "spool/base/result.h"

struct ssl_ctx_st;

namespace holdfast {

struct FreeTlsContext {
  void operator()(ssl_ctx_st* context) const;
};
using TlsContext = std::unique_ptr<ssl_ctx_st, FreeTlsContext>;

// An OpenSSL context for TLS 1.2 and later. `unavailable`: the error names the file that cannot be used.
Result<TlsContext> load_server_certificate(const std::string& cert, const std::string& key);

// The context of a running listener, which follows changes to the files. Threads: one at a time.
class ServerCertificate {
 public:
  // An empty `cert` means no TLS.
  ServerCertificate(std::string cert, std::string key) : cert_(std::move(cert)), key_(std::move(key)) {}

  // Reads the files if they have changed. Errors are those of load_server_certificate().
  Result<void> load();
  // For a new connection, once load() has succeeded. Null without TLS.
  ssl_ctx_st* current();

 private:
  const std::string cert_, key_;
  TlsContext context_;
  std::pair<FileStamp, FileStamp> stamps_;
};

// A host that the certificate is valid for, as it is written in a URL.
Result<std::string> certificate_host(const std::string& cert);

}  // namespace holdfast
