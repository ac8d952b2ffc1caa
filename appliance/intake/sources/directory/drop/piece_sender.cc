#include "appliance/intake/sources/directory/drop/piece_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/intake/closing_wait.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/sources/directory/drop/join_answers.h"
#include "crypto/nonce.h"
#include "crypto/text.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/path.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::string_view kPieceReceipt = "piece";
constexpr std::string_view kFileHasChanged = "it has changed";
constexpr Nanoseconds kComparisonSlice = std::chrono::seconds(1);  // the intake's watchdog allows a minute
constexpr Nanoseconds kRetryTransferSave = std::chrono::seconds(1);
constexpr Nanoseconds kSpaceIsFreedWithin = std::chrono::minutes(1);  // after the last delivery
// The spool is asked often while pieces move, so that a fast link does not run dry.
constexpr Nanoseconds kBusyPiecePause = std::chrono::milliseconds(20), kIdlePiecePause = std::chrono::milliseconds(500);
constexpr Nanoseconds kBusyAfterPiece = std::chrono::seconds(3);
constexpr Nanoseconds kPausePerJoin = std::chrono::milliseconds(5);  // about 100 times what asking takes
constexpr std::uint64_t kLargestDiskReserve = 4 * kGiB;  // FAT32's largest file, which a camera may allocate at once
constexpr std::ptrdiff_t kMostAwayClaims = 256;          // that have arrived. The state is saved twice for each piece

// P4. One piece at a time may go beyond half, or a small spool or a large quarantine would stop the file for ever.
bool has_space_for_piece(const SpoolStatus& spool, const DirectoryOptions& options, bool is_only_piece) {
  const std::uint64_t piece = options.piece_bytes;
  const std::uint64_t spare = spool.free_bytes - std::min(spool.free_bytes, spool.keep_free_bytes);
  const std::uint64_t capacity = std::min(options.spool_max_bytes, spool.disk_bytes + spare);
  const auto stays_within = [&](std::uint64_t percent, std::uint64_t pieces) {
    return spool.disk_bytes + (pieces * piece) <= capacity / 100 * percent &&
           (spool.in_custody + pieces) * 100 <= options.spool_max_records * percent &&
           (spool.total_inodes == 0 || spool.free_inodes > spool.keep_free_inodes + pieces);
  };
  if (stays_within(50, 2) || (is_only_piece && stays_within(80, 1))) return true;
  // The file itself may have filled the disk, and then only its delivery frees space.
  return spool.in_custody == 0 && !options.spool_evicts && spool.free_bytes > 2 * piece &&
         spool.disk_bytes + piece < options.spool_max_bytes;
}

// Otherwise a delivered piece counts as queued for some seconds. It may cost a write (R195).
Result<void> update_fates(Spool& spool) {
  HOLDFAST_TRY(spool.list(spool.next_sequence(), 1));
  return {};
}

// False if the file no longer has this stamp.
Result<bool> is_unchanged(ClaimReader& store, const ClaimedFile& file, const PathStamp& stamp) {
  const auto now = store.stamp(file);
  if (!now) return now.error();
  return *now == stamp;
}

// Likewise.
Result<bool> read_piece(ClaimReader& store, const ClaimedFile& file, const PathStamp& stamp, const PiecedFile& pieces,
                        std::uint32_t number, Bytes& content) {
  const auto opened = store.open_file(file);
  if (!opened) return opened.error();
  content.resize(static_cast<std::size_t>(pieces.bytes_of(number)));
  const auto read = (*opened)->read_at(pieces.offset_of(number), content);
  auto unchanged = is_unchanged(store, file, stamp);
  if (!unchanged || !*unchanged) return unchanged;
  if (!read) return read.error();
  if (*read != content.size()) return Error{ErrorKind::corrupt, "it ends before its size"};
  return true;
}

bool is_claim_absent(FileSystem& fs, const std::string& location) {
  if (!location.starts_with(std::string(kClaimsDirectory) + '/')) return false;  // a kept file
  const auto found = fs.inspect(location);
  return !found && found.error().kind == ErrorKind::not_found;
}

