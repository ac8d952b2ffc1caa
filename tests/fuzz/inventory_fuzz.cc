// Any bytes as a slot of the inventory, and as the rest of a valid slot. Only what was written with the key is read.
#include "crypto/secret.h"
#include "spool/base/check.h"
#include "spool/format/inventory.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  CHECK(init_crypto());
  static const Namer namer(SecretKey::random());
  const ByteView input(data, size);
  CHECK(!decode_inventory(input, namer) && decode_inventory_memo(input, namer).version == 0);
  const Inventory inventory{1, 2, 3, 4, 5, 6, 7};
  for (const Memo& memo : {Memo(), Memo{9, Bytes(input.begin(), input.end())}}) {
    Bytes slot = encode_inventory(inventory, namer, memo);
    ByteWriter(slot).raw(input);
    const Memo read = decode_inventory_memo(slot, namer);
    CHECK(decode_inventory(slot, namer) == inventory && read.version == memo.version && read.content == memo.content);
  }
  return 0;
}
