#include "crypto/secret_tag.h"

#include <sodium.h>

#include <map>
#include <mutex>

#include "crypto/plain_digest.h"
#include "crypto/require.h"
#include "crypto/text.h"

namespace holdfast {

std::string secret_tag(std::string_view secret) {
  constexpr std::size_t kMostRemembered = 16384;  // more than a token file holds; 1.3 MB
  constexpr std::size_t kMemoryBytes = std::size_t{4} << 20, kPasses = 3, kTagBytes = 8;
  constexpr std::string_view kSalt = "holdfast/1 names";
  static_assert(kSalt.size() == crypto_pwhash_SALTBYTES);
  using Stretched = std::array<std::uint8_t, crypto_pwhash_BYTES_MIN>;
  static std::mutex mutex;
  static std::map<std::array<std::uint8_t, 32>, Stretched> remembered;

  const auto digest = blake2b_256({as_bytes(secret)});
  const std::scoped_lock lock(mutex);  // it also bounds the memory
  if (remembered.size() >= kMostRemembered) remembered.clear();
  const auto [entry, is_new] = remembered.try_emplace(digest);
  Stretched& stretched = entry->second;
  require(!is_new || crypto_pwhash(stretched.data(), stretched.size(), secret.data(), secret.size(),
                                   as_bytes(kSalt).data(), kPasses, kMemoryBytes, crypto_pwhash_ALG_ARGON2ID13) == 0,
          "no memory for Argon2id");
  return to_hex(ByteView(stretched).first(kTagBytes));
}

}  // namespace holdfast
