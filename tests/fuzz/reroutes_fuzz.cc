// Any bytes as the file `reroutes`, with its MAC made right. What can be read is written back as the same bytes, and
// leads only to routes that the manifest has.
#include "crypto/secret.h"
#include "spool/base/check.h"
#include "spool/format/reroute.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  CHECK(init_crypto());
  static const Namer namer(SecretKey::random());
  CHECK(!decode_reroutes(ByteView(data, size), namer));
  Bytes bytes(data, data + size);
  const Mac mac = namer.manifest_mac(bytes);
  bytes.insert(bytes.end(), mac.bytes.begin(), mac.bytes.end());
  const auto reroutes = decode_reroutes(bytes, namer);
  if (!reroutes) return 0;
  CHECK(encode_reroutes(*reroutes, namer) == bytes);
  Manifest manifest;
  manifest.routes = {{{TargetNumber{1}, true}, {TargetNumber{2}, false}}, {{TargetNumber{2}, true}}};
  for (const Reroute& reroute : *reroutes)
    CHECK(!route_of(manifest, current_route(manifest, *reroutes, reroute.first, RouteNumber{1})).empty());
  return 0;
}
