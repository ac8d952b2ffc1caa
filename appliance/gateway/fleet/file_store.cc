#include "appliance/gateway/fleet/file_store.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

namespace holdfast {
namespace {

// The first also bounds how often one device's key is written.
constexpr Nanoseconds kFileExchangeEvery = std::chrono::milliseconds(200), kFileRetryEvery = std::chrono::seconds(1);

}  // namespace

FleetFileStore::FleetFileStore(const std::string& path, Log* log)
    : path_(path),
      file_(path),
      problem_("fleet_file", log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void FleetFileStore::run(const std::stop_token& stop) {
  // The first exchange writes, so that an unusable file is reported before any device has made contact.
  for (bool must_write = true;;) {
    const bool is_last = stop.stop_requested();
    must_write = !exchange(must_write);
    if (is_last) return;
    std::unique_lock lock(mutex_);
    attempted_ = true;
    changed_.notify_all();
    changed_.wait_for(lock, stop, must_write ? kFileRetryEvery : kFileExchangeEvery,
                      [&] { return is_awaited_ && !must_write; });
  }
}

bool FleetFileStore::exchange(bool must_write) {
  std::unique_lock lock(mutex_);
  std::vector<BucketWrite> writes = queue_.take(SIZE_MAX);
  is_awaited_ = false;
  lock.unlock();
  if (writes.empty() && !must_write && file_.read()) return true;
  const Result<void> appended = file_.append(writes);
  if (appended) {
    problem_.set("");
    for (const BucketWrite& write : writes) {
      if (write.on_stored) write.on_stored();
    }
    return true;
  }
  problem_.set(fmt::format("cannot write the fleet file {} ({}), so `holdfast fleet` is out of date", path_,
                           appended.error().text));
  lock.lock();
  for (BucketWrite& write : writes) {
    if (file_.has_written() && write.changes) write.changes->clear();
    queue_.put_back(std::move(write));
  }
  return false;
}

void FleetFileStore::put(BucketWrite write) {
  const std::lock_guard lock(mutex_);
  if (write.on_stored) {
    is_awaited_ = true;
    changed_.notify_all();
  }
  queue_.add(std::move(write));
}

bool FleetFileStore::is_read() const {
  const std::lock_guard lock(mutex_);
  return attempted_;
}

FleetEntry FleetFileStore::find(const std::string& fingerprint) const {
  return file_.find(fingerprint);
}

void FleetFileStore::wait_until_read(Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, limit, [this] { return attempted_; });
}

FleetView FleetFileStore::view(std::span<const FleetMember> members, Nanoseconds now) const {
  if (const std::lock_guard lock(mutex_); !attempted_) return unknown_fleet_view(members.size(), now);
  FleetView view = file_.view(members, now);
  view.current = !problem_.alert();
  return view;
}

}  // namespace holdfast
