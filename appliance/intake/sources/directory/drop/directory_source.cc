#include "appliance/intake/sources/directory/drop/directory_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/drop/in_place_store.h"
#include "appliance/intake/sources/directory/drop/stored_claims.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// A batch ends with the file that reaches this size, so memory is bounded by it and one file.
constexpr std::uint64_t kDirectoryBatchBytes = std::uint64_t{8} << 20;
constexpr std::size_t kMostFilesInClaim = 256;
constexpr std::size_t kMostClaimedFiles = 200'000;  // about 50 MiB
constexpr Nanoseconds kRetryClaims = std::chrono::seconds(5);
constexpr Nanoseconds kHeldWithoutAlert = std::chrono::minutes(1);  // a blocked claim is tried twice in this time
constexpr Nanoseconds kRecoverySlice = std::chrono::seconds(1);

std::unique_ptr<PieceSender> make_piece_sender(const DirectoryOptions& options, SpoolGate& gate) {
  if (options.pieces_above == 0) return nullptr;
  const SourceStateFile state(options.state_dir, options.id_or_name() + kFileTransfersSuffix, kFileTransfersKind);
  return std::make_unique<PieceSender>(options, state, gate, system_clock());
}

}  // namespace

DirectorySource::DirectorySource(const DirectoryOptions& options, SpoolGate& gate, std::shared_ptr<WriterWatch> writers)
    : DirectorySource(
          options, [directory = options.directory] { return open_posix_file_system(directory); },
          UnstoredClaims(options.state_dir, options.id_or_name()), system_clock(), make_piece_sender(options, gate),
          KeptFiles::open(options, {options.state_dir, options.id_or_name()}, system_clock()),
          WatchedClaims({options.state_dir, options.id_or_name() + kWatchedClaimsSuffix, kWatchedClaimsKind},
                        system_boot_id()),
          std::move(writers)) {
  const std::string& id = options.id_or_name();
  subjects_ = ClaimSubjects({options.state_dir, id + kClaimSubjectsSuffix, kClaimSubjectsKind}, options.subject,
                            options.has_default_subject ? kDefaultSubjectPrefix + id : options.subject);
  days_ = DaySeries({options.state_dir, id, ""});
}

DirectorySource::DirectorySource(DirectoryOptions options, Open open, UnstoredClaims unstored, const Clock& clock,
                                 std::unique_ptr<PieceSender> pieces, std::unique_ptr<KeptFiles> kept,
                                 WatchedClaims watched, std::shared_ptr<WriterWatch> writers)
    : options_(std::move(options)),
      open_(std::move(open)),
      clock_(clock),
      kept_(std::move(kept)),
      writers_(writers ? std::move(writers) : std::make_shared<WriterWatch>(options_.directory, clock)),
      unstored_(std::move(unstored)),
      watched_(std::move(watched)),
      pieces_(std::move(pieces)) {
  writers_->configure(options_);
  if (const auto opened = open_(); !opened) scan_error_ = hold_text(opened.error());
  publish_status();
}

Result<std::vector<Incoming>> DirectorySource::pull(std::size_t max, Nanoseconds wait) {
  const Nanoseconds deadline = Progress::now() + wait;
  for (;;) {
    maintain();
    // If that hung, a reload may have replaced this source, and the directory may have another use now.
    if (const std::lock_guard lock(mutex_); interrupted_) return std::vector<Incoming>();
    if (may_claim()) note_claim_result(claim_ready(max));
    std::vector<Incoming> batch = read(max);
    pulled_ += batch.size();
    publish_status();
    const Nanoseconds left = deadline - Progress::now(), now = clock_.monotonic();
    if (!batch.empty() || left.count() <= 0) return batch;
    if (!rest(std::min(left, std::max(next_work(), now) - now))) return batch;
  }
}