// Whether the claim is gone for good. Without the directory of claims, its disk may only be absent.
bool is_claim_gone(FileSystem& fs, const std::string& location) {
  if (!is_claim_absent(fs, location)) return false;
  for (std::string directory = parent_path(location); !directory.empty(); directory = parent_path(directory)) {
    const auto synced = fs.sync_directory(directory);
    if (synced || synced.error().kind != ErrorKind::not_found) return synced.ok();
  }
  return false;
}

bool is_closing(const FileTransfer& transfer) {
  return transfer.phase == TransferPhase::ending || transfer.phase == TransferPhase::cancelling;
}

bool is_finished_with(const FileTransfer& transfer) {
  return transfer.phase == TransferPhase::ended && (!transfer.closing || transfer.is_released);
}

bool is_transfer_over(const FileTransfer& transfer) {
  return transfer.phase == TransferPhase::ended && transfer.location.empty() && !transfer.closing;
}

}  // namespace

PieceSender::PieceSender(DirectoryOptions options, SourceStateFile state, SpoolGate& gate, const Clock& clock)
    : options_(std::move(options)), state_(std::move(state)), gate_(gate), clock_(clock) {
  if (auto loaded = load_file_transfers(state_)) {
    transfers_ = *std::move(loaded);
  } else {
    load_error_ = loaded.error().text;
  }
  // The previous process may have ended before the file's name was synced.
  is_unsaved_ = !transfers_.empty() || !load_error_.empty();
}

FileTransfer* PieceSender::find(const std::string& location) {
  const auto found = std::ranges::find(transfers_, location, &FileTransfer::location);
  return found == transfers_.end() ? nullptr : &*found;
}

std::vector<const FileTransfer*> PieceSender::unfinished(const std::string& path) const {
  std::vector<const FileTransfer*> found;
  for (const FileTransfer& transfer : transfers_) {
    const bool holds_path = transfer.phase != TransferPhase::ended || (keeps_order_ && !is_finished_with(transfer));
    if (holds_path && transfer.has_file() && transfer.file.path == path) found.push_back(&transfer);
  }
  return found;
}

std::map<std::string, bool> PieceSender::ended() const {
  std::map<std::string, bool> files;
  for (const FileTransfer& transfer : transfers_) {
    if (transfer.phase == TransferPhase::ended && !transfer.location.empty())
      files.emplace(transfer.location, is_finished_with(transfer));
  }
  return files;
}

// P4. A file that is repaired arrives late, and could replace a newer one.
bool PieceSender::may_be_passed(const std::string& location) const {
  const auto found = std::ranges::find(transfers_, location, &FileTransfer::location);
  return !keeps_order_ && found != transfers_.end() && found->phase == TransferPhase::ended;
}

Nanoseconds PieceSender::pause() const {
  return clock_.monotonic() < busy_until_ ? kBusyPiecePause : kIdlePiecePause;
}

void PieceSender::note_find(std::string text) {
  ++finds_;
  last_find_ = std::move(text);
}

bool PieceSender::begin(const ClaimedFile& file, const std::string& subject, const PathStamp& stamp) {
  if (FileTransfer* known = find(file.location())) {
    if (std::exchange(known->is_away, false)) is_unsaved_ = true;
    if (known->file.size == stamp.size && known->file.modified_ns == stamp.modified_ns) return known->committed > 0;
    restart(file, stamp, kFileHasChanged);
  } else {
    undated_[add_transfer(file, subject, stamp).file.id] = clock_.monotonic();
  }
  return false;
}

FileTransfer& PieceSender::add_transfer(const ClaimedFile& file, const std::string& subject, const PathStamp& stamp) {
  FileTransfer& transfer = transfers_.emplace_back();
  transfer.location = file.location();
  transfer.subject = subject;
  transfer.file = {to_hex(ByteView(fresh_nonce()).first(kFileIdDigits / 2)), file.path, stamp.size,
                   options_.piece_bytes, stamp.modified_ns};
  transfer.changed_ns = stamp.changed_ns;
  is_unsaved_ = true;
  return transfer;
}

