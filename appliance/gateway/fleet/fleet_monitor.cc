#include "appliance/gateway/fleet/fleet_monitor.h"

#include <fmt/format.h>

#include <utility>

#include "forwarder/net/backoff.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kReaderCheckEvery = std::chrono::seconds(1);
constexpr BackoffOptions kReadBackoff{.first = std::chrono::milliseconds(250), .cap = std::chrono::seconds(30)};
// At the first start, the bucket is still being created.
constexpr unsigned kQuietFailures = 3;

}  // namespace

FleetMonitor::FleetMonitor(NatsOptions server, std::string bucket, bool alerts, Log* log)
    : server_(std::move(server)),
      bucket_(std::move(bucket)),
      alerts_(alerts),
      problem_(kFleetBucketAlert, log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void FleetMonitor::run(const std::stop_token& stop) {
  for (unsigned failures = 0; !stop.stop_requested();) {
    auto opened = FleetReader::open(server_, bucket_, stop);
    if (opened) {
      const std::shared_ptr<const FleetReader> reader = std::move(*opened);
      std::shared_ptr<const FleetReader> previous = reader;  // destroyed without the lock, which can take seconds
      {
        const std::lock_guard lock(mutex_);
        reader_.swap(previous);
      }
      previous.reset();
      problem_.set("");
      failures = 0;
      while (reader->check()) pause(stop, kReaderCheckEvery);
    } else if (++failures > kQuietFailures && alerts_ && !stop.stop_requested()) {
      problem_.set(fmt::format("cannot read the fleet bucket {} ({}), so the fleet view is out of date", bucket_,
                               opened.error().text));
    }
    pause(stop, Backoff::ceiling(kReadBackoff, std::max(failures, 1U)));
  }
}

void FleetMonitor::pause(const std::stop_token& stop, Nanoseconds time) {
  std::unique_lock lock(mutex_);
  if ((attempts_ == 0 || !reader_) && ++attempts_ == 1) changed_.notify_all();
  changed_.wait_for(lock, stop, time, [] { return false; });
}

void FleetMonitor::wait_for_attempt(Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, limit, [this] { return attempts_ > 0; });
}

std::optional<unsigned> FleetMonitor::failures_before_first_read() const {
  const std::lock_guard lock(mutex_);
  return reader_ ? std::nullopt : std::optional(attempts_);
}

FleetEntry FleetMonitor::find(const std::string& fingerprint) const {
  const std::lock_guard lock(mutex_);
  return reader_ ? reader_->find(fingerprint) : FleetEntry();
}

FleetView FleetMonitor::view(std::span<const FleetMember> members, Nanoseconds now) const {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const FleetReader> reader = reader_;
  lock.unlock();
  if (!reader) return unknown_fleet_view(members.size(), now);
  FleetView view = reader->view(members, now);
  view.current = reader->check().ok();
  return view;
}

}  // namespace holdfast
