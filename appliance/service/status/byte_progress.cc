#include "appliance/service/status/byte_progress.h"

#include <algorithm>

#include "appliance/service/status/appliance_status.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// While it is committed, a piece counts at its source and in the spool.
constexpr std::uint64_t kCountedTwice = kPieceBytes + (64 * kKiB);
constexpr Nanoseconds kCountedTwiceFor = std::chrono::seconds(5);  // at most, on a busy disk
constexpr Nanoseconds kByteRatePeriod = std::chrono::seconds(30);
constexpr std::size_t kFewestByteSteps = 4;  // on a slow link, one piece takes longer than that period
constexpr Nanoseconds kShortestByteSample = std::chrono::seconds(1);
constexpr double kLongestTimeLeft = 3650.0 * 24 * 3600;

// `arrived` is what a gateway has of records that are still queued.
void add_queue(BytesLeft& left, std::uint64_t at_source, std::uint64_t records, std::uint64_t bytes,
               std::uint64_t arrived) {
  left.bytes = std::max(left.bytes, at_source + bytes - std::min(bytes, arrived));
  left.at_source = at_source;
  left.is_large = left.is_large || at_source > 0 || (records > 0 && bytes / records >= kMiB);
}

}  // namespace

BytesLeft bytes_left(const ApplianceStatus& status) {
  BytesLeft left{.of_files = status.large_file_bytes};
  for (const TargetStatus& target : status.spool.targets) {
    if (target.optional) continue;
    const auto parts = std::ranges::find(status.transfers, target.name, &TransfersView::target);
    add_queue(left, status.source_bytes, target.waiting_records, target.waiting_bytes,
              parts == status.transfers.end() ? 0 : parts->arrived_bytes);
  }
  return left;
}

BytesLeft bytes_left(const Json& status, const std::string& only_target) {
  BytesLeft left{.of_files = status["backlog"]["large_file_bytes"].count()};
  for (const Json& target : status["targets"].list()) {
    if (only_target.empty() ? !target["required"].flag() : target["name"].text() != only_target) continue;
    add_queue(left, status["backlog"]["source_bytes"].count(), target["waiting_records"].count(),
              target["waiting_bytes"].count(), target["in_parts"]["arrived_bytes"].count());
  }
  return left;
}

void ByteProgress::note(Nanoseconds now, const BytesLeft& left) {
  noted_at_ = now;
  const bool has_stored_piece = left.at_source < std::exchange(at_source_, left.at_source);
  if (left_ == 0) steps_.assign({{now, done_}});
  // A new file adds its size, because the sample may count a piece twice, or follow the first deliveries.
  const bool has_new_file = left.of_files > of_files_;
  if (has_new_file) left_ += left.of_files - of_files_;
  of_files_ = left.of_files;
  if (left_ == 0 || left.bytes > left_ + kCountedTwice) {
    left_ = left.bytes;
    input_at_ = now;
    done_at_input_ = done_;
  }
  if (left.bytes >= left_) return;
  // The first figure for new input may have counted a piece twice, and its correction looks like a delivery.
  const bool may_be_correction =
      has_stored_piece && now - input_at_ < kCountedTwiceFor && done_ - done_at_input_ < kPieceBytes;
  const std::uint64_t fall = std::exchange(left_, left.bytes) - left.bytes;
  done_ += fall;
  if (has_new_file || may_be_correction) {
    // The rate omits these bytes and their time.
    const Nanoseconds interval = now - steps_.back().first;
    for (auto& [time, done] : steps_) {
      time += interval;
      done += fall;
    }
    return;
  }
  steps_.emplace_back(now, done_);
  while (steps_.size() > kFewestByteSteps && now - steps_[1].first >= kByteRatePeriod) steps_.pop_front();
}

std::optional<double> ByteProgress::per_second() const {
  if (steps_.size() < 2 || noted_at_ - steps_.front().first < kShortestByteSample) return std::nullopt;
  const auto& [since, done_then] = steps_.front();
  return static_cast<double>(done_ - done_then) / std::chrono::duration<double>(noted_at_ - since).count();
}

std::optional<Nanoseconds> ByteProgress::time_left() const {
  const std::optional<double> rate = per_second();
  if (!rate || left_ == 0) return std::nullopt;
  const std::chrono::duration<double> time(std::clamp(static_cast<double>(left_) / *rate, 1.0, kLongestTimeLeft));
  return std::chrono::round<std::chrono::seconds>(time);
}

}  // namespace holdfast