void PieceSender::abandon(const std::string& location, bool is_replaced) {
  FileTransfer* transfer = find(location);
  if (transfer == nullptr) return;
  transfer->location.clear();
  transfer->is_away = false;
  transfer->is_replaced = is_replaced;
  if (transfer->phase == TransferPhase::sending) {
    const bool has_pieces = transfer->committed > 0 || transfer->offered.has_value();
    transfer->phase = has_pieces ? TransferPhase::cancelling : TransferPhase::ended;
  }
  std::erase_if(transfers_, is_transfer_over);
  is_unsaved_ = true;
}

// P2. If the claim returns with its disk, its transfer prevents a second copy.
void PieceSender::note_vanished(const std::string& location) {
  FileTransfer* transfer = find(location);
  if (transfer == nullptr || transfer->is_away) return;
  if (transfer->phase != TransferPhase::ended) return abandon(location);
  transfer->is_away = is_unsaved_ = true;
}

bool PieceSender::has_all_pieces(const std::string& location, const PathStamp* stamp) const {
  const auto found = std::ranges::find(transfers_, location, &FileTransfer::location);
  return found != transfers_.end() && found->phase == TransferPhase::ended &&
         (stamp == nullptr || stamp->changed_ns == found->changed_ns);
}

// P5. A file whose pieces are cancelled has still waited since it first began (P6).
PieceSender::Step PieceSender::restart(const ClaimedFile& file, const PathStamp& stamp, std::string_view cause) {
  const FileTransfer former = *find(file.location());
  abandon(file.location(), /*is_replaced=*/true);
  FileTransfer& transfer = add_transfer(file, former.subject, stamp);
  if (former.phase != TransferPhase::sending) {
    undated_[transfer.file.id] = clock_.monotonic();
  } else if (const auto undated = undated_.find(former.file.id); undated != undated_.end()) {
    undated_[transfer.file.id] = undated->second;
  } else {
    transfer.began = former.began;
  }
  if (former.committed > 0)
    note_find(fmt::format("{} is sent again from its start, because {}", printable_path(file.path), cause));
  return Step::continues;
}

// P6. The device may learn the time only after a file has begun.
void PieceSender::date_transfers() {
  if (undated_.empty()) return;
  const SpoolGate::Lease lease = gate_.try_enter();
  const std::optional<Nanoseconds> now = lease && lease->true_time ? lease->true_time() : std::nullopt;
  auto undated = std::exchange(undated_, {});
  for (FileTransfer& transfer : transfers_) {
    auto entry = undated.extract(transfer.file.id);
    if (entry.empty()) continue;
    if (now) {
      transfer.began = std::chrono::floor<std::chrono::seconds>(*now - (clock_.monotonic() - entry.mapped()));
      is_unsaved_ = true;
    } else {
      undated_.insert(std::move(entry));
    }
  }
}

void PieceSender::follow_joins() {
  if (transfers_.empty() || clock_.monotonic() < follow_at_) return;
  SpoolGate::Lease lease = gate_.try_enter();
  if (!lease) return;
  keeps_order_ = lease->keeps_order;
  const auto waiting = std::ranges::count_if(transfers_, [](auto& one) { return one.closing.has_value(); });
  quarantined_.clear();
  if (waiting == 0 || lease->spool->status().rebuilding) return;
  for (FileTransfer& transfer : transfers_) (void)follow_join(*lease->spool, transfer);  // an error leaves it waiting
  lease.reset();
  std::erase_if(transfers_, is_transfer_over);
  follow_at_ = clock_.monotonic() + (kPausePerJoin * (waiting - 1));
  (void)save();
}

// While the closing piece is queued, a file is released if every required target has it (P2), or if its disk is nearly
// full (P4). Returns true instead if all required targets have answered, and a join has failed.
Result<bool> PieceSender::release_if_due(Spool& spool, FileTransfer& transfer) {
  if (!transfer.closing || transfer.is_released) return false;
  const ClosingRecord closing = *transfer.closing;
  const std::vector<TargetStatus> targets = spool.status().targets;
  const auto record =
      std::ranges::any_of(targets, &TargetStatus::optional) ? find_queued_closing(spool, closing) : std::nullopt;
  const bool is_answered = record && waits_only_for_optional(*record, targets);
  const bool must_make_way = transfer.has_file() && transfer.resent == 0 && is_disk_nearly_full();
  if (!is_answered && !must_make_way) return false;
  HOLDFAST_TRY(update_fates(spool));
  if (is_answered) HOLDFAST_TRY(forget_optional_pieces(spool, transfer.queued));
  const auto fates = check_pieces(spool, transfer.queued);
  if (!fates) return fates.error();
  const auto answers = load_join_answers(state_, transfers_);
  if (!answers) return answers.error();
  const std::optional<JoinAnswer> answer = answer_to(closing.id, *answers);
  if ((answer && !answer->is_joined) || fates->is_any_lost) return is_answered;
  const bool may_release = fates->quarantined == 0 && (is_answered ? fates->queued == 0 : !fates->dropped);
  if (may_release) transfer.is_released = is_unsaved_ = true;
  return false;
}

