// The headers with which a large file travels as several records (forwarder/clients/pieces/RULES.md). They come from
// another device, so the parser trusts nothing. Pure.
//
// A file is its data pieces, numbered from 1, and then one closing piece without a payload:
//
//     Holdfast-Path:     /dives/a.mp4.0f1e2d3c4b5a6978.00001    ".end" or ".cancelled" in a closing piece
//     Holdfast-Modified: as for a whole file
//     Holdfast-File:     /dives/a.mp4
//     Holdfast-Piece:    ID SIZE PIECE_BYTES NUMBER             "end:DIGEST" or "cancel" in a closing piece
//
// A release that knows nothing of pieces uses Holdfast-Path, and so stores numbered files that `cat` joins.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "spool/record/envelope.h"
#include "spool/record/piece_header.h"

namespace holdfast {

inline constexpr std::string_view kPieceFileHeader = "Holdfast-File";

inline constexpr std::uint64_t kPieceBytes = 8U << 20U;  // S3 joins only parts of at least 5 MiB
inline constexpr std::uint32_t kMaxPieces = 10'000;      // the parts of one S3 upload
inline constexpr std::size_t kFileIdDigits = 32;

using PieceDigest = std::array<std::uint8_t, 32>;

// The digest of a file is a chain, so that a source can resume it and a store can check it without the content. It
// starts as zeros. Each data piece replaces it by the SHA-256 of it followed by the piece's own SHA-256.
PieceDigest chain_digest(const PieceDigest& so_far, const PieceDigest& piece_sha256);
// From 64 hexadecimal digits in lower case.
std::optional<PieceDigest> parse_piece_digest(std::string_view hex);

// What all pieces of one file share.
struct PiecedFile {
  std::string id;    // kFileIdDigits random hexadecimal digits in lower case
  std::string path;  // relative to the drop directory; may hold any bytes
  std::uint64_t size = 0;
  std::uint64_t piece_bytes = kPieceBytes;  // of each data piece but the last
  std::int64_t modified_ns = 0;

  // Of data pieces.
  std::uint32_t count() const { return static_cast<std::uint32_t>((size + piece_bytes - 1) / piece_bytes); }
  std::uint64_t offset_of(std::uint32_t number) const { return (number - 1) * piece_bytes; }
  std::uint64_t bytes_of(std::uint32_t number) const {
    return number < count() ? piece_bytes : size - offset_of(number);
  }
  bool operator==(const PiecedFile&) const = default;
};

enum class PieceKind : std::uint8_t {
  data,
  end,     // the target joins the file, and confirms this piece only then
  cancel,  // the file has changed or vanished, so the target removes its pieces
};

struct Piece {
  PiecedFile file;
  PieceKind kind = PieceKind::data;
  std::uint32_t number = 0;  // data only
  PieceDigest digest{};      // end only

  bool operator==(const Piece&) const = default;
};

// In place of dropped_file_headers(). The file has between 1 and kMaxPieces pieces.
std::vector<Header> piece_headers(const Piece& piece);

// Whether the record claims to be a piece. It may still be malformed.
bool is_piece(const Envelope& envelope);

// Nothing unless the headers are well-formed and the payload has the size that they imply. Whether a target may store
// the path is left to dropped_file_of().
std::optional<Piece> parse_piece(const Envelope& envelope);

}  // namespace holdfast
