// Any bytes, with a valid checksum, as the list of a carried bundle or file of parts. Whatever ranges it names, the
// gaps between them are ranges that a part may have.
#include "appliance/service/carry/bundle_list.h"
#include "crypto/digest.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  Bytes bytes(data, data + size);
  ByteWriter(bytes).u32(crc32c(bytes));
  const auto list = decode_bundle_list(bytes);
  if (!list) return 0;
  CHECK(decode_bundle_list(encode_bundle_list(*list)) == list);
  if (!list->parts) return 0;
  const ListedParts& parts = *list->parts;
  for (const std::vector<ByteRange>& ranges : {parts.written, parts.received}) {
    for (const ByteRange& gap : gaps_between(ranges, parts.size)) CHECK(is_part_range(gap, parts.size));
  }
  return 0;
}