// P2.
Result<void> PieceSender::follow_join(Spool& spool, FileTransfer& transfer) {
  if (!transfer.closing) return {};
  const ClosingRecord closing = *transfer.closing;
  RecordFate fate = fate_of_closing(spool, closing);
  if (fate == RecordFate::queued) {
    const auto needs_repair = release_if_due(spool, transfer);
    if (!needs_repair) return needs_repair.error();
    if (*needs_repair) fate = RecordFate::delivered;  // optional targets do not hold up a repair
  }
  const bool is_in_spool = fate == RecordFate::queued || fate == RecordFate::quarantined;
  if (!is_in_spool) HOLDFAST_TRY(update_fates(spool));
  const auto fates = check_pieces(spool, transfer.queued, is_in_spool ? 1 : transfer.file.count());
  if (!fates) return fates.error();
  if (transfer.has_file() && (fate == RecordFate::quarantined || fates->quarantined > 0))
    quarantined_ = transfer.file.path;
  if (is_in_spool) return {};

  // Only now, because an answer is saved before its record leaves the spool.
  const auto answers = load_join_answers(state_, transfers_);
  if (!answers) return answers.error();
  const std::optional<JoinAnswer> answer = answer_to(closing.id, *answers);
  const bool has_failed = answer && !answer->is_joined;
  const bool is_settled = fate == RecordFate::delivered || (fate == RecordFate::unknown && answer);
  // Otherwise an outage would write the file into the spool again after each `expire_after`.
  if (fate == RecordFate::expired && fates->is_any_lost && transfer.has_file()) transfer.is_released = true;
  // A gateway with a spool confirms the closing piece without the others.
  const bool is_confirmed = is_settled && !has_failed && !fates->is_any_lost;
  if (!transfer.has_file() && !(transfer.is_away && is_confirmed)) {
    const bool is_dropped = fate == RecordFate::evicted || fate == RecordFate::expired || fate == RecordFate::lost;
    end_without_file(transfer, has_failed || is_dropped, *fates);
    return {};
  }
  if (is_confirmed && fates->queued + fates->quarantined > 0) return {};
  // The ledger forgets old pieces. If one is missing after all, the next join says so.
  if (is_settled && !fates->is_any_lost && fates->queued + fates->quarantined == 0) transfer.queued.clear();
  if (fate == RecordFate::discarded) transfer.resent = 0;
  transfer.closing.reset();
  is_unsaved_ = true;
  if (!is_confirmed) send_again(transfer, has_failed && transfer.is_conclusive ? answer->missing : PieceNumbers());
  return {};
}

// step() then sends these pieces, those that the spool has dropped, and a new closing piece.
void PieceSender::send_again(FileTransfer& transfer, const PieceNumbers& missing) {
  const PiecedFile& file = transfer.file;
  transfer.phase = TransferPhase::sending;
  ++transfer.round;
  for (const std::uint32_t number : missing) {
    if (number < 1 || number > file.count()) continue;
    transfer.queued.push_back({number, RecordId()});
    ++transfer.resent;
  }
  if (!missing.empty()) {
    note_find(fmt::format("the destination lacks {} of the {} pieces of {}, which are sent again", missing.size(),
                          file.count(), printable_path(file.path)));
  }
}

