#include "appliance/cli/sync/local_delivery.h"

#include <algorithm>
#include <utility>

#include "appliance/cli/client/gateway_hooks.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLocalTick = std::chrono::seconds(1);
// From the beginning of a stop. A service that waits for the spool allows 30 s.
constexpr Nanoseconds kInterruptAfter = std::chrono::seconds(3);
constexpr Nanoseconds kDeliveriesEndWithin = std::chrono::seconds(9);
constexpr Nanoseconds kUpkeepEndsWithin = std::chrono::seconds(15);
constexpr Nanoseconds kFlushTime = std::chrono::seconds(1);  // the rest stays in the journal

// A broker gets 5 s to read the last acknowledgements. A source that was not reached has none to send.
constexpr Nanoseconds kSourceEndsWithin = std::chrono::seconds(9), kUnreachedEndsWithin = std::chrono::seconds(1);

std::map<std::string, RecordLimit> record_limits(const Config& config, const Custody& custody, std::size_t most) {
  std::map<std::string, RecordLimit> limits;
  for (std::size_t place = 0; most > 0 && place < config.targets.size(); ++place) {
    const TargetConfig& target = config.targets[place];
    limits.try_emplace(target.name, *custody.spool, custody.targets[place], target.order, most);
  }
  return limits;
}

DeliveriesOptions local_options(const Config& config, const std::string& only_target, const SourceStarter& starter,
                                std::map<std::string, RecordLimit>& limits) {
  DeliveriesOptions options;
  options.on_read_for_loop = [&starter](const DueRecord& record) { starter.note_output(record); };
  options.contact_at_start = false;
  options.unread.may_exist = std::ranges::any_of(config.sources, has_input_to_read);
  if (!limits.empty()) options.limits = &limits;
  for (const TargetConfig& target : config.targets) {
    if (!only_target.empty() && target.name != only_target) options.paused.insert(target.name);
  }
  return options;
}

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

LocalDelivery::LocalDelivery(const Config& config, const std::string& config_file, Custody custody,
                             const std::string& only_target, std::size_t max_records)
    : config_(config),
      log_(LogLevel::warning, config.appliance.log_format),
      spool_(config, std::move(custody), log_, [this](std::size_t target) { return deliveries_.uplink_of(target); }),
      close_balance_(config.takes_custody ? keep_local_balance(config, config_file, spool_.spool()) : nullptr),
      limits_(record_limits(config_, spool_.custody(), max_records)),
      deliveries_(config_, spool_.custody(), local_options(config, only_target, source_starter_, limits_),
                  [this](const Error& error) { fail(error); }),
      upkeep_("upkeep", [this] { return maintain(); }) {}

std::optional<Nanoseconds> LocalDelivery::maintain() {
  const auto rest = spool_.maintain();
  spool_.tick(Progress::now());
  if (rest) return std::min(*rest, kLocalTick);
  if (rest.error().kind != ErrorKind::io) return kLocalTick;
  fail(rest.error());
  return std::nullopt;
}

std::vector<SourceView> LocalDelivery::source_views() {
  std::vector<SourceView> views;
  for (auto& [index, source] : sources_) {
    if (auto started = source.view()) views.push_back(std::move(*started));
  }
  return views;
}

UnreadInput LocalDelivery::unread_input() {
  UnreadInput unread;
  for (std::size_t index = 0; index < config_.sources.size(); ++index) {
    if (!has_input_to_read(config_.sources[index])) continue;
    const auto source = sources_.find(index);
    const CatchUp read = source == sources_.end() ? CatchUp{CatchUp::State::unreachable} : source->second.catch_up();
    if (read.state != CatchUp::State::done && !read.is_dated) unread.may_exist = true;
    if (read.state != CatchUp::State::blocked) continue;
    if (auto view = source->second.view()) unread.blocked_sources.push_back(*std::move(view));
  }
  return unread;
}

void LocalDelivery::fail(const Error& error) {
  const std::lock_guard lock(mutex_);
  if (health_) health_ = error;
}

Result<Json> LocalDelivery::ask(const std::string& command, const Json& arguments) {
  if (const std::lock_guard lock(mutex_); !health_) return health_.error();
  const auto status = [this] { return spool_.status(source_views(), deliveries_.views()); };
  const auto order = [this](const std::string& name, TargetOrder what) -> Result<void> {
    for (const auto& target : deliveries_.targets()) {
      if (target->name() == name) target->order(what);
    }
    return {};
  };
  Premises premises = spool_.premises(status, order);
  premises.finish_within = std::bind_front(&Deliveries::finish_within, &deliveries_);
  premises.begin_catch_up = [this](std::size_t source) {
    sources_.try_emplace(source, source_starter_, config_.sources[source], [this](const Error& error) { fail(error); });
  };
  premises.catch_up = [this](std::size_t source) {
    const auto found = sources_.find(source);
    return found == sources_.end() || finishing_ ? std::nullopt : std::optional(found->second.catch_up());
  };
  // First, so that the response counts every record of a limit that is reached.
  Json reached{Json::Fields()};
  for (auto& [target, limit] : limits_) {
    const Result<bool> is_reached = limit.is_reached();
    if (!is_reached) return is_reached.error();
    reached.set(target, *is_reached);
  }
  Result<Json> answer = run_command(premises, command, arguments);
  if (!finishing_) deliveries_.note_unread(unread_input());
  if (answer) answer->set("is_local", true);
  if (answer) answer->set("limits_reached", std::move(reached));
  return answer;
}

Result<Json> LocalDelivery::finish(std::unique_ptr<LocalDelivery> delivery) {
  LocalDelivery* const self = delivery.release();  // destroyed only if every thread ends
  const Nanoseconds began = Progress::now();
  self->finishing_ = true;
  for (auto& [index, source] : self->sources_) source.stop();
  self->deliveries_.stop();
  bool ended = self->deliveries_.ended_by(began + kInterruptAfter, began + kDeliveriesEndWithin);
  for (auto& [index, source] : self->sources_) ended = source.await_end() && ended;
  self->upkeep_.stop();
  if (!self->upkeep_.ended_by(began + kUpkeepEndsWithin))
    return Error{ErrorKind::io, "spool maintenance is hung; check the disk"};
  ended = self->spool_.stop_features(began + kUpkeepEndsWithin) && ended;
  Result<Json> last = Json();
  const auto report = [&] {
    last = self->ask("backlog", Json());
    if (self->close_balance_) self->close_balance_();
  };
  const Result<void> closed = self->spool_.close({kFlushTime, self->source_views(), true, report});
  if (ended) {
    self->spool_.spool().on_due({});
    delivery.reset(self);
  }
  if (!closed) return Error{ErrorKind::io, "cannot close the spool: " + closed.error().text};
  return last;
}

}  // namespace holdfast
