// Any bytes as an index row of pack members. A row that decodes can be searched, and survives another encoding.
#include "spool/base/check.h"
#include "spool/index/member_row.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  auto row = decode_member_row(ByteView(data, size));
  if (!row) return 0;
  for (const MemberRow::Member& member : row->members)
    CHECK(row->find(member.sequence) == &member && member.group < row->groups.size());
  CHECK(decode_member_row(encode_member_row(*row)) == row);
  return 0;
}