void PieceSender::end_without_file(FileTransfer& transfer, bool needs_closing_piece, const PieceFates& fates) {
  transfer.closing.reset();
  is_unsaved_ = true;
  if (transfer.is_away && (fates.is_any_lost || !needs_closing_piece)) {
    // It may not have arrived, so it starts again if it returns.
    if (fates.is_any_lost) lost_.push_back(transfer.location);
    transfer.location.clear();
    transfer.is_away = false;
  }
  if (!needs_closing_piece) return;
  ++transfer.round;
  transfer.phase = fates.is_any_lost || transfer.is_replaced ? TransferPhase::cancelling : TransferPhase::ending;
  if (fates.is_any_lost && !transfer.is_replaced) {
    note_find(fmt::format("{} is lost, because the spool has dropped a piece and the source no longer has the file",
                          printable_path(transfer.file.path)));
  }
}

// P4. By default, the disk should be able to take as much again as waits on it.
bool PieceSender::is_disk_nearly_full() const {
  std::uint64_t free = space_.free_bytes, needed = std::min(space_.total_bytes / 4, kLargestDiskReserve);
  for (const FileTransfer& transfer : transfers_) {
    if (!transfer.location.empty() && !transfer.is_away)
      (is_finished_with(transfer) ? free : needed) += transfer.file.size;
  }
  return space_.total_bytes > 0 && free < options_.keep_free.value_or(needed);
}

void PieceSender::look_for_gone(FileSystem& fs) {
  const auto has_arrived_away = [](const FileTransfer& one) { return one.is_away && is_finished_with(one); };
  std::ptrdiff_t surplus = std::ranges::count_if(transfers_, has_arrived_away) - kMostAwayClaims;
  std::vector<std::string> gone;
  for (const FileTransfer& transfer : transfers_) {
    if (transfer.is_away) {
      if (has_arrived_away(transfer) && surplus-- > 0) gone.push_back(transfer.location);
    } else if (transfer.phase == TransferPhase::ended && !is_finished_with(transfer)) {
      if (is_claim_absent(fs, transfer.location)) note_vanished(transfer.location);
    } else if (is_claim_gone(fs, transfer.location)) {
      gone.push_back(transfer.location);
    }
  }
  for (const std::string& location : gone) abandon(location);
  follow_joins();
  (void)save();
}

Result<PieceSender::Step> PieceSender::step(ClaimReader& store, const ClaimedFile& file, const PathStamp& stamp) {
  waits_for_space_ = false;
  follow_joins();
  FileTransfer* const found = find(file.location());
  if (found == nullptr) return Step::changed;  // it was gone
  FileTransfer& transfer = *found;
  const bool is_as_sent = transfer.changed_ns == stamp.changed_ns;
  // Deleting the file must not wait for the spool or the state directory, whose disk it may have filled.
  if (is_as_sent && (transfer.is_released || is_finished_with(transfer))) return Step::stored;
  if (offer_ || !save()) return Step::waits;
  if (has_closing_piece()) return Step::continues;
  if (!is_as_sent) return compare(transfer, store, file, stamp);
  if (transfer.phase == TransferPhase::ended) return Step::waits;

  const std::optional<Plan> plan = make_plan(transfer);
  if (!plan) return Step::waits;
  // A target can join only the pieces that it has got itself, from one site.
  if (!transfer.destination.empty() && transfer.destination != plan->destination)
    return restart(file, stamp, "its site or its route has changed");
  if (!plan->dropped && transfer.committed == transfer.file.count()) {
    const auto unchanged = is_unchanged(store, file, stamp);
    if (!unchanged) return unchanged.error();
    if (!*unchanged) return Step::changed;
    transfer.phase = TransferPhase::ending;
    transfer.is_conclusive = plan->is_all_confirmed;
    is_unsaved_ = true;
    return Step::continues;
  }
  waits_for_space_ = !plan->has_space;
  if (waits_for_space_) return Step::waits;

  const Offer offer{transfer.file.id, PieceKind::data, plan->dropped ? plan->dropped->number : transfer.committed + 1};
  // The ledger would take a dropped piece under its first key for a duplicate.
  Incoming message = message_of(transfer, offer, plan->dropped ? '-' + plan->dropped->record.short_hex() : "");
  const auto unchanged = read_piece(store, file, stamp, transfer.file, offer.number, message.envelope.payload);
  if (!unchanged) return unchanged.error();
  if (!*unchanged) return Step::changed;
  if (!plan->dropped) {
    const PieceDigest digest = chain_digest(transfer.digest, sha256(message.envelope.payload));
    if (transfer.offered.value_or(digest) != digest) return restart(file, stamp, kFileHasChanged);
    transfer.offered = digest;
    transfer.destination = plan->destination;
    is_unsaved_ = true;
  }
  if (!save()) return Step::waits;
  offer_ = offer;
  untaken_ = std::move(message);
  return Step::continues;
}

