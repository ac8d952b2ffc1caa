// Turns large claimed files into pieces, one record at a time (P2 and P4 to P6 in forwarder/clients/pieces/RULES.md).
//
// A piece is offered only after the state with its digest is synced. So after a crash, the one piece that may have been
// committed is offered again under its key, and only if it has the same content. If the state is lost, each file starts
// again under a new id.
//
// After its closing piece, a file waits for the join. It starts to send again if that lacks a piece.
//
// It outlives the ClaimTracker, and holds at most one piece in memory. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/drop/claim_store.h"
#include "appliance/intake/sources/directory/drop/file_transfer.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/spool_gate.h"
#include "forwarder/clients/pieces/missing_pieces.h"
#include "spool/fs/file_times.h"

namespace holdfast {

class PieceSender {
 public:
  enum class Step : std::uint8_t {
    continues,  // call take(), and then step() again
    waits,      // for an acknowledgement, the spool, the state directory or its join
    changed,    // the file no longer has that stamp
    stored,     // the source is finished with it: its join is confirmed, or it must make way on a nearly full disk
  };

  // Reads the state. `gate` and `clock` outlive it.
  PieceSender(DirectoryOptions options, SourceStateFile state, SpoolGate& gate, const Clock& clock);

  // Notes that the file waits. Returns whether an earlier transfer of it goes on.
  bool begin(const ClaimedFile& file, const std::string& subject, const PathStamp& stamp);
  // Works on a file after begin(), for about a second at most. An error is about reading it.
  Result<Step> step(ClaimReader& store, const ClaimedFile& file, const PathStamp& stamp);
  // The transfers of claims of this path that a later file must not pass. Valid until another call.
  std::vector<const FileTransfer*> unfinished(const std::string& path) const;
  const std::vector<FileTransfer>& transfers() const { return transfers_; }
  // Cancels its transfer, if it has one.
  void abandon(const std::string& location, bool is_replaced = false);
  // For a claim that the source has not deleted. If all its pieces are committed, its transfer goes on.
  void note_vanished(const std::string& location);
  // The locations of such claims whose pieces the spool has dropped since the previous call.
  std::vector<std::string> take_lost() { return std::exchange(lost_, {}); }
  // Whether the spool has taken all pieces of this claim. With `stamp`, the claim must also be unchanged.
  bool has_all_pieces(const std::string& location, const PathStamp* stamp = nullptr) const;
  // Ends the transfers of claims that are gone. `fs` is rooted in the drop directory.
  void look_for_gone(FileSystem& fs);
  // Of the drop directory's disk, after look_for_gone(). Only for a source that deletes its files.
  void note_space(const SpaceInfo& space) { space_ = space; }

  // Acts on what has become of the closing pieces, if that is due. step() and look_for_gone() call it too.
  void follow_joins();
  // The locations of the files whose closing pieces are committed. With each, whether step() has work for it. If not,
  // the caller should go on with the next file.
  std::map<std::string, bool> ended() const;
  // Whether later files of its path may go, although step() has not returned `stored`.
  bool may_be_passed(const std::string& location) const;
  // How long the caller may rest while a file waits.
  Nanoseconds pause() const;

  // The next piece. There is no other until it is acknowledged.
  std::optional<Incoming> take();
  // Ignores other messages.
  void acknowledge(const Incoming& message);

  bool has_closing_piece() const;  // that is not committed
  bool waits_for_space() const { return waits_for_space_; }
  bool is_saved() const { return !is_unsaved_; }
  // Why no piece can be offered until an operator acts.
  std::optional<Alert> blocking_alert() const;
  std::uint64_t unstored_bytes() const { return uncommitted_bytes(transfers_); }
  void report(SourceStatus& status) const;

 private:
  struct Offer {
    std::string id;  // of the file
    PieceKind kind = PieceKind::data;
    std::uint32_t number = 0;
  };
  // A file is compared with its transfer's digest.
  struct Comparison {
    std::string id;
    std::int64_t changed_ns = 0;
    std::uint32_t pieces = 0;
    PieceDigest digest{};
  };
  // What the spool allows now.
  struct Plan {
    std::string destination;
    bool has_space = false;
    bool is_all_confirmed = false;  // of the pieces so far
    std::optional<QueuedPiece> dropped;
  };

  FileTransfer* find(const std::string& location);
  FileTransfer& add_transfer(const ClaimedFile& file, const std::string& subject, const PathStamp& stamp);
  Step restart(const ClaimedFile& file, const PathStamp& stamp, std::string_view cause);
  void date_transfers();
  Result<void> follow_join(Spool& spool, FileTransfer& transfer);
  Result<bool> release_if_due(Spool& spool, FileTransfer& transfer);
  void send_again(FileTransfer& transfer, const PieceNumbers& missing);
  void end_without_file(FileTransfer& transfer, bool needs_closing_piece, const PieceFates& fates);
  bool is_disk_nearly_full() const;
  void note_find(std::string text);
  Result<Step> compare(FileTransfer& transfer, ClaimReader& store, const ClaimedFile& file, const PathStamp& stamp);
  std::optional<Plan> make_plan(FileTransfer& transfer);
  Incoming message_of(const FileTransfer& transfer, const Offer& offer, const std::string& attempt) const;
  bool save();

  const DirectoryOptions options_;
  const SourceStateFile state_;
  SpoolGate& gate_;
  const Clock& clock_;
  std::vector<FileTransfer> transfers_;
  std::optional<Offer> offer_;       // from its reading to its acknowledgement
  std::optional<Incoming> untaken_;  // its message
  Comparison comparison_;
  std::map<std::string, Nanoseconds> undated_;  // by id: the monotonic time at which it began, if that was in this run
  std::vector<std::string> lost_;
  std::uint64_t finds_ = 0;
  std::string last_find_;
  SpaceInfo space_;
  bool keeps_order_ = true;  // until the gate has been asked
  std::string quarantined_;  // the path of a file that waits for a quarantined piece
  Nanoseconds follow_at_ = Nanoseconds::min(), busy_until_ = Nanoseconds::min();
  bool is_unsaved_ = false, waits_for_space_ = false;
  Nanoseconds retry_save_at_ = Nanoseconds::min();
  std::optional<Nanoseconds> lacks_space_since_;  // although the spool has no record
  std::string load_error_, save_error_;
};

}  // namespace holdfast
