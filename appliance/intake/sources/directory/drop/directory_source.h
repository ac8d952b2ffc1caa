// Files that producers drop into a directory (docs/reference/sources/directory.md). DropScanner finds the ready ones,
// ClaimStore moves them out of the producers' way, and ClaimTracker reads them and deletes them after their commit.
// With `keep_files`, an InPlaceStore takes the place of the ClaimStore, and the files stay.
//
// The directory is open only during a scan and while it has claims, so its disk can be unmounted at other times. A
// failure of that disk puts the source on hold and never ends the process. While the intake is paused, files are
// counted and committed ones are deleted, but none is claimed.
#pragma once

#include <memory>

#include "appliance/intake/sources/directory/drop/claim_tracker.h"
#include "appliance/intake/sources/directory/drop/drop_scanner.h"
#include "appliance/intake/sources/directory/files/marked_disk.h"
#include "appliance/intake/sources/directory/files/polled_source.h"
#include "appliance/intake/sources/directory/files/unstored_claims.h"

namespace holdfast {

class DirectorySource final : public PolledSource {
 public:
  // `gate` outlives it.
  DirectorySource(const DirectoryOptions& options, SpoolGate& gate, std::shared_ptr<WriterWatch> writers = nullptr);
  // `open` opens the drop directory, and its result must offer FileTimes. `clock` outlives it.
  // `pieces` is needed with `pieces_above`, and `kept` with `keep_files`. Without `writers`, it has its own.
  DirectorySource(DirectoryOptions options, Open open, UnstoredClaims unstored, const Clock& clock,
                  std::unique_ptr<PieceSender> pieces = nullptr, std::unique_ptr<KeptFiles> kept = nullptr,
                  WatchedClaims watched = {}, std::shared_ptr<WriterWatch> writers = nullptr);

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  void pause(bool paused) override;

 private:
  std::vector<Incoming> read(std::size_t max);
  void mark_if_asked();
  CatchUp assess_catch_up(const std::vector<Alert>& of_blocked_files);
  CatchUp assess_pieces(bool is_all_else_read) const;
  void maintain();
  Result<void> scan();
  Result<bool> look_for_claims(const RootIdentity& root);
  Result<std::unique_ptr<FileStore>> open_store(std::unique_ptr<FileSystem> fs);
  Result<void> open_claims();
  void close_claims();
  bool may_recover() const;
  Result<void> recover_claims();
  bool may_claim() const;
  Result<void> claim_ready(std::size_t max);
  void note_claim_result(const Result<void>& result);
  Nanoseconds next_work() const;
  std::string hold_text(const Error& error) const;
  void publish_status();

  const DirectoryOptions options_;
  const Open open_;
  const Clock& clock_;

  // Only for the thread that pulls.
  const std::unique_ptr<KeptFiles> kept_;
  const std::shared_ptr<WriterWatch> writers_;
  DropScanner scanner_{options_, clock_, kept_.get(), writers_.get()};
  std::unique_ptr<FileSystem> scanned_;  // during a scan
  UnstoredClaims unstored_;
  ClaimSubjects subjects_{options_.subject};
  WatchedClaims watched_;
  DaySeries days_;
  std::map<std::string, PathStamp> stored_claims_;  // that are not recovered yet, by location
  const std::unique_ptr<PieceSender> pieces_;
  bool has_piece_work_ = false;  // that needs no wait
  bool last_was_piece_ = false;
  std::unique_ptr<ClaimTracker> claims_;
  RootIdentity claims_root_;
  bool found_claims_ = false;                        // on the disk, and claims_ does not have them
  std::optional<RootIdentity> root_without_claims_;  // with `keep_files`: it has none that are unsent
  std::optional<Alert> absent_transfer_alert_;
  std::string scan_error_, claim_error_;
  bool is_scan_refused_ = false;  // the directory is not absent, but it fails or may not be read
  Nanoseconds retry_claims_at_ = Nanoseconds::min(), line_alert_until_ = Nanoseconds::min();
  std::uint64_t next_receipt_ = 0, pulled_ = 0, acknowledged_ = 0;
  bool catches_up_ = false;
  MarkedDisk marked_disk_{options_.directory, open_};
  std::optional<std::uint64_t> marked_receipts_end_;  // known once every marked file is claimed
};

}  // namespace holdfast
