// Reads the key files of devices and gateways. Blanks, CRLF and a byte order mark are accepted.
// Errors are `unavailable`, have the code "file_unusable", and name the file and the remedy.
#pragma once

#include <string>

#include "crypto/key_pair.h"
#include "spool/base/result.h"

namespace holdfast {

Result<KeyPair> read_key_pair_file(const std::string& path);
Result<PublicKey> read_public_key_file(const std::string& path);

}  // namespace holdfast