// The change time also follows a new mode or ACL, and FAT does not keep it. Reading costs less than sending again.
Result<PieceSender::Step> PieceSender::compare(FileTransfer& transfer, ClaimReader& store, const ClaimedFile& file,
                                               const PathStamp& stamp) {
  if (comparison_.id != transfer.file.id || comparison_.changed_ns != stamp.changed_ns)
    comparison_ = {transfer.file.id, stamp.changed_ns};
  const Nanoseconds until = clock_.monotonic() + kComparisonSlice;
  for (Bytes content; comparison_.pieces < transfer.committed; ++comparison_.pieces) {
    if (clock_.monotonic() >= until) return Step::continues;
    const auto unchanged = read_piece(store, file, stamp, transfer.file, comparison_.pieces + 1, content);
    if (!unchanged) return unchanged.error();
    if (!*unchanged) return Step::changed;
    comparison_.digest = chain_digest(comparison_.digest, sha256(content));
  }
  if (std::exchange(comparison_, {}).digest != transfer.digest) return restart(file, stamp, kFileHasChanged);
  transfer.changed_ns = stamp.changed_ns;
  is_unsaved_ = true;
  return Step::continues;
}

// Nothing while the spool cannot tell. The intake meets its errors too.
std::optional<PieceSender::Plan> PieceSender::make_plan(FileTransfer& transfer) {
  const SpoolGate::Lease lease = gate_.try_enter();
  if (!lease) return std::nullopt;
  Spool& spool = *lease->spool;
  const SpoolStatus status = spool.status();
  if (status.rebuilding) return std::nullopt;
  const auto fates = check_pieces(spool, transfer.queued, transfer.committed == transfer.file.count() ? kMaxPieces : 1);
  if (!fates) return std::nullopt;

  Envelope sample;
  sample.source = lease->rules->source_name.empty() ? options_.name : lease->rules->source_name;
  sample.subject = options_.subject;
  const auto routed = lease->router->route(sample);
  const Routed* way = std::get_if<Routed>(&routed);
  Plan plan;
  plan.destination =
      fmt::format("{} {}", spool.site(), way == nullptr ? "none" : std::to_string(static_cast<unsigned>(way->route)));
  plan.dropped = fates->dropped;
  plan.is_all_confirmed = transfer.queued.empty();
  plan.has_space = has_space_for_piece(status, options_, fates->queued == 0);
  if (plan.has_space || status.in_custody > 0) {
    lacks_space_since_.reset();
  } else if (!lacks_space_since_) {
    lacks_space_since_ = clock_.monotonic();
  }
  return plan;
}

Incoming PieceSender::message_of(const FileTransfer& transfer, const Offer& offer, const std::string& attempt) const {
  const PiecedFile& file = transfer.file;
  Incoming message;
  message.receipt = kPieceReceipt;
  if (transfer.subject != options_.subject) message.routed_as = options_.subject;
  Envelope& envelope = message.envelope;
  envelope.source = options_.name;
  envelope.subject = transfer.subject;
  envelope.headers = piece_headers({file, offer.kind, offer.number, transfer.digest});
  if (offer.kind != PieceKind::data && transfer.began.count() != 0)
    envelope.headers.push_back({std::string(kFileBeganHeader), std::to_string(transfer.began.count())});
  // The key also has the piece's path, which tells the two closing pieces apart.
  std::string id = fmt::format("{}#{}{}", file.id, offer.number, attempt);
  if (transfer.round > 0) id += fmt::format("-r{}", transfer.round);
  envelope.headers.push_back({std::string(kIdempotencyKeyHeader), id});
  // As for a whole file, the sequence stays a positive SQL integer.
  envelope.origin = {"", load_le<std::uint64_t>(sha256(as_bytes(id)).data()) >> 2U,
                     std::max<std::int64_t>(file.modified_ns, 0)};
  return message;
}

