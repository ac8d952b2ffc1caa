#include "forwarder/encoding/file_piece.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/percent_decoding.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

constexpr std::size_t kIdDigitsInName = 16;
// Even if a target escapes every byte, a numbered name then fits 255 bytes and keeps its place in the order.
constexpr std::size_t kLongestEscapedStem = 220;
constexpr std::uint64_t kLargestPiece = 128U << 20U;  // the largest record
constexpr std::string_view kEndPrefix = "end:";
constexpr std::string_view kCancelWord = "cancel";

// Cuts a long name between two characters.
std::string_view shortened_path(std::string_view path) {
  std::size_t end = path.rfind('/') + 1;
  for (std::size_t cost = 0; end < path.size();) {
    const std::size_t length = std::max<std::size_t>(utf8_length(path.substr(end)), 1);
    cost += length > 1 || is_alphanumeric_or(path[end], "-._ ") ? length : 3;
    if (cost > kLongestEscapedStem) break;
    end += length;
  }
  return path.substr(0, end);
}

std::string_view take_piece_field(std::string_view& rest) {
  const std::string_view field = rest.substr(0, rest.find(' '));
  rest.remove_prefix(std::min(rest.size(), field.size() + 1));
  return field;
}

bool is_lower_hex(std::string_view text, std::size_t digits) {
  return text.size() == digits && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

bool parse_position(std::string_view text, Piece& piece) {
  if (text == kCancelWord) {
    piece.kind = PieceKind::cancel;
    return true;
  }
  if (text.starts_with(kEndPrefix)) {
    text.remove_prefix(kEndPrefix.size());
    const auto digest = parse_piece_digest(text);
    piece.kind = PieceKind::end;
    piece.digest = digest.value_or(PieceDigest());
    return digest.has_value();
  }
  piece.number = parse_decimal<std::uint32_t>(text).value_or(0);
  return piece.number >= 1 && piece.number <= piece.file.count();
}

}  // namespace

PieceDigest chain_digest(const PieceDigest& so_far, const PieceDigest& piece_sha256) {
  Bytes both(so_far.begin(), so_far.end());
  both.insert(both.end(), piece_sha256.begin(), piece_sha256.end());
  return sha256(both);
}

std::optional<PieceDigest> parse_piece_digest(std::string_view hex) {
  PieceDigest digest{};
  if (!is_lower_hex(hex, 2 * digest.size()) || !read_hex(hex, digest)) return std::nullopt;
  return digest;
}

std::vector<Header> piece_headers(const Piece& piece) {
  const PiecedFile& file = piece.file;
  std::string ending = fmt::format("{:05}", piece.number);
  std::string position = std::to_string(piece.number);
  if (piece.kind == PieceKind::end) {
    ending = "end";
    position = std::string(kEndPrefix) + to_hex(piece.digest);
  } else if (piece.kind == PieceKind::cancel) {
    ending = "cancelled";
    position = kCancelWord;
  }
  // A target could not parse a time beyond this, and would reject the pieces.
  constexpr std::int64_t kFarthestTime = 9'000'000'000'000'000'000;
  std::vector<Header> headers = dropped_file_headers(
      fmt::format("{}.{}.{}", shortened_path(file.path), file.id.substr(0, kIdDigitsInName), ending),
      std::clamp(file.modified_ns, -kFarthestTime, kFarthestTime));
  headers.push_back({std::string(kPieceFileHeader), dropped_file_headers(file.path, 0).front().value});
  headers.push_back(
      {std::string(kPieceHeader), fmt::format("{} {} {} {}", file.id, file.size, file.piece_bytes, position)});
  return headers;
}

bool is_piece(const Envelope& envelope) {
  return find_header(envelope, kPieceHeader).has_value();
}

std::optional<Piece> parse_piece(const Envelope& envelope) {
  const std::string_view encoded_path = find_header(envelope, kPieceFileHeader).value_or("");
  if (!encoded_path.starts_with('/')) return std::nullopt;
  auto path = percent_decoded(encoded_path.substr(1));
  const auto modified = parse_time(find_header(envelope, kModifiedHeader).value_or(""));
  if (!path || path->empty() || path->ends_with('/') || !modified) return std::nullopt;

  std::string_view rest = find_header(envelope, kPieceHeader).value_or("");
  Piece piece;
  PiecedFile& file = piece.file;
  file.path = *std::move(path);
  file.modified_ns = *modified;
  file.id = take_piece_field(rest);
  file.size = parse_decimal<std::uint64_t>(take_piece_field(rest)).value_or(0);
  file.piece_bytes = parse_decimal<std::uint64_t>(take_piece_field(rest)).value_or(0);
  if (!is_lower_hex(file.id, kFileIdDigits) || file.piece_bytes > kLargestPiece) return std::nullopt;
  if (file.size == 0 || file.size > file.piece_bytes * kMaxPieces || !parse_position(rest, piece)) return std::nullopt;
  const std::uint64_t bytes = piece.kind == PieceKind::data ? file.bytes_of(piece.number) : 0;
  if (envelope.payload.size() != bytes) return std::nullopt;
  return piece;
}

}  // namespace holdfast
