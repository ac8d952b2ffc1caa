#include "appliance/intake/spool_gate.h"

#include <utility>

#include "appliance/base/progress.h"
#include "spool/base/check.h"

namespace holdfast {

void SpoolGate::Release::operator()(const Access* /*access*/) const {
  const std::lock_guard lock(gate->mutex_);
  if (--gate->leases_ == 0 && !gate->is_open_) gate->changed_.notify_all();
}

SpoolGate::Lease SpoolGate::lease_if(bool granted) {
  if (granted) ++leases_;
  return {granted ? &access_ : nullptr, Release{this}};
}

SpoolGate::Lease SpoolGate::enter() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return is_open_ || is_closed_; });
  return lease_if(!is_closed_);
}

SpoolGate::Lease SpoolGate::try_enter() {
  const std::lock_guard lock(mutex_);
  return lease_if(access_.spool != nullptr);
}

void SpoolGate::open(Access access) {
  const std::lock_guard lock(mutex_);
  CHECK(access_.spool == nullptr && !is_closed_);
  access_ = std::move(access);
  is_open_ = true;
  changed_.notify_all();
}

bool SpoolGate::suspend(Nanoseconds deadline) {
  std::unique_lock lock(mutex_);
  is_open_ = false;
  if (!changed_.wait_for(lock, deadline - Progress::now(), [this] { return leases_ == 0; })) return false;
  access_ = {};
  return true;
}

bool SpoolGate::close(Nanoseconds deadline) {
  {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    changed_.notify_all();
  }
  return suspend(deadline);
}

}  // namespace holdfast
