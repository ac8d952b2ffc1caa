// X25519 key pairs, which identify devices and gateways, and encryption between two of them
// (forwarder/bundle/FORMAT.md). Threads: any.
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "crypto/bytes.h"
#include "crypto/nonce.h"
#include "crypto/secret.h"

namespace holdfast {

using KeyId = std::array<std::uint8_t, 8>;
using ShortDigest = std::array<std::uint8_t, 16>;

// Unkeyed BLAKE2b.
ShortDigest short_digest(ByteView bytes);

struct PublicKey {
  std::array<std::uint8_t, 32> bytes{};

  // The first half of its short digest.
  KeyId id() const;
  // Its short digest, as 32 hexadecimal digits.
  std::string fingerprint() const;
  // "holdfast-public-1:" and 64 hexadecimal digits.
  std::string text() const;
  // Takes exactly that, in either case. Empty also for the few keys with which nothing can be encrypted.
  static std::optional<PublicKey> parse(std::string_view text);

  auto operator<=>(const PublicKey&) const = default;  // NOLINT(modernize-use-nullptr)
};

class KeyPair {
 public:
  explicit KeyPair(SecretKey secret);
  static KeyPair random() { return KeyPair(SecretKey::random()); }
  // Takes exactly "holdfast-private-1:" and 64 hexadecimal digits.
  static std::optional<KeyPair> parse(std::string_view text);
  // Appends that line and a newline to a buffer that the caller wipes.
  void render(Bytes& out) const;

  const PublicKey& public_key() const { return public_key_; }
  const SecretKey& secret() const { return secret_; }

 private:
  SecretKey secret_;
  PublicKey public_key_;
};

enum class ChannelSide : std::uint8_t { device, gateway };

// The version in the authenticated header of a channel's messages (forwarder/bundle/FORMAT.md, "Versions").
enum class MessageVersion : std::uint8_t { v1 = 1, v2 = 2, newest = v2 };

// One side's two keys from crypto_kx, one for each direction, used with XChaCha20-Poly1305. Making one costs a scalar
// multiplication. The keys are wiped with it.
class Channel {
 public:
  static constexpr std::size_t kTagBytes = 16;

  // `peer` must come from PublicKey::parse or a KeyPair.
  Channel(ChannelSide side, const KeyPair& own, const PublicKey& peer, MessageVersion version = MessageVersion::newest);
  ~Channel();
  Channel(const Channel&) = default;
  Channel& operator=(const Channel&) = default;

  const KeyId& device() const { return device_; }
  const KeyId& gateway() const { return gateway_; }
  MessageVersion version() const { return version_; }  // of the messages that this side writes
  // The peer's side of the channel, which decrypts what this side has encrypted.
  Channel peer_side() const;

  // Encrypts `plain` for the peer and appends it to `message`, whose content so far is the associated data.
  void encrypt(ByteView plain, const Nonce& nonce, Bytes& message) const;
  // Empty unless the peer encrypted exactly this.
  std::optional<Bytes> decrypt(ByteView associated, ByteView encrypted, const Nonce& nonce) const;

 private:
  KeyId device_, gateway_;
  MessageVersion version_;
  std::array<std::uint8_t, 32> receive_key_{}, send_key_{};
};

}  // namespace holdfast
