#include "appliance/cli/sync/local_source.h"

#include <utility>

namespace holdfast {
namespace {

// A broker gets 5 s to read the last acknowledgements. A source that was not reached has none to send.
constexpr Nanoseconds kSourceEndsWithin = std::chrono::seconds(9), kUnreachedEndsWithin = std::chrono::seconds(1);

}  // namespace

LocalSource::LocalSource(const SourceStarter& starter, const SourceConfig& config, const EndOfLife& end)
    : starter_(starter), worker_("source", [this, &starter, &config, end] {
        run(starter.start(config, nullptr, end));
        return std::nullopt;
      }) {}

void LocalSource::run(std::unique_ptr<SourceLoop> loop) {
  const auto publish = [this, &loop](SourceLoop* running) {
    const std::lock_guard lock(mutex_);
    loop_ = running;
    last_view_ = loop->view();
  };
  loop->begin_catch_up();
  publish(loop.get());
  stopped_.wait();
  publish(nullptr);
  loop->stop();
  for (bool ended = false; !ended;) ended = loop->ended_by(Progress::now() + kSourceEndsWithin);
  starter_.note_losses(*loop);
  const std::lock_guard lock(mutex_);
  last_view_ = loop->view();
  loop_ended_ = true;
}

std::optional<SourceView> LocalSource::view() {
  const std::lock_guard lock(mutex_);
  return loop_ != nullptr ? loop_->view() : last_view_;
}

CatchUp LocalSource::catch_up() {
  const std::lock_guard lock(mutex_);
  if (done_) return loop_ended_ ? *done_ : CatchUp{CatchUp::State::reading};
  CatchUp answer = (loop_ == nullptr ? std::nullopt : loop_->catch_up()).value_or(CatchUp{CatchUp::State::unreachable});
  if (loop_ != nullptr) starter_.note_losses(*loop_);
  if (answer.state != CatchUp::State::done) return answer;
  done_ = std::move(answer);
  request_stop();
  return {CatchUp::State::reading};
}

void LocalSource::request_stop() {
  if (!std::exchange(stop_requested_, true)) stop_.set_value();
}

void LocalSource::stop() {
  const bool is_unreached = catch_up().state == CatchUp::State::unreachable;
  deadline_ = Progress::now() + (is_unreached ? kUnreachedEndsWithin : kSourceEndsWithin);
  request_stop();
}

}  // namespace holdfast
