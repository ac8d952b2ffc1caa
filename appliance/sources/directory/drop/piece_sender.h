// Turns large claimed files into pieces, one record at a time (P2 and P4 to P6 in forwarder/clients/pieces/RULES.md).
//
// A piece is offered only after the state with its digest is synced. So after a crash, the one piece that may have been
// committed is offered again under its key, and only if it has the same content. If the state is lost, each file starts
// again under a new id.
//
// It outlives the ClaimTracker, and holds at most one piece in memory. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/spool_gate.h"
#include "appliance/sources/directory/drop/claim_store.h"
#include "appliance/sources/directory/drop/file_transfer.h"
#include "appliance/sources/directory/files/directory_options.h"
#include "spool/fs/file_times.h"

namespace holdfast {

class PieceSender {
 public:
  enum class Step : std::uint8_t {
    continues,  // call take(), and then step() again
    waits,      // for an acknowledgement, the spool or the state directory
    changed,    // the file no longer has that stamp
    stored,     // its closing piece is committed
  };

  // Reads the state. `gate` and `clock` outlive it.
  PieceSender(DirectoryOptions options, SourceStateFile state, SpoolGate& gate, const Clock& clock);

  // Notes that the file waits. Returns whether an earlier transfer of it goes on.
  bool begin(const ClaimedFile& file, const std::string& subject, const PathStamp& stamp);
  // Works on a file after begin(), for about a second at most. An error is about reading it.
  Result<Step> step(ClaimReader& store, const ClaimedFile& file, const PathStamp& stamp);
  // The transfers of claims of this path whose closing pieces are not committed. Valid until another call.
  std::vector<const FileTransfer*> unfinished(const std::string& path) const;
  const std::vector<FileTransfer>& transfers() const { return transfers_; }
  // Cancels its transfer, if it has one.
  void abandon(const std::string& location);
  // Ends the transfers of claims that are gone, and forgets delivered files. `fs` is rooted in the drop directory.
  void look_for_gone(FileSystem& fs);

  // The next piece. There is no other until it is acknowledged.
  std::optional<Incoming> take();
  // Ignores other messages.
  void acknowledge(const Incoming& message);

  bool has_closing_piece() const;  // that is not committed
  bool waits_for_space() const { return waits_for_space_; }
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
    std::optional<QueuedPiece> dropped;
  };

  FileTransfer* find(const std::string& location);
  FileTransfer& add_transfer(const ClaimedFile& file, const std::string& subject, const PathStamp& stamp);
  Step restart(const ClaimedFile& file, const PathStamp& stamp, std::string_view cause);
  void date_transfers();
  void forget_delivered(bool checks_all);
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
  std::uint64_t restarts_ = 0;
  std::string last_restart_;
  bool is_unsaved_ = false, waits_for_space_ = false;
  Nanoseconds retry_save_at_ = Nanoseconds::min();
  std::optional<Nanoseconds> lacks_space_since_;  // although the spool has no record
  std::string load_error_, save_error_;
};

}  // namespace holdfast
