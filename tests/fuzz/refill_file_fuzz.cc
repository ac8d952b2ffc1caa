// Any bytes, with a valid checksum, as a slot of the refills' file. What is accepted is read back as it is written.
#include "appliance/service/refill/refill_file.h"
#include "appliance/service/status/refill_answer.h"
#include "crypto/digest.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(as_bytes(std::string_view("HFRF0001")));
  out.prefixed(ByteView(data, size));
  out.u32(crc32c(ByteView(data, size)));
  const std::optional<RefillSlot> slot = decode_refill_slot(bytes);
  if (!slot) return 0;
  const std::optional<RefillSlot> again = decode_refill_slot(encode_refill_slot(*slot));
  CHECK(again && again->refills == slot->refills);
  for (const StoredRefill& refill : slot->refills)
    CHECK(parse_refill_id(refill_json(status_of_refill(refill, "site"))["id"].text()) == refill.id);
  return 0;
}
