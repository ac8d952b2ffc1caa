#include "forwarder/clients/pieces/join.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>

#include "forwarder/clients/pieces/piece_filter.h"
#include "forwarder/net/bounded_call.h"

namespace holdfast {
namespace {

// Of joins whose closing pieces have not returned. Without its result, a piece finds the marker or joins again.
constexpr std::size_t kMostJoinResults = 64;
constexpr std::size_t kMostUnjoinedFiles = 64;  // for which space is kept free
constexpr auto kJoinStopLimit = std::chrono::seconds(2);
// A closing piece is retried like any small record, but each attempt may copy a whole file. So after repeated failures,
// the last result is given again for a growing multiple of the time that the join took.
constexpr Nanoseconds kCostlyJoin = std::chrono::seconds(1), kLongestJoinPause = std::chrono::hours(6);
constexpr std::array kJoinPauseFactors{0, 4, 16, 64};

Outcome outcome_of_join_error(const Error& error) {
  return with_detail(retry(code_of(error)), std::string(detail_of(error)));
}

Outcome cannot_join(const char* code, const TargetTransfer& transfer, std::string_view why) {
  return with_detail(retry(code),
                     fmt::format("cannot join {}, because {}; {}", transfer.name, why, code_named(code).remedy));
}

// The same choice as for a small file.
Result<Outcome> name_joined_file(JoinStore& store, const TargetTransfer& transfer, const JoinOptions& options) {
  JoinedName name = JoinedName::second;
  auto found = store.inspect(transfer, name);
  if (!found.ok()) return found.error();
  if (*found == NameHolds::nothing) {
    const auto first = store.inspect(transfer, JoinedName::first);
    if (!first.ok()) return first.error();
    if (*first != NameHolds::no_file && (*first != NameHolds::other_file || !options.keeps_both)) {
      name = JoinedName::first;
      found = first;
    }
  }
  const bool is_other = *found == NameHolds::other_file;
  if (*found == NameHolds::no_file || (is_other && options.on_existing == OnExisting::fail))
    return outcome_of_existing(OnExisting::fail, false);
  const bool skips = is_other && options.on_existing == OnExisting::skip;
  HOLDFAST_TRY(skips ? store.keep_existing(transfer, name) : store.publish(transfer, name, *found));
  if (*found == NameHolds::nothing) return accepted();
  return outcome_of_existing(options.on_existing, *found == NameHolds::same_file);
}

// P1.
Result<Outcome> join_pieces(JoinStore& store, const TargetTransfer& transfer, const JoinOptions& options) {
  // A restored device continues a transfer that it had cancelled. The marker would remove each piece that it sends.
  const TargetTransfer cancelled = transfer.as_cancelled();
  const auto was_cancelled = store.has_marker(cancelled);
  if (!was_cancelled.ok()) return was_cancelled.error();
  if (*was_cancelled) HOLDFAST_TRY(store.remove_marker(cancelled));
  const auto missing = store.find_missing(transfer);
  if (!missing.ok()) return missing.error();
  if (!missing->empty())
    return with_detail(retry("pieces_missing"),
                       missing_pieces_detail(transfer.name, *missing, transfer.piece.file.count()));
  const auto digest = store.prepare(transfer);
  if (!digest.ok()) return digest.error();
  if (*digest != transfer.piece.digest)
    return cannot_join("pieces_damaged", transfer, "its pieces do not match its digest");
  return name_joined_file(store, transfer, options);
}

// The file is durable before the marker, and the marker before any piece is removed. A marker that is found may not be
// durable yet, so it is written again.
Result<void> end_transfer(JoinStore& store, const TargetTransfer& transfer, std::uint32_t first, std::uint32_t last) {
  HOLDFAST_TRY(store.write_marker(transfer));
  return store.remove_pieces(transfer, first, last);
}

// P6.
Result<Outcome> close_transfer(JoinStore& store, const TargetTransfer& transfer, const JoinOptions& options) {
  const auto has_ended = store.has_marker(transfer);
  if (!has_ended.ok()) return has_ended.error();
  Result<Outcome> outcome = *has_ended ? harmless_duplicate() : accepted();
  if (!*has_ended && transfer.piece.kind == PieceKind::end) {
    outcome = join_pieces(store, transfer, options);
    store.discard();
  }
  if (!outcome.ok() || !is_accepted(*outcome)) {
    const auto by_another = store.has_marker(transfer);  // another gateway may have taken the pieces away
    if (!by_another.ok() || !*by_another) return outcome;
    outcome = harmless_duplicate();
  }
  const bool is_joined = *has_ended || transfer.piece.kind == PieceKind::end;
  HOLDFAST_TRY(end_transfer(store, is_joined ? transfer : transfer.as_cancelled(), 1, transfer.piece.file.count()));
  return outcome;
}

class Joiner final : public PieceHandler {
 public:
  Joiner(MakeJoinStore make_store, JoinOptions options)
      : make_store_(std::move(make_store)), options_(std::move(options)), store_(make_store_()) {}
  Joiner(const Joiner&) = delete;
  Joiner& operator=(const Joiner&) = delete;
  Joiner(Joiner&&) = delete;
  Joiner& operator=(Joiner&&) = delete;
  ~Joiner() override {
    interrupt_job();
    if (call_) (void)call_->wait_until(std::chrono::steady_clock::now() + kJoinStopLimit);
  }

