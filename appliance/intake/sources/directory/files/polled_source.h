// What the two directory sources share. The thread that pulls may hang in the directory, so it publishes the status and
// the state of a catch-up, and other threads read only those copies.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "appliance/intake/source.h"
#include "spool/fs/file_system.h"

namespace holdfast {

class PolledSource : public Source {
 public:
  using Open = std::function<Result<std::unique_ptr<FileSystem>>()>;

  void keep_alive() override {}
  // The thread that pulls may hang in the directory. It then never replaces this answer.
  void begin_catch_up() override {
    const std::lock_guard lock(mutex_);
    catch_up_ = {status_.pending > 0 ? CatchUp::State::reading : CatchUp::State::unreachable};
    must_mark_ = true;
    wake_.notify_all();
  }
  CatchUp catch_up() override {
    const std::lock_guard lock(mutex_);
    return catch_up_;
  }
  SourceStatus status() const override {
    const std::lock_guard lock(mutex_);
    return status_;
  }
  void interrupt() override {
    const std::lock_guard lock(mutex_);
    interrupted_ = true;
    wake_.notify_all();
  }

 protected:
  // A catch-up that has begun since `assessed` was made keeps its own answer.
  void publish(SourceStatus status, std::optional<CatchUp> assessed) {
    const std::lock_guard lock(mutex_);
    status_ = std::move(status);
    if (assessed && !must_mark_) catch_up_ = *std::move(assessed);
  }
  // Ends early for a new catch-up. False if the source was interrupted.
  bool rest(Nanoseconds pause) {
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, pause, [this] { return interrupted_ || must_mark_; });
    return !interrupted_;
  }

  mutable std::mutex mutex_;
  // Guarded by mutex_.
  CatchUp catch_up_;
  bool interrupted_ = false, must_mark_ = false;

 private:
  std::condition_variable wake_;
  SourceStatus status_;  // guarded by mutex_
};

}  // namespace holdfast
