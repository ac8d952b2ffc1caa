#include "crypto/key_pair.h"

#include <sodium.h>

#include <algorithm>
#include <utility>

#include "crypto/key_slot.h"
#include "crypto/require.h"

namespace holdfast {
namespace {

constexpr std::string_view kPublicKeyPrefix = "holdfast-public-1:", kPrivateKeyPrefix = "holdfast-private-1:";

bool parse_prefixed_key(std::string_view text, std::string_view prefix, std::array<std::uint8_t, 32>& key) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  std::size_t size = 0;
  return sodium_hex2bin(key.data(), key.size(), text.data(), text.size(), nullptr, &size, nullptr) == 0 &&
         size == key.size();
}

// The points of order 1, 2, 4 or 8, which key exchange refuses, in every encoding below 2^255. A table is used because
// a trial multiplication for each line would make a devices file slow to read.
bool has_low_order(std::array<std::uint8_t, 32> point) {
  static constexpr std::array<std::string_view, 7> kPoints{
      "0000000000000000000000000000000000000000000000000000000000000000",
      "0100000000000000000000000000000000000000000000000000000000000000",
      "e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800",
      "5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157",
      "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
      "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
      "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
  };
  point.back() &= 0x7f;  // X25519 ignores the top bit
  return std::find(kPoints.begin(), kPoints.end(), to_hex(point)) != kPoints.end();
}

}  // namespace

ShortDigest short_digest(ByteView bytes) {
  ShortDigest digest{};
  crypto_generichash(digest.data(), digest.size(), bytes.data(), bytes.size(), nullptr, 0);
  return digest;
}

KeyId PublicKey::id() const {
  KeyId id{};
  std::copy_n(short_digest(bytes).begin(), id.size(), id.begin());
  return id;
}

std::string PublicKey::fingerprint() const {
  return to_hex(short_digest(bytes));
}

std::string PublicKey::text() const {
  return std::string(kPublicKeyPrefix) + to_hex(bytes);
}

std::optional<PublicKey> PublicKey::parse(std::string_view text) {
  PublicKey key;
  if (!parse_prefixed_key(text, kPublicKeyPrefix, key.bytes) || has_low_order(key.bytes)) return std::nullopt;
  return key;
}

KeyPair::KeyPair(SecretKey secret) : secret_(std::move(secret)) {
  require(crypto_scalarmult_base(public_key_.bytes.data(), secret_.bytes().data()) == 0, "cannot derive a public key");
}

std::optional<KeyPair> KeyPair::parse(std::string_view text) {
  std::array<std::uint8_t, 32> secret{};
  std::optional<KeyPair> pair;
  if (parse_prefixed_key(text, kPrivateKeyPrefix, secret)) pair.emplace(SecretKey::copy_of(secret));
  wipe(secret);
  return pair;
}

void KeyPair::render(Bytes& out) const {
  constexpr std::size_t kLine = 2 * SecretKey::kSize + 1;
  ByteWriter(out).raw(as_bytes(kPrivateKeyPrefix));
  out.resize(out.size() + kLine);
  sodium_bin2hex(reinterpret_cast<char*>(&out[out.size() - kLine]), kLine, secret_.bytes().data(), SecretKey::kSize);
  out.back() = '\n';
}

Channel::Channel(ChannelSide side, const KeyPair& own, const PublicKey& peer, MessageVersion version)
    : device_((side == ChannelSide::device ? own.public_key() : peer).id()),
      gateway_((side == ChannelSide::device ? peer : own.public_key()).id()),
      version_(version) {
  const auto exchange = side == ChannelSide::device ? crypto_kx_client_session_keys : crypto_kx_server_session_keys;
  require(exchange(receive_key_.data(), send_key_.data(), own.public_key().bytes.data(), own.secret().bytes().data(),
                   peer.bytes.data()) == 0,
          "unusable public key");
}

Channel::~Channel() {
  wipe(receive_key_);
  wipe(send_key_);
}

Channel Channel::peer_side() const {
  Channel peer = *this;
  peer.receive_key_.swap(peer.send_key_);
  return peer;
}

void Channel::encrypt(ByteView plain, const Nonce& nonce, Bytes& message) const {
  const std::size_t associated = message.size();
  message.resize(associated + plain.size() + kTagBytes);
  crypto_aead_xchacha20poly1305_ietf_encrypt(&message[associated], nullptr, plain.data(), plain.size(), message.data(),
                                             associated, nullptr, nonce.data(), send_key_.data());
}

std::optional<Bytes> Channel::decrypt(ByteView associated, ByteView encrypted, const Nonce& nonce) const {
  if (encrypted.size() < kTagBytes) return std::nullopt;
  Bytes plain(encrypted.size());  // never empty, so that libsodium has an address
  if (crypto_aead_xchacha20poly1305_ietf_decrypt(plain.data(), nullptr, nullptr, encrypted.data(), encrypted.size(),
                                                 associated.data(), associated.size(), nonce.data(),
                                                 receive_key_.data()) != 0)
    return std::nullopt;
  plain.resize(encrypted.size() - kTagBytes);
  return plain;
}

}  // namespace holdfast