// A piece is a batch of its own, because the spool has space for just that. Pieces and other files take turns (P4).
std::vector<Incoming> DirectorySource::read(std::size_t max) {
  std::vector<Incoming> batch;
  const auto read_files = [&] {
    if (!claims_ || !batch.empty()) return;
    batch = claims_->read(max, kDirectoryBatchBytes);
    if (claims_->take_carriage_return()) line_alert_until_ = clock_.monotonic() + kLineEndingAlertLasts;
  };
  const bool has_large_file = claims_ && claims_->in_pieces() > 0;
  if (std::exchange(last_was_piece_, false) || !has_large_file) read_files();
  if (!pieces_ || !batch.empty()) return batch;
  // The run's first report waits only briefly for the catch-up, and reading a piece can take longer (P6).
  const bool has_just_begun = catches_up_ && !has_large_file && claims_ && claims_->in_pieces() > 0;
  has_piece_work_ = has_just_begun || (claims_ && claims_->read_large_file());
  if (has_piece_work_) claims_->check();  // a catch-up must not be done before a stored file is deleted
  if (std::optional<Incoming> piece = pieces_->take()) {
    batch.push_back(*std::move(piece));
    last_was_piece_ = true;
  }
  read_files();
  return batch;
}

Result<void> DirectorySource::acknowledge(std::span<const Incoming> committed) {
  acknowledged_ += committed.size();
  for (const Incoming& message : committed) {
    unstored_.acknowledge(message);
    if (pieces_) pieces_->acknowledge(message);
  }
  if (claims_) {
    for (const Incoming& message : committed) claims_->acknowledge(message);
    claims_->check();
  }
  publish_status();
  return {};
}

void DirectorySource::pause(bool paused) {
  if (!paused) return;
  maintain();
  publish_status();
}

void DirectorySource::mark_if_asked() {
  if (const std::lock_guard lock(mutex_); !std::exchange(must_mark_, false)) return;
  catches_up_ = true;
  marked_receipts_end_.reset();
  retry_claims_at_ = Nanoseconds::min();
  marked_disk_.mark();
  scanner_.mark_files();
  if (claims_) claims_->mark_files();
}

CatchUp DirectorySource::assess_catch_up(const std::vector<Alert>& of_blocked_files) {
  using enum CatchUp::State;
  if (!scan_error_.empty()) return {is_scan_refused_ ? blocked : unreachable, scan_error_};
  if (!claim_error_.empty()) return {blocked, claim_error_};
  if (const auto alert = kept_ ? kept_->blocking_alert() : std::nullopt) return {blocked, alert->text()};
  const MarkedFiles dropped = scanner_.marked_files();
  const bool has_untracked = claims_ ? !claims_->store().is_recovered() : found_claims_ || acknowledged_ < pulled_;
  if (dropped.has_unread || has_untracked || dropped.not_quiet > 0) marked_receipts_end_.reset();
  if (dropped.has_unread || has_untracked) return {reading};
  MarkedFiles claimed;
  if (claims_ && dropped.not_quiet == 0) {
    const std::uint64_t end = marked_receipts_end_.value_or(claims_->next_receipt());
    marked_receipts_end_ = end;
    claimed = claims_->marked_files(end);
  }
  if (claimed.has_unread) return {reading};
  std::string text;
  append_files(text, dropped.not_quiet + claimed.not_quiet, "not yet quiet");
  if (!text.empty())
    return {not_ready, fmt::format("{}; allow more time than quiet, which is {}", text, duration_text(options_.quiet)),
            std::min(dropped.first_quiet_at, claimed.first_quiet_at)};
  if (absent_transfer_alert_) return {blocked, absent_transfer_alert_->text()};
  const bool has_pieces = claimed.in_pieces > 0 || (pieces_ && pieces_->has_closing_piece());
  // A file that only waits for its join must not hide a blocked one.
  if (has_pieces && (of_blocked_files.empty() || pieces_->unstored_bytes() > 0))
    return assess_pieces(/*is_all_else_read=*/dropped.blocked + claimed.blocked == 0);
  catches_up_ = false;
  if (dropped.blocked + claimed.blocked > 0) {
    std::vector<Alert> alerts = of_blocked_files;
    if (auto held = claims_ ? claims_->held_alert(Nanoseconds(0)) : std::nullopt) alerts.push_back(*std::move(held));
    return {blocked, join_each(alerts, ". Also, ", &Alert::text)};
  }
  append_files(text, dropped.changing + claimed.changing, "still changing");
  append_files(text, scanner_.untracked().without_marker, "without a marker");
  return {done, text.empty() ? "" : fmt::format("incomplete files stay in {}: {}", options_.directory, text)};
}

