// Reads the key files of devices and gateways. Blanks, CRLF and a byte order mark are accepted.
// Errors are `unavailable`, have the code "file_unusable", and name the file and the remedy.
#pragma once

#include <string>

#include "crypto/key_pair.h"
#include "spool/base/result.h"

namespace holdfast {

Result<KeyPair> read_key_pair_file(const std::string& path);
Result<PublicKey> read_public_key_file(const std::string& path);
// A command's argument, which is a public key or the name of its file. The error is `invalid`, begins with `what`, and
// does not repeat the argument, which may be a secret.
Result<PublicKey> public_key_argument(const std::string& argument, const std::string& what);

}  // namespace holdfast
