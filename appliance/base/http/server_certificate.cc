#include "appliance/base/http/server_certificate.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <array>

namespace holdfast {
namespace {

Error certificate_error(const std::string& text) {
  ERR_clear_error();
  return {ErrorKind::unavailable, text};
}

Error unreadable_certificate(const std::string& cert) {
  return certificate_error("cannot read a PEM certificate from " + cert + "; check the file and its permissions");
}

// Empty if the name is neither a host name nor an address.
std::string host_of(const GENERAL_NAME* name) {
  int type = 0;
  const auto* value = static_cast<const ASN1_STRING*>(GENERAL_NAME_get0_value(name, &type));
  if (type != GEN_DNS && type != GEN_IPADD) return "";
  const unsigned char* data = ASN1_STRING_get0_data(value);
  const int size = ASN1_STRING_length(value);
  if (type == GEN_DNS) {
    std::string host(data, data + size);
    if (host.starts_with('*')) host.front() = 'a';
    return host;
  }
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (size == 4) return ::inet_ntop(AF_INET, data, text.data(), text.size());
  return size == 16 ? '[' + std::string(::inet_ntop(AF_INET6, data, text.data(), text.size())) + ']' : "";
}

}  // namespace

void FreeTlsContext::operator()(SSL_CTX* context) const {
  SSL_CTX_free(context);
}

Result<TlsContext> load_server_certificate(const std::string& cert, const std::string& key) {
  TlsContext context(SSL_CTX_new(TLS_server_method()));
  if (!context) return certificate_error("cannot initialize TLS: out of memory");
  SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
  // Without this, an encrypted key makes OpenSSL ask for a password on the terminal.
  SSL_CTX_set_default_passwd_cb(context.get(), [](char*, int, int, void*) { return 0; });
  if (SSL_CTX_use_certificate_chain_file(context.get(), cert.c_str()) != 1) return unreadable_certificate(cert);
  if (SSL_CTX_use_PrivateKey_file(context.get(), key.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context.get()) != 1)
    return certificate_error("cannot use " + key + "; it must be the unencrypted PEM private key of " + cert);
  return context;
}

Result<void> ServerCertificate::load() {
  if (cert_.empty()) return {};
  const std::pair stamps(file_stamp(cert_), file_stamp(key_));
  if (context_ && stamps == stamps_) return {};
  stamps_ = stamps;
  auto loaded = load_server_certificate(cert_, key_);
  if (!loaded) return loaded.error();
  context_ = *std::move(loaded);
  return {};
}

SSL_CTX* ServerCertificate::current() {
  // During a renewal the two files may not match yet. The previous certificate then stays in use.
  (void)load();
  return context_.get();
}

Result<std::string> certificate_host(const std::string& cert) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> file(BIO_new_file(cert.c_str(), "r"), BIO_free);
  const std::unique_ptr<X509, decltype(&X509_free)> parsed(
      file ? PEM_read_bio_X509(file.get(), nullptr, nullptr, nullptr) : nullptr, X509_free);
  if (!parsed) return unreadable_certificate(cert);
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(parsed.get(), NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free);
  for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    if (std::string host = host_of(sk_GENERAL_NAME_value(names.get(), i)); !host.empty()) return host;
  }
  std::array<char, 256> name{};
  if (X509_NAME_get_text_by_NID(X509_get_subject_name(parsed.get()), NID_commonName, name.data(), name.size()) > 0)
    return std::string(name.data());
  return certificate_error(cert + " names no host; issue it with a subjectAltName");
}

}  // namespace holdfast
