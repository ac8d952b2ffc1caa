#include "appliance/intake/large_file.h"

#include <algorithm>

#include "appliance/intake/source_type.h"
#include "appliance/intake/source_with_files.h"
#include "forwarder/encoding/file_piece.h"
#include "spool/spool.h"

namespace holdfast {

std::vector<LargeFile> large_files_of(const SourceConfig& source) {
  return source.files == nullptr ? std::vector<LargeFile>() : source.files->large_files();
}

RecordFate fate_of_closing(Spool& spool, const ClosingRecord& closing) {
  const auto fate = spool.fate(closing.id);
  if (!fate) return RecordFate::queued;
  if (const std::optional<RecordFate>& known = *fate) return *known;
  const auto next = spool.list(std::max<Sequence>(closing.sequence, 1) - 1, 1);
  if (!next) return RecordFate::queued;
  const bool may_be_queued = !next->empty() && (closing.sequence == 0 || next->front().id == closing.id);
  return may_be_queued ? RecordFate::queued : RecordFate::unknown;
}

bool ends_large_file(const DueRecord& record) {
  if (!record.envelope.payload.empty() || record.refill != 0 || !is_piece(record.envelope)) return false;
  const auto piece = parse_piece(record.envelope);
  return piece && piece->kind == PieceKind::end;
}

bool source_takes_over_join(std::span<const SourceConfig> sources, Spool& spool, const RecordId& closing,
                            const Outcome& answer) {
  return std::ranges::any_of(sources, [&](const SourceConfig& source) {
    return source.files != nullptr && source.files->takes_over_join(spool, closing, answer);
  });
}

}  // namespace holdfast
