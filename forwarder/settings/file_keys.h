// Configuration keys that name files. An empty path means that the key is not set.
#pragma once

#include <string>

#include "forwarder/net/secret_file.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

// Returns whether the file is readable. If not, it only warns: the service may run as another user.
bool check_file(const std::string& path, const char* key, const KeyLines& lines, Findings& findings);
// Like check_file(), but a readable file must also be a valid SecretFile.
void check_secret(const std::string& path, const char* key, const KeyLines& lines, Findings& findings,
                  SecretKind kind = SecretKind::token);
// Spaces are part of a password, but those at its ends are usually a mistake.
void warn_of_padding(std::string_view password, const std::string& path, const char* key, const KeyLines& lines,
                     Findings& findings);
// TLS libraries read these files themselves. They accept a byte order mark and CRLF, but not UTF-16.
void check_pem(const std::string& path, const char* key, const KeyLines& lines, Findings& findings);

template <typename Options>
void read_tls_files(ConfigTable& in, Options& options) {
  in.text("tls_ca", options.tls_ca, path_rule);
  in.text("tls_cert", options.tls_cert, path_rule);
  in.text("tls_key", options.tls_key, path_rule);
}

template <typename Options>
void check_tls_files(const Options& options, const KeyLines& lines, Findings& findings) {
  check_pem(options.tls_ca, "tls_ca", lines, findings);
  check_pem(options.tls_cert, "tls_cert", lines, findings);
  check_pem(options.tls_key, "tls_key", lines, findings);
}

}  // namespace holdfast
