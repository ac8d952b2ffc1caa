// The records of a large file, as a directory source makes them.
#pragma once

#include <fmt/format.h>

#include <string>
#include <vector>

#include "crypto/digest.h"
#include "forwarder/encoding/file_piece.h"
#include "tests/forwarder/delivered.h"

namespace holdfast {

inline constexpr std::int64_t kPiecedFileTime = 1'000'000'000'123'456'789;

// No two pieces of it are equal.
inline std::string varied_content(std::size_t size, std::uint32_t seed = 1) {
  std::string content(size, '\0');
  for (char& byte : content) {
    seed = (seed * 1'664'525U) + 1'013'904'223U;
    byte = static_cast<char>(seed >> 24U);
  }
  return content;
}

inline DueRecord piece_record(const Piece& piece, std::string_view payload) {
  DueRecord record = made_record(piece.number, payload, "files.camera");
  record.key = fmt::format("req:{}:{}", piece.file.id, piece.number);
  record.envelope.headers = piece_headers(piece);
  return record;
}

// The data pieces, then the closing one. The id consists of `id_digit`.
inline std::vector<DueRecord> pieced_records(std::string path, std::string_view content, std::size_t piece_bytes,
                                             char id_digit = 'a', PieceKind closing = PieceKind::end) {
  const PiecedFile file{std::string(kFileIdDigits, id_digit), std::move(path), content.size(), piece_bytes,
                        kPiecedFileTime};
  std::vector<DueRecord> records;
  PieceDigest digest{};
  for (std::uint32_t number = 1; number <= file.count(); ++number) {
    const std::string_view payload = content.substr((number - 1) * piece_bytes, piece_bytes);
    digest = chain_digest(digest, sha256(as_bytes(payload)));
    records.push_back(piece_record({file, PieceKind::data, number}, payload));
  }
  records.push_back(piece_record({file, closing, 0, closing == PieceKind::end ? digest : PieceDigest()}, ""));
  return records;
}

inline std::vector<DueRecord> data_pieces(const std::vector<DueRecord>& records) {
  return {records.begin(), records.end() - 1};
}

// Repeats the record for as long as its join goes on, as the scheduler does.
inline Outcome outcome_of_piece(Target& target, const DueRecord& record) {
  for (;;) {
    Outcome outcome = deliver(target, {record}).outcomes[0].value_or(hold_target("unreported"));
    if (std::string_view(outcome.state) != "join_in_progress") return outcome;
  }
}

inline testing::AssertionResult accepts_all(Target& target, const std::vector<DueRecord>& records) {
  for (const DueRecord& record : records) {
    const Outcome outcome = outcome_of_piece(target, record);
    if (!is_accepted(outcome))
      return testing::AssertionFailure() << record.key << ": " << outcome.state << ", " << explanation(outcome);
  }
  return testing::AssertionSuccess();
}

}  // namespace holdfast
