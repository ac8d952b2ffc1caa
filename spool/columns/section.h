// A section: bytes that are stored compressed if that makes them smaller (forwarder/bundle/FORMAT.md, "Bundle body").
#pragma once

#include <memory>
#include <variant>

#include "spool/columns/varint.h"

struct ZSTD_CCtx_s;

namespace holdfast {

// Keeps its zstd context and its buffer from one section to the next. Threads: one.
class SectionWriter {
 public:
  explicit SectionWriter(int zstd_level) : level_(zstd_level) {}
  void write(ByteView bytes, bool compress, VarintWriter& out);

 private:
  struct FreeContext {
    void operator()(ZSTD_CCtx_s* context) const;
  };
  ByteView smallest_form(ByteView bytes);

  int level_;
  std::unique_ptr<ZSTD_CCtx_s, FreeContext> context_;
  Bytes buffer_;
};

enum class SectionFault : std::uint8_t { malformed, too_large };

// The result has at most `most` bytes, and points into the input or into `buffer`.
std::variant<ByteView, SectionFault> expand_section(VarintReader& in, std::size_t most, Bytes& buffer);

}  // namespace holdfast
