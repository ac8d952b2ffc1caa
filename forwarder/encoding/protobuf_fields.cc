#include "forwarder/encoding/protobuf_fields.h"

#include "crypto/text.h"
#include "spool/columns/varint.h"

namespace holdfast {

bool visit_protobuf(std::string_view message, const std::function<void(std::uint64_t, ProtobufValue)>& visit) {
  constexpr std::uint64_t kVarint = 0, kFixed64 = 1, kDelimited = 2, kFixed32 = 5;
  for (VarintReader in(as_bytes(message)); !in.done();) {
    const std::uint64_t tag = in.number(), type = tag % 8;
    ProtobufValue value;
    if (type == kVarint) {
      value.number = in.number();
    } else if (type == kDelimited) {
      value.bytes = in.text();
    } else if (type == kFixed64 || type == kFixed32) {
      in.raw(type == kFixed64 ? 8 : 4);
    } else {
      in.fail();
    }
    if (!in.good()) return false;
    visit(tag / 8, value);
  }
  return true;
}

}  // namespace holdfast
