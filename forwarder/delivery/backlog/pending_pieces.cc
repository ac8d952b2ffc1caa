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
    ++data_counts_[file];
  }
}

std::vector<Sequence> PendingPieces::remove(Sequence sequence) {
  closing_.erase(sequence);
  const auto removed = data_.extract(sequence);
  if (!removed) return {};
  if (--data_counts_[removed.mapped()] == 0) data_counts_.erase(removed.mapped());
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
  return closing != closing_.end() && data_counts_.contains(closing->second);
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
