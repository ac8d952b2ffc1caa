#include "forwarder/bundle/section.h"

namespace holdfast {

void write_section(ByteView bytes, bool compress, VarintWriter& out) {
  SectionWriter(kBundleZstdLevel).write(bytes, compress, out);
}

OrRefusal<ByteView> read_section(VarintReader& in, std::size_t most, Bytes& buffer) {
  const auto section = expand_section(in, most, buffer);
  if (const auto* fault = std::get_if<SectionFault>(&section))
    return *fault == SectionFault::too_large ? Refusal::bundle_too_large : Refusal::bundle_malformed;
  return std::get<ByteView>(section);
}

}  // namespace holdfast
