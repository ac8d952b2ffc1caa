#include "appliance/gateway/fleet/fleet_recorder.h"

#include <fmt/format.h>

#include <utility>

#include "forwarder/net/backoff.h"

namespace holdfast {
namespace {

constexpr std::size_t kWritesPerBatch = 512;
// After a batch that is not full. It bounds how often one device's key is written.
constexpr Nanoseconds kBatchPause = std::chrono::milliseconds(200);
constexpr Nanoseconds kIdleCheck = std::chrono::seconds(1);
constexpr Nanoseconds kFinalFlush = std::chrono::seconds(2);
constexpr BackoffOptions kWriteBackoff{.first = std::chrono::milliseconds(500), .cap = std::chrono::seconds(30)};

}  // namespace

FleetRecorder::FleetRecorder(NatsOptions server, std::string bucket, Log* log)
    : server_(std::move(server)),
      bucket_(std::move(bucket)),
      problem_(kFleetBucketAlert, log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

FleetRecorder::~FleetRecorder() {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, kFinalFlush, [this] { return failures_ > 0 || (queue_.size() == 0 && !writing_); });
}

void FleetRecorder::add(BucketWrite write) {
  const std::lock_guard lock(mutex_);
  const bool was_empty = queue_.size() == 0;
  is_awaited_ = is_awaited_ || write.on_stored;
  queue_.add(std::move(write));
  if (is_awaited_ || (was_empty && queue_.size() > 0)) changed_.notify_all();
}

void FleetRecorder::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    const Error error = write_until_failure(stop);
    if (stop.stop_requested()) return;
    problem_.set(
        fmt::format("cannot write the fleet bucket {} ({}), so the fleet view is out of date", bucket_, error.text));
    std::unique_lock lock(mutex_);
    ++failures_;
    changed_.notify_all();
    changed_.wait_for(lock, stop, Backoff::ceiling(kWriteBackoff, failures_), [] { return false; });
  }
}

Error FleetRecorder::write_until_failure(const std::stop_token& stop) {
  auto opened = BucketWriter::open(server_, bucket_, stop);
  if (!opened) return opened.error();
  BucketWriter& writer = **opened;
  // A user that may not look the bucket up may still write to it, so only a write shows whether this matters.
  Result<void> ensured = writer.ensure_bucket();
  while (writer.alive()) {
    std::unique_lock lock(mutex_);
    if (queue_.size() == 0 && !ensured && ensured.error().kind != ErrorKind::invalid) return ensured.error();
    std::vector<BucketWrite> batch = queue_.take(kWritesPerBatch);
    writing_ = !batch.empty();
    is_awaited_ = false;
    lock.unlock();
    const Result<void> written = batch.empty() ? Result<void>() : writer.write(batch);
    if (written) problem_.set("");
    for (const BucketWrite& write : batch) {
      if (written && write.on_stored) write.on_stored();
    }
    lock.lock();
    writing_ = false;
    if (!written) {
      for (BucketWrite& write : batch) queue_.put_back(std::move(write));
      return ensured ? written.error()
                     : Error{ErrorKind::unavailable, written.error().text + "; " + ensured.error().text,
                             written.error().code};
    }
    failures_ = 0;
    changed_.notify_all();
    if (batch.empty()) {
      changed_.wait_for(lock, stop, kIdleCheck, [this] { return queue_.size() > 0; });
      continue;
    }
    ensured = {};
    if (batch.size() < kWritesPerBatch) changed_.wait_for(lock, stop, kBatchPause, [this] { return is_awaited_; });
  }
  return {ErrorKind::unavailable, "connection lost"};
}

}  // namespace holdfast
