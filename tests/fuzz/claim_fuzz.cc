// Any bytes as a claim, as the body of an authentic claim, and as a token. A claim that opens has a site that is safe
// in a terminal and in the devices file.
#include <algorithm>

#include "forwarder/bundle/claim.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

// The keys of the vectors, so that the corpus can hold valid claims.
KeyPair vector_keys(std::uint8_t byte) {
  CHECK(init_crypto());
  std::array<std::uint8_t, SecretKey::kSize> bytes{};
  bytes.fill(byte);
  return KeyPair(SecretKey::copy_of(bytes));
}

void check_claim(const KeyPair& gateway, ByteView message) {
  const OrRefusal<Claim> opened = open_claim(gateway, message);
  const auto* claim = std::get_if<Claim>(&opened);
  if (claim == nullptr) return;
  CHECK(message.size() <= kMaxClaimBytes && !claim->site.empty() && claim->site.size() <= 64);
  CHECK(std::ranges::all_of(claim->site, [](char c) { return c > ' ' && c < 0x7f && c != '/'; }));
  CHECK(PublicKey::parse(claim->key.text()) == claim->key);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const KeyPair device = vector_keys(1), gateway = vector_keys(2);
  static const Channel channel(ChannelSide::device, device, gateway.public_key());
  static const Bytes valid = seal_claim(device, gateway.public_key(), "a", nullptr, Nonce{});
  const ByteView bytes(data, size);
  check_claim(gateway, bytes);

  constexpr std::ptrdiff_t kHeaderBytes = 69;
  Bytes authentic(valid.begin(), valid.begin() + kHeaderBytes);
  channel.encrypt(bytes, Nonce{}, authentic);
  check_claim(gateway, authentic);

  if (const auto token = EnrolmentToken::parse(as_text(bytes))) CHECK(token->text().size() == size);
  return 0;
}
