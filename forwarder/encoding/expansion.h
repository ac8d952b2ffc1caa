// Decompresses what other programs wrote, piece by piece, so that the caller decides how much memory to spend. Pure.
//
// Unlike decompress(), these accept several gzip members or zstd frames in a row. They need about 100 KiB, and zstd
// also needs its window.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>

#include "crypto/bytes.h"

namespace holdfast {

enum class Expansion : std::uint8_t { complete, stopped, invalid };

// Receives the next piece of the output. Returns false to stop.
using ExpansionSink = std::function<bool(ByteView)>;
using ExpandFunction = Expansion (*)(ByteView, const ExpansionSink&);

// For decompress(): appends the pieces to `out`, and stops rather than exceed `limit` bytes.
inline ExpansionSink collect_into(Bytes& out, std::size_t limit) {
  return [&out, limit](ByteView piece) {
    if (piece.size() > limit - out.size()) return false;
    ByteWriter(out).raw(piece);
    return true;
  };
}

Expansion expand_gzip(ByteView bytes, const ExpansionSink& sink);
// HTTP's "deflate": with the zlib wrapper (RFC 1950), or without it, as some clients send it.
Expansion expand_deflate(ByteView bytes, const ExpansionSink& sink);
// A frame that needs a window of more than 8 MiB is invalid.
Expansion expand_zstd(ByteView bytes, const ExpansionSink& sink);

// The same decoders, for input that also arrives in pieces.
class Expander {
 public:
  virtual ~Expander() = default;
  // Advances `input` and `output` past what it has used, until one is exhausted. `complete`: all input so far forms
  // whole members or frames. `stopped`: it needs more of either.
  virtual Expansion expand(ByteView& input, std::span<std::uint8_t>& output) = 0;
};

// Each piece must be smaller than 4 GiB.
std::unique_ptr<Expander> make_gzip_expander();
// A frame that needs a window of more than 8 MiB is invalid.
std::unique_ptr<Expander> make_zstd_expander();

}  // namespace holdfast
