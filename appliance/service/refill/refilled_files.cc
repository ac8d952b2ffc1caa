#include "appliance/service/refill/refilled_files.h"

#include <algorithm>

#include "forwarder/encoding/file_piece.h"

namespace holdfast {
namespace {

std::optional<Piece> piece_in(const DueRecord& record) {
  return is_piece(record.envelope) ? parse_piece(record.envelope) : std::nullopt;
}

std::string refilled_file_key(const DueRecord& record, const Piece& piece) {
  return piece.file.id + record.site("");
}

}  // namespace

// A cancelled file needs none.
bool RefilledFiles::FileSeen::has_data() const {
  return is_cancelled || std::ranges::find(pieces, false) == pieces.end();
}

void RefilledFiles::note(const DueRecord& record) {
  const auto piece = piece_in(record);
  if (!piece) return;
  FileSeen& file = files_[refilled_file_key(record, *piece)];
  file.pieces.resize(piece->file.count());
  if (piece->kind == PieceKind::data) file.pieces[piece->number - 1] = true;
  file.has_end = file.has_end || piece->kind == PieceKind::end;
  file.is_cancelled = file.is_cancelled || piece->kind == PieceKind::cancel;
}

bool RefilledFiles::are_all_whole() const {
  return std::ranges::all_of(files_, [](const auto& entry) {
    return entry.second.has_data() && (entry.second.has_end || entry.second.is_cancelled);
  });
}

bool RefilledFiles::lacks_data_for(const DueRecord& record) const {
  const auto piece = piece_in(record);
  const auto file = piece ? files_.find(refilled_file_key(record, *piece)) : files_.end();
  return file != files_.end() && !file->second.has_data();
}

bool RefilledFiles::is_early_end(const DueRecord& record) const {
  const auto piece = piece_in(record);
  if (!piece || piece->kind != PieceKind::end) return false;
  const auto file = files_.find(refilled_file_key(record, *piece));
  return file == files_.end() || !file->second.has_data();
}

}  // namespace holdfast
