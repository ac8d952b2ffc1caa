// A source that `holdfast sync` runs by itself. It is created and destroyed on a thread of its own, because either can
// hang, and it begins a catch-up at once. Threads: one owner.
#pragma once

#include <future>
#include <memory>
#include <mutex>
#include <optional>

#include "appliance/service/source_starter.h"

namespace holdfast {

class LocalSource {
 public:
  // Both references outlive it.
  LocalSource(const SourceStarter& starter, const SourceConfig& config, const EndOfLife& end);

  // Stops the source once it has caught up. The answer is `done` only when it can commit nothing more.
  CatchUp catch_up();
  // Nothing until the source has started. After its end, its last state.
  std::optional<SourceView> view();

  // Commits and acknowledges what it has pulled, then disconnects.
  void stop();
  // Waits for a few seconds after stop(). If it returns false, this object must not be destroyed.
  bool await_end() { return worker_.ended_by(deadline_); }

 private:
  void run(std::unique_ptr<SourceLoop> loop);
  void request_stop();

  const SourceStarter& starter_;
  std::mutex mutex_;  // guards the next three members
  SourceLoop* loop_ = nullptr;
  std::optional<SourceView> last_view_;
  bool loop_ended_ = false;
  std::optional<CatchUp> done_;
  bool stop_requested_ = false;
  std::promise<void> stop_;
  std::future<void> stopped_ = stop_.get_future();
  Nanoseconds deadline_{0};
  Worker worker_;
};

}  // namespace holdfast
