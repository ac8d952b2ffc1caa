#include "forwarder/bundle/section.h"

#include "forwarder/encoding/compression.h"

namespace holdfast {
namespace {

constexpr int kBundleZstdLevel = 6;

}  // namespace

// Its size, its stored size, and what is stored: the bytes themselves if both are equal, else one zstd frame.
void write_section(ByteView bytes, bool compress, VarintWriter& out) {
  const Bytes compressed = compress && !bytes.empty() ? zstd_compress(bytes, kBundleZstdLevel) : Bytes();
  out.number(bytes.size());
  out.text(as_text(!compressed.empty() && compressed.size() < bytes.size() ? ByteView(compressed) : bytes));
}

OrRefusal<ByteView> read_section(VarintReader& in, std::size_t most, Bytes& buffer) {
  const std::uint64_t size = in.number();
  const ByteView stored = as_bytes(in.text());
  if (!in.good() || stored.size() > size) return Refusal::bundle_malformed;
  if (size > most) return Refusal::bundle_too_large;
  if (stored.size() == size) return stored;
  buffer.resize(static_cast<std::size_t>(size));
  const ZstdFit fit = zstd_decompress_into(stored, buffer);
  if (fit == ZstdFit::exact) return ByteView(buffer);
  return fit == ZstdFit::larger ? Refusal::bundle_too_large : Refusal::bundle_malformed;
}

}  // namespace holdfast
