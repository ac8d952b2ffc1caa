// How far each large file has been committed in pieces (forwarder/clients/pieces/RULES.md). Values.
//
// Each transfer is one entry of source-<id>+pieces.state (source_state.h). Numbers are little-endian, and a text
// follows its length as a u32:
//
//     u8 phase; if 128 is added to it: u32 round, u32 resent, u8 flags
//     (1 is_conclusive, 2 is_released, 4 is_away, 8 is_replaced)
//     texts: location, subject, destination, id, path
//     u64 each: size, piece bytes, modification time, change time
//     u32 committed, 32 bytes digest, u8 has an offered piece, 32 bytes its digest
//     u32 when it began, u8 has a closing record, 32 bytes its id, u64 its sequence
//     to the end: u32 number and 32 bytes record id of each queued piece
//
// An entry with an unknown phase, an invalid id or path, or a piece that the file does not have is invalid.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/large_file.h"
#include "appliance/intake/state/source_state.h"
#include "crypto/digest.h"
#include "forwarder/encoding/file_piece.h"

namespace holdfast {

inline constexpr const char* kFileTransfersKind = "file transfers";
inline constexpr const char* kFileTransfersSuffix = "+pieces";  // after the source's id, in the file's name

enum class TransferPhase : std::uint8_t {
  sending,
  ending,      // the piece that ends it may be committed, so it is not cancelled
  ended,       // that piece is committed; the entry stays until the claim and that record are gone
  cancelling,  // until the piece that cancels it is committed
};

struct QueuedPiece {
  std::uint32_t number = 0;
  RecordId record;  // zero if the join lacks the piece, and it is not committed again yet
  bool operator==(const QueuedPiece&) const = default;
};

struct FileTransfer {
  TransferPhase phase = TransferPhase::sending;
  std::string location;  // of the claim; empty once that has other content or is gone
  std::string subject;
  std::string destination;  // the site and the route of its pieces; empty before the first
  PiecedFile file;
  std::int64_t changed_ns = 0;           // of the inode, when the content was last known to match `digest`
  std::uint32_t committed = 0;           // pieces
  PieceDigest digest{};                  // of those
  std::optional<PieceDigest> offered;    // the digest with the next piece, if that may be committed too
  std::deque<QueuedPiece> queued;        // committed, and not known to be delivered
  std::chrono::seconds began{0};         // as in LargeFile
  std::optional<ClosingRecord> closing;  // of an ended transfer, until its outcome is known
  std::uint32_t round = 0;               // earlier closing pieces that did not join the file
  std::uint32_t resent = 0;              // pieces that joins have lacked
  bool is_conclusive = false;            // every data piece was confirmed before the closing piece was committed
  bool is_released = false;              // the claim may be deleted while the closing piece is queued (P2 and P4)
  bool is_away = false;                  // the claim has vanished after its closing piece, and may return with its disk
  bool is_replaced = false;              // the claim has other content now

  // Whether pieces can be read again.
  bool has_file() const { return !location.empty() && !is_released && !is_away; }
  bool operator==(const FileTransfer&) const = default;
};

std::string encode_file_transfer(const FileTransfer& transfer);
std::optional<FileTransfer> decode_file_transfer(std::string_view entry);

// `corrupt`: the file or an entry is invalid.
Result<std::vector<FileTransfer>> load_file_transfers(const SourceStateFile& file);

struct PieceFates {
  std::optional<QueuedPiece> dropped;  // the first that is neither delivered nor in the spool
  bool is_any_lost = false;            // the spool knows that it has dropped one
  std::size_t queued = 0, quarantined = 0;
};

// Forgets the pieces that were delivered. A quarantined one stays listed, because an operator may drop it. It looks no
// further than to the `most_queued`-th that is queued.
Result<PieceFates> check_pieces(Spool& spool, std::deque<QueuedPiece>& pieces, std::size_t most_queued = kMaxPieces);
// Forgets the pieces that only optional targets lack. It reads the spool's list, so call it only when a join has ended.
Result<void> forget_optional_pieces(Spool& spool, std::deque<QueuedPiece>& pieces);

// What is not committed. At least 1 for each file whose closing piece is not.
std::uint64_t uncommitted_bytes(const std::vector<FileTransfer>& transfers);
// Without those that are cancelled, or known to be delivered.
std::vector<LargeFile> large_files_of(const std::vector<FileTransfer>& transfers);

}  // namespace holdfast
