// Any bytes as the saved progress of a large file. What is accepted is read back as it is written, and makes a piece
// that a target can parse. The same bytes are also read as the answer to a closing piece.
#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "appliance/intake/sources/directory/drop/join_answers.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  if (const auto answer = decode_join_answer(as_text(ByteView(data, size)))) CHECK(answer->missing.size() <= size / 2);
  const std::optional<FileTransfer> transfer = decode_file_transfer(as_text(ByteView(data, size)));
  if (!transfer) return 0;
  CHECK(decode_file_transfer(encode_file_transfer(*transfer)) == transfer);
  CHECK(uncommitted_bytes({*transfer}) <= transfer->file.size);
  Envelope closing;
  closing.headers = piece_headers({transfer->file, PieceKind::end, 0, transfer->digest});
  CHECK(parse_piece(closing).value_or(Piece()).file.id == transfer->file.id);
  return 0;
}
