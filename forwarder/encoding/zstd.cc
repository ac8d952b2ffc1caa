// The forwarder's wrapper of libzstd.
#include <zstd.h>

#include <memory>

#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/expansion.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr int kLargestWindowLog = 23;

// A `window_log` of 0 stands for the library's default limit.
Expansion unzstd_in_pieces(ByteView bytes, int window_log, bool several_frames, const ExpansionSink& sink) {
  const std::unique_ptr<ZSTD_DStream, decltype(&ZSTD_freeDStream)> stream(ZSTD_createDStream(), &ZSTD_freeDStream);
  CHECK(stream != nullptr);
  CHECK(ZSTD_isError(ZSTD_DCtx_setParameter(stream.get(), ZSTD_d_windowLogMax, window_log)) == 0);
  ZSTD_inBuffer in{bytes.data(), bytes.size(), 0};
  Bytes piece(ZSTD_DStreamOutSize());
  for (;;) {
    const std::size_t taken = in.pos;
    ZSTD_outBuffer to{piece.data(), piece.size(), 0};
    const std::size_t wanted = ZSTD_decompressStream(stream.get(), &to, &in);
    if (ZSTD_isError(wanted) != 0) return Expansion::invalid;
    if (!sink(ByteView(piece).first(to.pos))) return Expansion::stopped;
    if (wanted == 0 && in.pos == in.size) return Expansion::complete;
    if (wanted == 0 && !several_frames) return Expansion::invalid;
    if (to.pos == 0 && in.pos == taken) return Expansion::invalid;  // cut short
  }
}

class ZstdExpander final : public Expander {
 public:
  ZstdExpander() {
    CHECK(stream_ != nullptr);
    CHECK(ZSTD_isError(ZSTD_DCtx_setParameter(stream_.get(), ZSTD_d_windowLogMax, kLargestWindowLog)) == 0);
  }

  Expansion expand(ByteView& input, std::span<std::uint8_t>& output) override {
    while (!is_between_frames_ || !input.empty()) {
      ZSTD_inBuffer in{input.data(), input.size(), 0};
      ZSTD_outBuffer to{output.data(), output.size(), 0};
      const std::size_t wanted = ZSTD_decompressStream(stream_.get(), &to, &in);
      if (ZSTD_isError(wanted) != 0) return Expansion::invalid;
      input = input.subspan(in.pos);
      output = output.subspan(to.pos);
      is_between_frames_ = wanted == 0;
      if (!is_between_frames_ && (input.empty() || output.empty())) return Expansion::stopped;
    }
    return Expansion::complete;
  }

 private:
  const std::unique_ptr<ZSTD_DStream, decltype(&ZSTD_freeDStream)> stream_{ZSTD_createDStream(), &ZSTD_freeDStream};
  bool is_between_frames_ = false;
};

}  // namespace

std::unique_ptr<Expander> make_zstd_expander() {
  return std::make_unique<ZstdExpander>();
}

Bytes zstd_compress(ByteView bytes, int level) {
  Bytes out(ZSTD_compressBound(bytes.size()));
  const std::size_t size = ZSTD_compress(out.data(), out.size(), bytes.data(), bytes.size(), level);
  CHECK(ZSTD_isError(size) == 0);
  out.resize(size);
  return out;
}

std::optional<Bytes> zstd_decompress(ByteView bytes, std::size_t limit) {
  Bytes out;
  if (unzstd_in_pieces(bytes, 0, false, collect_into(out, limit)) != Expansion::complete) return std::nullopt;
  return out;
}

Expansion expand_zstd(ByteView bytes, const ExpansionSink& sink) {
  return unzstd_in_pieces(bytes, kLargestWindowLog, true, sink);
}

}  // namespace holdfast