CatchUp DirectorySource::assess_pieces(bool is_all_else_read) const {
  using enum CatchUp::State;
  if (const std::optional<Alert> alert = pieces_->blocking_alert()) return {blocked, alert->text()};
  const std::string rest = bytes_text(pieces_->unstored_bytes()) + " of large files is not in the spool yet";
  CatchUp answer{reading, rest + "; run `holdfast sync` again"};
  if (pieces_->waits_for_space()) answer = {spool_full, rest + ", and follows as its pieces are delivered"};
  if (pieces_->unstored_bytes() == 0 && !pieces_->has_closing_piece())
    answer = {spool_full, "large files stay in the directory until their target has confirmed them"};
  answer.is_dated = is_all_else_read && pieces_->is_saved();
  return answer;
}

void DirectorySource::maintain() {
  mark_if_asked();
  if (scanner_.is_scanning() || clock_.monotonic() >= scanner_.next_scan()) {
    const Result<void> scanned = scan();
    scan_error_ = scanned ? "" : hold_text(scanned.error());
    is_scan_refused_ = !scanned && scanned.error().kind != ErrorKind::not_found;
    if (!scanned) {
      if (scanned.error().kind == ErrorKind::not_found) writers_->note_absent();
      scanner_.reset();
      close_claims();
      found_claims_ = false;
      root_without_claims_.reset();
      absent_transfer_alert_.reset();
    } else if (catches_up_) {
      // The directory responds. On a slow disk, the first batch takes longer than a sync waits for a response.
      const std::lock_guard lock(mutex_);
      if (!must_mark_ && catch_up_.state == CatchUp::State::unreachable) catch_up_ = {CatchUp::State::reading};
    }
    if (!scanner_.is_scanning()) scanned_.reset();
    if (!found_claims_ && scanner_.tracked() == 0) claim_error_.clear();
  }
  if (may_recover()) note_claim_result(recover_claims());
  if (!claims_) return;
  claims_->check();
  if (claims_->size() == 0 && claims_->store().is_recovered()) close_claims();
}

Result<void> DirectorySource::scan() {
  if (!scanned_) {
    auto opened = open_();
    if (!opened) return opened.error();
    scanned_ = *std::move(opened);
    const auto root = times_of(*scanned_).root_identity();
    if (!root) return root.error();
    if (*root != claims_root_) close_claims();  // another disk is mounted there now
    writers_->begin_scan(*scanned_, *root);
    unstored_.look_for_lost(*scanned_);
    if (pieces_) {
      absent_transfer_alert_ = end_kept_transfers(*scanned_, kept_.get(), *pieces_, options_);
      pieces_->look_for_gone(*scanned_);
      // A kept file frees no space, so it always waits for its join.
      if (const auto space = scanned_->space(); space && !options_.keeps_files) pieces_->note_space(*space);
    }
    const auto found = claims_ ? false : look_for_claims(*root);
    if (!found) return found.error();
    found_claims_ = *found;
  }
  return scanner_.scan(*scanned_);
}

Result<bool> DirectorySource::look_for_claims(const RootIdentity& root) {
  auto found = ClaimStore::has_claims(*scanned_);
  if (!options_.keeps_files) return found;
  if (!found || !*found || root_without_claims_ == root) return false;  // .holdfast may be another user's
  const auto unsent = list_unsent_claims(*scanned_, *kept_);
  if (!unsent) return unsent.error();
  if (unsent->empty()) root_without_claims_ = root;
  return !unsent->empty();
}

Result<std::unique_ptr<FileStore>> DirectorySource::open_store(std::unique_ptr<FileSystem> fs) {
  if (!options_.keeps_files) {
    auto store = ClaimStore::open(std::move(fs), [this](const std::string& path) { writers_->watch(path); });
    if (!store) return store.error();
    return std::unique_ptr<FileStore>(*std::move(store));
  }
  auto claims = found_claims_ ? list_unsent_claims(*fs, *kept_) : std::vector<ClaimedFile>();
  if (!claims) return claims.error();
  kept_->note_claims(claims->size());
  return std::unique_ptr<FileStore>(std::make_unique<InPlaceStore>(open_, *kept_, pieces_.get(), *std::move(claims)));
}

