// SHA-256 from OpenSSL, which uses the processor's instructions for it. The interface of version 1.1 loads no provider,
// which would cost memory and time at each start.
#define OPENSSL_API_COMPAT 10101

#include <openssl/sha.h>

#include "crypto/digest.h"

namespace holdfast {

std::array<std::uint8_t, 32> sha256(ByteView bytes) {
  std::array<std::uint8_t, 32> digest{};
  SHA256_CTX state;
  SHA256_Init(&state);
  SHA256_Update(&state, bytes.data(), bytes.size());
  SHA256_Final(digest.data(), &state);
  return digest;
}

}  // namespace holdfast
