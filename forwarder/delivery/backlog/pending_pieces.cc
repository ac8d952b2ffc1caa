#include "forwarder/delivery/backlog/pending_pieces.h"

#include <algorithm>
#include <functional>

#include "forwarder/encoding/file_piece.h"

namespace holdfast {

void PendingPieces::note_read(const DueRecord& record) {
  if (!is_piece(record.envelope) || data_.size() + closing_.size() >= kMostPieces) return;
  const auto piece = parse_piece(record.envelope);
  if (!piece) return;
  const FileKey file = std::hash<std::string>()(piece->file.id + record.site(""));
  if (piece->kind != PieceKind::data) {
    closing_.emplace(record.sequence, file);
  } else if (data_.emplace(record.sequence, file).second) {
    const std::string& path = piece->file.path;
    PendingFile& pending = files_[file];
    if (pending.data_pieces++ == 0) pending.path = path.substr(path.size() - std::min(path.size(), kLongestPath));
  }
}

std::vector<Sequence> PendingPieces::remove(Sequence sequence) {
  closing_.erase(sequence);
  const auto removed = data_.extract(sequence);
  if (!removed) return {};
  if (--files_[removed.mapped()].data_pieces == 0) files_.erase(removed.mapped());
  std::vector<Sequence> of_file;
  for (const auto* pieces : {&data_, &closing_}) {
    for (const auto& [other, file] : *pieces) {
      if (file == removed.mapped()) of_file.push_back(other);
    }
  }
  return of_file;
}

bool PendingPieces::holds(Sequence sequence) const {
  const auto closing = closing_.find(sequence);
  return closing != closing_.end() && files_.contains(closing->second);
}

std::string PendingPieces::file_of(Sequence sequence) const {
  const auto piece = data_.find(sequence);
  return piece == data_.end() ? "" : files_.at(piece->second).path;
}

std::vector<Sequence> PendingPieces::sequences() const {
  std::vector<Sequence> all;
  for (const auto* pieces : {&data_, &closing_}) {
    for (const auto& [sequence, file] : *pieces) all.push_back(sequence);
  }
  std::ranges::sort(all);
  return all;
}

}  // namespace holdfast
