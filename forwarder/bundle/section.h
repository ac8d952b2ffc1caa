// Sections with the compression level and the refusals of bundles (FORMAT.md, "Bundle body"). Pure.
#pragma once

#include "forwarder/bundle/refusal.h"
#include "spool/columns/section.h"

namespace holdfast {

inline constexpr int kBundleZstdLevel = 6;

void write_section(ByteView bytes, bool compress, VarintWriter& out);
// The result has at most `most` bytes, and points into the input or into `buffer`.
OrRefusal<ByteView> read_section(VarintReader& in, std::size_t most, Bytes& buffer);

}  // namespace holdfast
