#include "spool/columns/section.h"

#include <zstd.h>
#include <zstd_errors.h>

#include <algorithm>

#include "spool/base/check.h"

namespace holdfast {

void SectionWriter::FreeContext::operator()(ZSTD_CCtx_s* context) const {
  ZSTD_freeCCtx(context);
}

ByteView SectionWriter::smallest_form(ByteView bytes) {
  if (!context_) context_.reset(ZSTD_createCCtx());
  CHECK(context_ != nullptr);
  buffer_.resize(std::max(buffer_.size(), ZSTD_compressBound(bytes.size())));
  const std::size_t size =
      ZSTD_compressCCtx(context_.get(), buffer_.data(), buffer_.size(), bytes.data(), bytes.size(), level_);
  CHECK(ZSTD_isError(size) == 0);
  return size < bytes.size() ? ByteView(buffer_).first(size) : bytes;
}

// Its size, its stored size, and what is stored: the bytes themselves if both are equal, else zstd data.
void SectionWriter::write(ByteView bytes, bool compress, VarintWriter& out) {
  out.number(bytes.size());
  out.text(as_text(compress && !bytes.empty() ? smallest_form(bytes) : bytes));
}

std::variant<ByteView, SectionFault> expand_section(VarintReader& in, std::size_t most, Bytes& buffer) {
  const std::uint64_t size = in.number();
  const ByteView stored = as_bytes(in.text());
  if (!in.good() || stored.size() > size) return SectionFault::malformed;
  if (size > most) return SectionFault::too_large;
  if (stored.size() == size) return stored;
  buffer.resize(static_cast<std::size_t>(size));
  const std::size_t expanded = ZSTD_decompress(buffer.data(), buffer.size(), stored.data(), stored.size());
  if (expanded == buffer.size()) return ByteView(buffer);
  const ZSTD_ErrorCode error = ZSTD_getErrorCode(expanded);
  CHECK(error != ZSTD_error_memory_allocation);  // a lack of memory must not make intact records count as lost
  return error == ZSTD_error_dstSize_tooSmall ? SectionFault::too_large : SectionFault::malformed;
}

}  // namespace holdfast