  bool passes(const Delivery& piece, std::uint64_t coming) override;
  Outcome after_storing(const Delivery& piece, Outcome stored) override {
    uses_store_ = true;
    Outcome outcome = remove_if_repeated(piece, std::move(stored));
    uses_store_ = false;
    return outcome;
  }
  std::optional<Outcome> conclude(const Delivery& piece, Nanoseconds wait) override;
  void interrupt() override {
    interrupt_job();
    if (uses_store_) store_->interrupt();  // otherwise it would fail its next use
  }
  void disconnect() override { store_->disconnect(); }

 private:
  struct Job {
    TargetTransfer transfer;
    Sequence sequence = 0;  // of the closing piece
    std::unique_ptr<JoinStore> store;
    std::size_t costly_failures = 0;  // of earlier joins of this transfer
    Outcome outcome{};
    Nanoseconds duration{0};
  };
  struct JoinResult {
    TargetTransfer transfer;
    Sequence sequence = 0;
    Outcome outcome;
    std::size_t costly_failures = 0;
    std::chrono::steady_clock::time_point repeats_until;
    bool is_taken = false;
  };

  Outcome remove_if_repeated(const Delivery& piece, Outcome stored);
  void start(TargetTransfer transfer, Sequence sequence);
  void collect(Nanoseconds wait);
  std::deque<JoinResult>::iterator find_result(const TargetTransfer& transfer);
  std::optional<Outcome> take_result(const TargetTransfer& transfer);
  void interrupt_job() {
    const std::scoped_lock lock(mutex_);
    if (job_) job_->store->interrupt();
  }