Result<void> DirectorySource::open_claims() {
  if (claims_) return {};
  auto opened = open_();
  if (!opened) return opened.error();
  const auto root = times_of(**opened).root_identity();
  if (!root) return root.error();
  // Another release, `loggers` or `csv.time` could give their rows other ids. A write sets both times, and the claim's
  // rename only one.
  for (const ClaimedFile& file :
       found_claims_&& options_.splits() ? find_stored_claims(options_) : std::vector<ClaimedFile>()) {
    const PathStamp stamp = file.stored_as.value_or(PathStamp());
    if (stamp.changed_ns > stamp.modified_ns) stored_claims_[file.location()] = stamp;
  }
  auto store = open_store(*std::move(opened));
  if (!store) return store.error();
  claims_ = std::make_unique<ClaimTracker>(*std::move(store), unstored_, subjects_, *writers_, watched_, days_,
                                           pieces_.get(), options_, clock_, next_receipt_);
  claims_root_ = *root;
  found_claims_ = false;
  return {};
}

// Whatever is claimed stays on the disk, and a later scan finds it.
void DirectorySource::close_claims() {
  if (!claims_) return;
  marked_receipts_end_.reset();
  claims_->release_files();
  next_receipt_ = std::exchange(claims_, nullptr)->next_receipt();
}

bool DirectorySource::may_recover() const {
  return clock_.monotonic() >= retry_claims_at_ && (claims_ ? !claims_->store().is_recovered() : found_claims_);
}

Result<void> DirectorySource::recover_claims() {
  HOLDFAST_TRY(open_claims());
  const Nanoseconds until = clock_.monotonic() + kRecoverySlice;
  while (!claims_->store().is_recovered() && clock_.monotonic() < until) {
    auto files = claims_->store().recover();
    if (!files) return files.error();
    for (ClaimedFile& file : *files) {
      subjects_.note_recovered(file.claim->id);
      if (const auto stored = stored_claims_.extract(file.location())) file.stored_as = stored.mapped();
    }
    claims_->add(*std::move(files), /*are_recovered=*/true);
  }
  return {};
}

// Earlier claims go first.
bool DirectorySource::may_claim() const {
  if (!scanner_.has_ready() || clock_.monotonic() < retry_claims_at_) return false;
  if (kept_ && (!kept_->is_saved() || kept_->is_full())) return false;
  return !claims_ || (claims_->store().is_recovered() && !claims_->has_unread() && claims_->size() < kMostClaimedFiles);
}

Result<void> DirectorySource::claim_ready(std::size_t max) {
  HOLDFAST_TRY(open_claims());
  FileStore& store = claims_->store();
  if (!store.is_recovered()) return {};
  const auto fs = store.directory();
  if (!fs) return fs.error();
  // Only what one batch holds, because the spool may be full after it.
  const auto paths = scanner_.take_ready(**fs, std::min(max, kMostFilesInClaim), max, kDirectoryBatchBytes);
  if (paths.empty()) return {};
  subjects_.begin_claim();
  auto claimed = store.claim(paths, options_.ready == Ready::marker);
  if (!claimed) return claimed.error();
  for (const ClaimedFile& file : claimed->files) scanner_.forget(file.path);
  for (const auto& [path, error] : claimed->refused) scanner_.block(path, "move", error);
  claims_->add(std::move(claimed->files), /*are_recovered=*/false);
  unstored_.save(clock_.monotonic());
  return {};
}

void DirectorySource::note_claim_result(const Result<void>& result) {
  claim_error_ = result ? "" : hold_text(result.error());
  if (result) return;
  retry_claims_at_ = clock_.monotonic() + kRetryClaims;
  // On a full disk the other claims go on, because deleting them frees space. The failed one is recovered after them.
  if (result.error().kind != ErrorKind::full || (claims_ && claims_->size() == 0)) close_claims();
}

Nanoseconds DirectorySource::next_work() const {
  if (scanner_.is_scanning() || may_recover() || may_claim() || has_piece_work_ || (claims_ && claims_->has_unread()))
    return Nanoseconds::min();
  if (!claims_) return scanner_.next_scan();
  const Nanoseconds next_piece = claims_->in_pieces() > 0 ? clock_.monotonic() + pieces_->pause() : Nanoseconds::max();
  return std::min({scanner_.next_scan(), claims_->next_check(), next_piece});
}

std::string DirectorySource::hold_text(const Error& error) const {
  std::string remedy = "check its disk";
  if (error.kind == ErrorKind::not_found) remedy = "create the directory or mount its disk";
  if (error.kind == ErrorKind::unavailable) remedy = "let only one source or process use the directory";
  if (error.kind == ErrorKind::full)
    remedy = "free some space there; if it is read-only, check its mount and the unit's ReadWritePaths";
  if (error.kind == ErrorKind::invalid)
    remedy = fmt::format("it must be a directory, not a link, that the service's user may read and write; {}",
                         kAclMaskAdvice);
  if (error.kind == ErrorKind::invalid && options_.keeps_files)
    remedy = "it must be a directory, not a link, that the service's user may read";
  return fmt::format("cannot use {}: {}; {}", options_.directory, printable_path(error.text), remedy);
}