std::optional<Incoming> PieceSender::take() {
  if (offer_) return std::exchange(untaken_, std::nullopt);
  const auto closing = std::ranges::find_if(transfers_, is_closing);
  if (!save() || closing == transfers_.end()) return std::nullopt;
  const Offer offer{closing->file.id, closing->phase == TransferPhase::ending ? PieceKind::end : PieceKind::cancel};
  offer_ = offer;
  return message_of(*closing, offer, "");
}

void PieceSender::acknowledge(const Incoming& message) {
  if (message.receipt != kPieceReceipt || !offer_) return;
  const Offer offer = *offer_;
  offer_.reset();
  busy_until_ = clock_.monotonic() + kBusyAfterPiece;
  const auto transfer = std::ranges::find(transfers_, offer.id, [](const FileTransfer& one) { return one.file.id; });
  CHECK(transfer != transfers_.end());
  if (offer.kind == PieceKind::data) {
    if (offer.number > transfer->committed) {
      transfer->committed = offer.number;
      transfer->digest = std::exchange(transfer->offered, std::nullopt).value_or(PieceDigest());
    }
    std::erase_if(transfer->queued, [&](const QueuedPiece& one) { return one.number == offer.number; });
    if (!message.ignored && message.verdict.kind != VerdictKind::refused)
      transfer->queued.push_back({offer.number, message.verdict.id});
  } else {
    transfer->phase = TransferPhase::ended;
    if (offer.kind == PieceKind::end && !message.ignored)
      transfer->closing = ClosingRecord{message.verdict.id, message.verdict.sequence};
    std::erase_if(transfers_, is_transfer_over);
  }
  is_unsaved_ = true;
  (void)save();
}

bool PieceSender::save() {
  date_transfers();
  if (!is_unsaved_) return true;
  if (clock_.monotonic() < retry_save_at_) return false;
  std::vector<std::string> entries(transfers_.size());
  std::ranges::transform(transfers_, entries.begin(), encode_file_transfer);
  const auto saved = state_.save(entries);
  save_error_ = saved ? "" : saved.error().text;
  if (!saved) retry_save_at_ = clock_.monotonic() + kRetryTransferSave;
  is_unsaved_ = !saved;
  return saved.ok();
}

bool PieceSender::has_closing_piece() const {
  return std::ranges::any_of(transfers_, is_closing);
}

std::optional<Alert> PieceSender::blocking_alert() const {
  const char* safety = "large files wait in the directory, and others pass";
  if (!save_error_.empty() && !transfers_.empty())
    return Alert{"source_state_unsaved",
                 "",
                 "cannot save the progress of large files: " + save_error_,
                 "make the state directory writable, or free disk space",
                 Health::attention,
                 true,
                 safety};
  if (!waits_for_space_ || unstored_bytes() == 0 || !lacks_space_since_ ||
      clock_.monotonic() - *lacks_space_since_ < kSpaceIsFreedWithin)
    return std::nullopt;
  return Alert{"source_file_blocked",
               "",
               fmt::format("even the empty spool has no space for a piece of {}", bytes_text(options_.piece_bytes)),
               "free space on the spool's disk, raise spool.max_bytes, or drop quarantined records",
               Health::attention,
               true,
               safety};
}

void PieceSender::report(SourceStatus& status) const {
  if (auto alert = blocking_alert()) status.alerts.push_back(*std::move(alert));
  if (!quarantined_.empty()) {
    status.alerts.push_back(
        {"source_file_blocked", "",
         fmt::format("{} stays in the directory, because a piece of it is quarantined", printable_path(quarantined_)),
         "see `holdfast quarantine list`, remove the cause, and requeue the piece", Health::attention, true,
         "other files pass"});
  }
  if (!load_error_.empty()) {
    ++status.finds;
    status.last_find = "cannot read the progress of large files, so each is sent from its start: " + load_error_;
  }
  status.finds += finds_;
  if (finds_ > 0) status.last_find = last_find_;
}

}  // namespace holdfast
