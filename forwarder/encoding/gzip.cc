// libdeflate compresses whole buffers, several times faster than zlib. zlib expands, because it can do so in pieces.
#include <libdeflate.h>
#include <zlib.h>

#include <limits>

#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/expansion.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr int kGzipWindow = 15 + 16;  // the largest window, with gzip's header
constexpr std::size_t kPiece = 64u << 10;

void refill_input(z_stream& stream, ByteView& rest) {
  if (stream.avail_in != 0) return;
  stream.next_in = const_cast<Bytef*>(rest.data());  // zlib does not modify its input
  stream.avail_in = static_cast<uInt>(std::min<std::size_t>(rest.size(), std::numeric_limits<uInt>::max()));
  rest = rest.subspan(stream.avail_in);
}

Expansion inflate_in_pieces(ByteView bytes, int window, bool several_members, const ExpansionSink& sink) {
  z_stream stream{};
  CHECK(inflateInit2(&stream, window) == Z_OK);
  Bytes piece(kPiece);
  int state = Z_OK;
  bool wanted = true;
  while (state == Z_OK && wanted) {
    refill_input(stream, bytes);
    stream.next_out = piece.data();
    stream.avail_out = kPiece;
    state = inflate(&stream, Z_NO_FLUSH);
    wanted = sink(ByteView(piece).first(kPiece - stream.avail_out));
    if (state == Z_STREAM_END && (stream.avail_in != 0 || !bytes.empty()))
      state = several_members ? inflateReset(&stream) : Z_DATA_ERROR;
  }
  inflateEnd(&stream);
  if (!wanted) return Expansion::stopped;
  return state == Z_STREAM_END ? Expansion::complete : Expansion::invalid;
}

class GzipExpander final : public Expander {
 public:
  GzipExpander() { CHECK(inflateInit2(&stream_, kGzipWindow) == Z_OK); }
  GzipExpander(const GzipExpander&) = delete;
  GzipExpander& operator=(const GzipExpander&) = delete;
  ~GzipExpander() override { inflateEnd(&stream_); }

  Expansion expand(ByteView& input, std::span<std::uint8_t>& output) override {
    for (;;) {
      if (state_ == Z_STREAM_END && input.empty()) return Expansion::complete;
      if (state_ == Z_STREAM_END) CHECK(inflateReset(&stream_) == Z_OK);
      stream_.avail_in = 0;
      ByteView piece = input;
      refill_input(stream_, piece);
      stream_.next_out = output.data();
      stream_.avail_out = static_cast<uInt>(output.size());
      state_ = inflate(&stream_, Z_NO_FLUSH);
      input = input.last(stream_.avail_in);
      output = output.last(stream_.avail_out);
      if (state_ == Z_OK || state_ == Z_BUF_ERROR) return Expansion::stopped;
      if (state_ != Z_STREAM_END) return Expansion::invalid;
    }
  }

 private:
  z_stream stream_{};
  int state_ = Z_OK;
};

}  // namespace

std::unique_ptr<Expander> make_gzip_expander() {
  return std::make_unique<GzipExpander>();
}

Bytes gzip(ByteView bytes, int level) {
  const std::unique_ptr<libdeflate_compressor, void (*)(libdeflate_compressor*)> compressor(
      libdeflate_alloc_compressor(level), &libdeflate_free_compressor);
  CHECK(compressor != nullptr);
  const std::size_t most = libdeflate_gzip_compress_bound(compressor.get(), bytes.size());
  // Not cleared, so that only the part that is written takes memory.
  const auto out = std::make_unique_for_overwrite<std::uint8_t[]>(most);
  const std::size_t size = libdeflate_gzip_compress(compressor.get(), bytes.data(), bytes.size(), out.get(), most);
  CHECK(size > 0);
  return Bytes(out.get(), out.get() + size);
}

std::optional<Bytes> gunzip(ByteView bytes, std::size_t limit) {
  Bytes out;
  if (inflate_in_pieces(bytes, kGzipWindow, false, collect_into(out, limit)) != Expansion::complete)
    return std::nullopt;
  return out;
}

Expansion expand_gzip(ByteView bytes, const ExpansionSink& sink) {
  return inflate_in_pieces(bytes, kGzipWindow, true, sink);
}

Expansion expand_deflate(ByteView bytes, const ExpansionSink& sink) {
  const bool wrapped = bytes.size() >= 2 && (bytes[0] & 0x0f) == Z_DEFLATED && (bytes[0] * 256 + bytes[1]) % 31 == 0;
  return inflate_in_pieces(bytes, wrapped ? MAX_WBITS : -MAX_WBITS, false, sink);
}

}  // namespace holdfast
