// Any bytes as a compressed body. Expansion ends, stops when told to, and agrees with the strict decompressor.
#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/expansion.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  constexpr std::size_t kLimit = 4096;
  const ByteView input(data, size);
  for (const ExpandFunction expand : {expand_gzip, expand_deflate, expand_zstd}) {
    Bytes out;
    const Expansion result = expand(input, [&](ByteView piece) {
      CHECK(out.size() <= kLimit);
      out.insert(out.end(), piece.begin(), piece.end());
      return out.size() <= kLimit;
    });
    CHECK((result == Expansion::stopped) == (out.size() > kLimit));
    if (expand != expand_gzip) continue;
    if (const auto strict = gunzip(input, kLimit)) CHECK(result == Expansion::complete && out == *strict);
  }
  return 0;
}