void DirectorySource::publish_status() {
  if (kept_) kept_->save();
  SourceStatus status;
  status.name = options_.name;
  status.why = scan_error_.empty() ? claim_error_ : scan_error_;
  status.state = status.why.empty() ? SourceState::flowing : SourceState::held;
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;

  std::vector<const BlockedFiles*> all_blocked{&scanner_.blocked_directories(), &scanner_.blocked_files()};
  if (claims_) all_blocked.push_back(&claims_->blocked());
  status.alerts = BlockedFiles::alerts(all_blocked, options_);
  std::optional<CatchUp> assessed;
  if (catches_up_) {
    assessed = assess_catch_up(status.alerts);
    if (std::optional<CatchUp> gone = marked_disk_.check()) {
      assessed = std::move(gone);
      catches_up_ = false;
    }
    if (assessed->is_dated && pieces_->unstored_bytes() == 0) marked_disk_.release();
  }
  for (const std::string& location : pieces_ ? pieces_->take_lost() : std::vector<std::string>()) {
    unstored_.add(location);
    unstored_.note_vanished(location);
  }
  unstored_.save(clock_.monotonic());  // so that a loss is on disk before it is shown
  unstored_.report(status);
  if (pieces_) pieces_->report(status);
  if (auto held = claims_ ? claims_->held_alert(options_.quiet + kHeldWithoutAlert) : std::nullopt)
    status.alerts.push_back(*std::move(held));
  if (auto alert = scanner_.never_quiet_alert()) status.alerts.push_back(*std::move(alert));
  if (clock_.monotonic() < line_alert_until_) status.alerts.push_back(line_endings_alert());

  // A blocked file that is being tried again is also ready, or kept.
  const auto minus = [](std::uint64_t count, std::uint64_t part) { return count - std::min(count, part); };
  const UntrackedNames& untracked = scanner_.untracked();
  const std::uint64_t kept = claims_ ? claims_->kept() : 0, claimed = claims_ ? claims_->size() - kept : 0;
  const std::uint64_t blocked = scanner_.blocked_files().size() + (claims_ ? claims_->blocked().size() : 0);
  std::uint64_t not_quiet = claims_ ? claims_->changing() : 0;
  if (options_.ready == Ready::quiet || options_.keeps_files)
    not_quiet += untracked.beyond_limit + minus(scanner_.tracked(), scanner_.ready() + scanner_.blocked_files().size());
  status.pending = scanner_.tracked() + untracked.beyond_limit + untracked.without_marker + claimed;
  const std::uint64_t in_pieces = claims_ ? claims_->in_pieces() : 0;
  const std::uint64_t ready = minus(status.pending, not_quiet + untracked.without_marker + blocked + in_pieces);
  status.counters = {{"files_ready", ready},
                     {"files_not_quiet", not_quiet},
                     {"files_without_marker", untracked.without_marker},
                     {"files_blocked", blocked},
                     {"files_skipped", untracked.skipped},
                     {"files_kept", kept}};
  if (options_.csv) status.counters["lines_skipped"] = claims_ ? claims_->skipped_lines() : 0;
  if (pieces_) status.counters["files_in_pieces"] = in_pieces;
  if (kept_) kept_->report(status);
  if (absent_transfer_alert_) status.alerts.push_back(*absent_transfer_alert_);
  std::string waiting;
  append_files(waiting, in_pieces, "being sent in pieces");
  append_files(waiting, ready, kept >= kMostClaimedFiles ? "ready, until kept files are deleted" : "ready");
  append_files(waiting, not_quiet, "not yet quiet");
  append_files(waiting, untracked.without_marker, "without a marker");
  append_files(waiting, blocked, "blocked");
  append_files(waiting, untracked.skipped, "skipped by name or type");
  append_files(waiting, kept, "stored and kept for late writes");
  status.labels = {{"directory", options_.directory}, {"waiting", std::move(waiting)}};
  publish(std::move(status), std::move(assessed));
}

}  // namespace holdfast