  const MakeJoinStore make_store_;
  const JoinOptions options_;
  const std::unique_ptr<JoinStore> store_;  // of the target's thread
  std::atomic<bool> uses_store_ = false;
  std::mutex mutex_;  // to change job_, and to read it from another thread
  std::shared_ptr<Job> job_;
  std::optional<BoundedCall> call_;
  std::deque<JoinResult> results_;
  std::deque<TargetTransfer> unjoined_;  // files whose last piece or end has come, the earliest first
};

// P4. Otherwise later pieces take each byte that becomes free, and no file is ever joined.
bool Joiner::passes(const Delivery& piece, std::uint64_t coming) {
  const auto transfer = transfer_of(piece, options_.site);
  if (!transfer || transfer->piece.kind == PieceKind::cancel) return false;
  const bool is_data = transfer->piece.kind == PieceKind::data;
  const auto own = std::ranges::find(unjoined_, transfer->directory, &TargetTransfer::directory);
  const auto needs_space = [&](const TargetTransfer& earlier) {
    return store_->needs_space(earlier, coming, piece.record->envelope.payload.size());
  };
  if (is_data && std::any_of(unjoined_.begin(), own, needs_space)) return false;
  if (own == unjoined_.end() && (!is_data || transfer->piece.number == transfer->piece.file.count())) {
    if (unjoined_.size() >= kMostUnjoinedFiles) unjoined_.pop_front();
    unjoined_.push_back(*transfer);
  }
  return is_data;
}

// P3. The marker is read after the piece is stored, so no join can come between the two and miss the piece.
Outcome Joiner::remove_if_repeated(const Delivery& piece, Outcome stored) {
  auto transfer = transfer_of(piece, options_.site);
  if (!transfer) return rejected(Reason::unencodable);
  // The piece may be what a failed join lacked.
  std::erase_if(results_, [&](const JoinResult& one) {
    return one.costly_failures > 0 && one.transfer.directory == transfer->directory;
  });
  auto has_ended = store_->has_marker(*transfer);
  if (has_ended.ok() && !*has_ended) {
    transfer = transfer->as_cancelled();
    has_ended = store_->has_marker(*transfer);
  }
  // Sending the piece again would not help. The closing piece meets the same refusal, and reports it.
  if (!has_ended.ok())
    return has_ended.error().kind == ErrorKind::invalid ? stored : outcome_of_join_error(has_ended.error());
  if (!*has_ended) return stored;
  const Result<void> removed = end_transfer(*store_, *transfer, transfer->piece.number, transfer->piece.number);
  if (!removed.ok() && removed.error().kind != ErrorKind::invalid) return outcome_of_join_error(removed.error());
  return harmless_duplicate();
}

std::optional<Outcome> Joiner::conclude(const Delivery& piece, Nanoseconds wait) {
  const auto transfer = transfer_of(piece, options_.site);
  if (!transfer) return rejected(Reason::unencodable);
  collect(Nanoseconds(0));
  if (transfer->piece.kind == PieceKind::data)
    return with_detail(retry("disk_full"), "the disk's free space is needed to join a large file; free some space");
  // A requeue gives the piece another sequence, and the operator may have removed the cause of its rejection.
  const Sequence sequence = piece.record->sequence;
  const auto earlier = find_result(*transfer);
  if (earlier != results_.end() && earlier->outcome.kind == OutcomeKind::rejected && earlier->sequence != sequence)
    results_.erase(earlier);
  if (auto outcome = take_result(*transfer)) return outcome;
  if (!call_) start(*transfer, sequence);
  collect(wait);
  return take_result(*transfer);
}

void Joiner::start(TargetTransfer transfer, Sequence sequence) {
  const auto earlier = find_result(transfer);
  const auto job = std::make_shared<Job>(Job{std::move(transfer), sequence, make_store_()});
  if (earlier != results_.end()) {
    job->costly_failures = earlier->costly_failures;
    results_.erase(earlier);
  }
  const std::scoped_lock lock(mutex_);
  call_ = BoundedCall::start([job, options = options_] {
    const auto began = std::chrono::steady_clock::now();
    const Result<Outcome> outcome = close_transfer(*job->store, job->transfer, options);
    job->duration = std::chrono::steady_clock::now() - began;
    job->outcome = outcome.ok() ? *outcome : outcome_of_join_error(outcome.error());
    job->store->disconnect();
  });
  if (call_) job_ = job;
}

void Joiner::collect(Nanoseconds wait) {
  if (!call_) {  // no thread could be had
    std::this_thread::sleep_for(wait);
    return;
  }
  if (!call_->wait_until(std::chrono::steady_clock::now() + wait)) return;
  if (results_.size() >= kMostJoinResults) results_.pop_front();
  JoinResult& result = results_.emplace_back(JoinResult{job_->transfer, job_->sequence, job_->outcome, 0, {}});
  if (!is_accepted(job_->outcome) && job_->duration >= kCostlyJoin) {
    const int factor = kJoinPauseFactors.at(std::min(job_->costly_failures, kJoinPauseFactors.size() - 1));
    result.costly_failures = job_->costly_failures + 1;
    result.repeats_until = std::chrono::steady_clock::now() + std::min(job_->duration * factor, kLongestJoinPause);
  }
  if (job_->outcome.state != std::string_view("disk_full"))
    std::erase_if(unjoined_, [&](const TargetTransfer& one) { return one.directory == job_->transfer.directory; });
  call_.reset();
  const std::scoped_lock lock(mutex_);
  job_.reset();
}

std::deque<Joiner::JoinResult>::iterator Joiner::find_result(const TargetTransfer& transfer) {
  return std::ranges::find_if(results_, [&](const JoinResult& one) {
    return one.transfer.marker == transfer.marker && one.transfer.piece == transfer.piece;
  });
}

std::optional<Outcome> Joiner::take_result(const TargetTransfer& transfer) {
  const auto found = find_result(transfer);
  if (found == results_.end()) return std::nullopt;
  const bool was_taken = std::exchange(found->is_taken, true);
  if (was_taken && std::chrono::steady_clock::now() >= found->repeats_until) return std::nullopt;
  Outcome outcome = found->outcome;
  if (found->costly_failures == 0) results_.erase(found);
  return outcome;
}

}  // namespace

std::unique_ptr<Target> with_joins(std::unique_ptr<Target> target, MakeJoinStore make_store, JoinOptions options) {
  return filter_pieces(std::move(target), std::make_unique<Joiner>(std::move(make_store), std::move(options)));
}

}  // namespace holdfast
