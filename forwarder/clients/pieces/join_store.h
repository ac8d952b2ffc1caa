// What a destination does for the join of a large file (RULES.md). join.cc calls these in the order that is safe.
//
// Errors have a status code. They are `invalid` if the destination refuses the operation, so that a retry does not
// help. Threads: one at a time, except for interrupt().
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/pieces/missing_pieces.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/target.h"

namespace holdfast {

// No site's directory has this name, because none begins with a dot.
inline constexpr std::string_view kPiecesDirectory = ".holdfast-pieces";

// A piece, and the paths that belong to its file, below the target's directory or prefix. It holds no payload.
struct TargetTransfer {
  Piece piece;
  DueRecord whole;  // the file as one record, without its content
  std::string wire_key;
  std::string name;       // for messages
  std::string directory;  // of the pieces
  std::string marker;     // an empty file that says that the file was joined; each refill has its own

  Delivery delivery() const { return {&whole, wire_key}; }
  std::string path_of(std::uint32_t number) const;
  // The same, with the marker that says that the file was cancelled.
  TargetTransfer as_cancelled() const;
};

// Nothing if the piece is malformed, or if its file's path is refused. `site` is the configured one.
std::optional<TargetTransfer> transfer_of(const Delivery& piece, const std::string& site);

// A file gets its second name if another has its first (forwarder/encoding/dropped_file.h).
enum class JoinedName : std::uint8_t { first, second };
enum class NameHolds : std::uint8_t { nothing, same_file, other_file, no_file };

class JoinStore {
 public:
  virtual ~JoinStore() = default;

  virtual Result<bool> has_marker(const TargetTransfer& transfer) = 0;
  // These three are durable when they return, and may be repeated.
  virtual Result<void> write_marker(const TargetTransfer& transfer) = 0;
  virtual Result<void> remove_marker(const TargetTransfer& transfer) = 0;
  virtual Result<void> remove_pieces(const TargetTransfer& transfer, std::uint32_t first, std::uint32_t last) = 0;

  // Whether a further piece of `bytes` would take space that the join of `earlier` needs. `coming` bytes of other
  // pieces are being stored. False in doubt, and unless all of that file may be there.
  virtual bool needs_space(const TargetTransfer& /*earlier*/, std::uint64_t /*coming*/, std::uint64_t /*bytes*/) {
    return false;
  }

  // The pieces that are absent or have the wrong size.
  virtual Result<PieceNumbers> find_missing(const TargetTransfer& transfer) = 0;
  // After find_missing(). Returns the digest of the stored pieces. Nothing appears under the file's name.
  virtual Result<PieceDigest> prepare(const TargetTransfer& transfer) = 0;
  // The rest follows prepare().
  virtual Result<NameHolds> inspect(const TargetTransfer& transfer, JoinedName name) = 0;
  // Durably gives the whole file that name. If inspect() found nothing there, it fails rather than replace a file.
  virtual Result<void> publish(const TargetTransfer& transfer, JoinedName name, NameHolds found) = 0;
  // Makes another file of that name durable, because it stands in for this one.
  virtual Result<void> keep_existing(const TargetTransfer& /*transfer*/, JoinedName /*name*/) { return {}; }
  // Removes what prepare() has made and publish() has not used. Best effort.
  virtual void discard() {}

  // Makes a long call fail soon.
  virtual void interrupt() = 0;
  virtual void disconnect() {}
};

}  // namespace holdfast
