#include "appliance/intake/sources/directory/drop/file_transfer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "appliance/intake/closing_wait.h"
#include "spool/fs/path.h"
#include "spool/spool.h"

namespace holdfast {
namespace {

constexpr unsigned kHasRepairFields = 128, kConclusiveFlag = 1, kReleasedFlag = 2, kAwayFlag = 4, kReplacedFlag = 8;
constexpr std::size_t kRecordsListedForPieces = 1024;

void read_transfer_digest(ByteReader& in, PieceDigest& digest) {
  std::ranges::copy(in.raw(digest.size()), digest.begin());
}

bool is_valid_transfer(const FileTransfer& transfer) {
  const PiecedFile& file = transfer.file;
  if (transfer.phase > TransferPhase::cancelling || !is_inner_path(file.path)) return false;
  if (file.id.size() != kFileIdDigits || file.id.find_first_not_of("0123456789abcdef") != std::string::npos)
    return false;
  if (file.piece_bytes > kPieceBytes || file.size == 0 || file.size > file.piece_bytes * kMaxPieces) return false;
  const auto is_committed = [&](const QueuedPiece& one) { return one.number >= 1 && one.number <= transfer.committed; };
  return transfer.committed <= file.count() - (transfer.offered ? 1 : 0) &&
         std::ranges::all_of(transfer.queued, is_committed);
}

}  // namespace

std::string encode_file_transfer(const FileTransfer& transfer) {
  const PiecedFile& file = transfer.file;
  Bytes bytes;
  ByteWriter out(bytes);
  const unsigned flags = (transfer.is_conclusive ? kConclusiveFlag : 0U) | (transfer.is_released ? kReleasedFlag : 0U) |
                         (transfer.is_away ? kAwayFlag : 0U) | (transfer.is_replaced ? kReplacedFlag : 0U);
  const bool has_repair_fields = transfer.round > 0 || transfer.resent > 0 || flags != 0;
  out.u8(
      static_cast<std::uint8_t>(static_cast<unsigned>(transfer.phase) | (has_repair_fields ? kHasRepairFields : 0U)));
  if (has_repair_fields) {
    out.u32(transfer.round);
    out.u32(transfer.resent);
    out.u8(static_cast<std::uint8_t>(flags));
  }
  for (const std::string* text : {&transfer.location, &transfer.subject, &transfer.destination, &file.id, &file.path})
    out.prefixed(as_bytes(*text));
  out.u64(file.size);
  out.u64(file.piece_bytes);
  out.u64(static_cast<std::uint64_t>(file.modified_ns));
  out.u64(static_cast<std::uint64_t>(transfer.changed_ns));
  out.u32(transfer.committed);
  out.raw(transfer.digest);
  out.u8(transfer.offered ? 1 : 0);
  out.raw(transfer.offered.value_or(PieceDigest()));
  out.u32(static_cast<std::uint32_t>(transfer.began.count()));
  const ClosingRecord closing = transfer.closing.value_or(ClosingRecord());
  out.u8(transfer.closing ? 1 : 0);
  out.raw(closing.id.bytes);
  out.u64(closing.sequence);
  for (const QueuedPiece& piece : transfer.queued) {
    out.u32(piece.number);
    out.raw(piece.record.bytes);
  }
  return std::string(as_text(bytes));
}

std::optional<FileTransfer> decode_file_transfer(std::string_view entry) {
  FileTransfer transfer;
  PiecedFile& file = transfer.file;
  ByteReader in(as_bytes(entry));
  const unsigned first = in.u8();
  transfer.phase = static_cast<TransferPhase>(first & ~kHasRepairFields);
  if ((first & kHasRepairFields) != 0) {
    transfer.round = in.u32();
    transfer.resent = in.u32();
    const unsigned flags = in.u8();
    transfer.is_conclusive = (flags & kConclusiveFlag) != 0;
    transfer.is_released = (flags & kReleasedFlag) != 0;
    transfer.is_away = (flags & kAwayFlag) != 0;
    transfer.is_replaced = (flags & kReplacedFlag) != 0;
  }
  for (std::string* text : {&transfer.location, &transfer.subject, &transfer.destination, &file.id, &file.path})
    *text = as_text(in.prefixed());
  file.size = in.u64();
  file.piece_bytes = in.u64();
  file.modified_ns = static_cast<std::int64_t>(in.u64());
  transfer.changed_ns = static_cast<std::int64_t>(in.u64());
  transfer.committed = in.u32();
  read_transfer_digest(in, transfer.digest);
  const bool has_offered = in.u8() != 0;
  read_transfer_digest(in, transfer.offered.emplace());
  if (!has_offered) transfer.offered.reset();
  transfer.began = std::chrono::seconds(in.u32());
  const bool has_closing = in.u8() != 0;
  ClosingRecord closing;
  read_transfer_digest(in, closing.id.bytes);
  closing.sequence = in.u64();
  if (has_closing) transfer.closing = closing;
  while (in.remaining() > 0) {
    QueuedPiece& piece = transfer.queued.emplace_back();
    piece.number = in.u32();
    read_transfer_digest(in, piece.record.bytes);
  }
  if (!in.done() || !is_valid_transfer(transfer)) return std::nullopt;
  return transfer;
}

Result<std::vector<FileTransfer>> load_file_transfers(const SourceStateFile& file) {
  const auto entries = file.load();
  if (!entries) return entries.error();
  std::vector<FileTransfer> transfers;
  for (const std::string& entry : *entries) {
    auto transfer = decode_file_transfer(entry);
    if (!transfer) return Error{ErrorKind::corrupt, "it has an invalid entry"};
    transfers.push_back(*std::move(transfer));
  }
  return transfers;
}

Result<PieceFates> check_pieces(Spool& spool, std::deque<QueuedPiece>& pieces, std::size_t most_queued) {
  PieceFates fates;
  for (auto piece = pieces.begin(); piece != pieces.end() && fates.queued < most_queued;) {
    RecordFate fate = RecordFate::unknown;
    if (piece->record != RecordId()) {
      const auto found = spool.fate(piece->record);
      if (!found) return found.error();
      fate = found->value_or(RecordFate::unknown);
    }
    if (fate == RecordFate::queued) {
      ++fates.queued;
    } else if (fate == RecordFate::quarantined) {
      ++fates.quarantined;
    } else if (fate != RecordFate::delivered) {
      if (!fates.dropped) fates.dropped = *piece;
      fates.is_any_lost = fates.is_any_lost || fate != RecordFate::unknown;
    }
    piece = fate == RecordFate::delivered ? pieces.erase(piece) : std::next(piece);
  }
  return fates;
}

Result<void> forget_optional_pieces(Spool& spool, std::deque<QueuedPiece>& pieces) {
  const std::vector<TargetStatus> targets = spool.status().targets;
  if (std::ranges::none_of(targets, &TargetStatus::optional)) return {};
  HOLDFAST_TRY(check_pieces(spool, pieces));
  std::set<RecordId> unseen;
  for (const QueuedPiece& piece : pieces) unseen.insert(piece.record);
  for (Sequence after = 0; !unseen.empty();) {
    const auto listed = spool.list(after, kRecordsListedForPieces);
    if (!listed) return listed.error();
    if (listed->empty()) break;
    after = listed->back().sequence;
    for (const RecordSummary& record : *listed) {
      if (unseen.erase(record.id) > 0 && waits_only_for_optional(record, targets))
        std::erase_if(pieces, [&](const QueuedPiece& piece) { return piece.record == record.id; });
    }
  }
  return {};
}

std::uint64_t uncommitted_bytes(const std::vector<FileTransfer>& transfers) {
  std::uint64_t bytes = 0;
  for (const LargeFile& file : large_files_of(transfers)) bytes += file.unstored_bytes;
  return bytes;
}

std::vector<LargeFile> large_files_of(const std::vector<FileTransfer>& transfers) {
  std::vector<LargeFile> files;
  for (const FileTransfer& transfer : transfers) {
    const PiecedFile& file = transfer.file;
    if (transfer.phase == TransferPhase::sending || transfer.phase == TransferPhase::ending) {
      std::uint64_t bytes = transfer.committed < file.count() ? file.size - file.offset_of(transfer.committed + 1) : 0;
      for (const QueuedPiece& piece : transfer.queued)
        bytes += piece.record == RecordId() ? file.bytes_of(piece.number) : 0;
      files.push_back({transfer.began, std::clamp<std::uint64_t>(bytes, 1, file.size), std::nullopt, file.size});
    } else if (transfer.closing) {
      files.push_back({transfer.began, 0, transfer.closing, file.size});
    }
  }
  return files;
}

}  // namespace holdfast
