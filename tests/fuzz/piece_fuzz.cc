// Any bytes as a piece: a line each for its header, its file and its site, then its payload. What is accepted is
// written back with the same meaning, and stays in the hidden directory of its site. The same bytes are also
// read as a list of missing pieces.
#include <algorithm>
#include <string>

#include "forwarder/clients/pieces/join_store.h"
#include "forwarder/encoding/dropped_file.h"
#include "spool/base/check.h"
#include "spool/fs/path.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  std::string_view rest = as_text(ByteView(data, size));
  const PieceNumbers missing = parse_missing_pieces(rest, 9);
  CHECK(*missing.begin() >= 1 && *missing.rbegin() <= 9);
  CHECK(parse_missing_pieces(missing_pieces_detail(rest, missing, 9), 9) == missing);

  const auto line = [&rest] {
    const std::string_view text = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), text.size() + 1));
    return std::string(text);
  };
  DueRecord record;
  record.envelope.headers = {{std::string(kPieceHeader), line()},
                             {std::string(kPieceFileHeader), line()},
                             {std::string(kModifiedHeader), "2026-01-01T00:00:00Z"}};
  const std::string site = line();
  record.envelope.payload.assign(rest.begin(), rest.end());
  const auto piece = parse_piece(record.envelope);
  if (!piece) return 0;
  CHECK(piece->file.count() >= 1 && piece->file.count() <= kMaxPieces && piece->number <= piece->file.count());
  record.envelope.headers = piece_headers(*piece);
  CHECK(parse_piece(record.envelope) == piece);

  const auto transfer = transfer_of({&record, "key"}, site);
  if (!transfer) return 0;
  for (const std::string& path : {transfer->directory, transfer->marker})
    CHECK(is_inner_path(path) && parent_path(parent_path(path)) == kPiecesDirectory);
  return 0;
}
