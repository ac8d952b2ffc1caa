#include "appliance/cli/sync/local_delivery.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr Nanoseconds kLocalTick = std::chrono::seconds(1);
// From the beginning of a stop. A service that waits for the spool allows 30 s.
constexpr Nanoseconds kInterruptAfter = std::chrono::seconds(3);
constexpr Nanoseconds kDeliveriesEndWithin = std::chrono::seconds(9);
constexpr Nanoseconds kUpkeepEndsWithin = std::chrono::seconds(15);
constexpr Nanoseconds kFlushTime = std::chrono::seconds(1);  // the rest stays in the journal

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
  if (!limits.empty()) options.limits = &limits;
  for (const TargetConfig& target : config.targets) {
    if (!only_target.empty() && target.name != only_target) options.paused.insert(target.name);
  }
  return options;
}

}  // namespace

LocalDelivery::LocalDelivery(const Config& config, const std::string& config_file, Custody custody,
                             const std::string& only_target, std::size_t max_records)
    : config_(config),
      custody_(std::move(custody)),
      balance_(config.takes_custody ? std::make_unique<LocalBalance>(config, config_file, *custody_.spool) : nullptr),
      log_(LogLevel::warning, config.appliance.log_format),
      drop_log_(config_, custody_, log_),
      limits_(record_limits(config_, custody_, max_records)),
      deliveries_(config_, custody_, local_options(config, only_target, source_starter_, limits_),
                  [this](const Error& error) { fail(error); }),
      upkeep_("upkeep", [this] { return maintain(); }) {}

std::optional<Nanoseconds> LocalDelivery::maintain() {
  auto rest = custody_.spool->maintain();
  if (rest) rest = requeue_.step(Progress::now(), *rest, std::bind_front(&Deliveries::uplink_of, &deliveries_));
  drop_log_.tick(Progress::now());
  if (custody_.rejections) custody_.rejections->maintain(Progress::now());
  if (rest) return std::min(*rest, kLocalTick);
  if (rest.error().kind != ErrorKind::io) return kLocalTick;
  fail(rest.error());
  return std::nullopt;
}

void LocalDelivery::fail(const Error& error) {
  const std::lock_guard lock(mutex_);
  if (health_) health_ = error;
}

Result<Json> LocalDelivery::ask(const std::string& command, const Json& arguments) {
  if (const std::lock_guard lock(mutex_); !health_) return health_.error();
  const auto status = [this] {
    ApplianceStatus view = idle_status(config_, custody_);
    for (auto& [index, source] : sources_) {
      if (auto started = source.view()) view.sources.push_back(std::move(*started));
    }
    for (const auto& target : deliveries_.targets()) view.targets.push_back(target->view());
    update_silences(custody_, view);
    return view;
  };
  const auto order = [this](const std::string& name, TargetOrder what) -> Result<void> {
    for (const auto& target : deliveries_.targets()) {
      if (target->name() == name) target->order(what);
    }
    return {};
  };
  Premises premises{*custody_.spool, custody_.router, config_.sources, status, order};
  premises.losses = custody_.losses.get();
  premises.reports = custody_.reports.get();
  premises.rejections = custody_.rejections.get();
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
  self->drop_log_.flush();
  HOLDFAST_TRY(self->requeue_.save());
  if (self->custody_.rejections) self->custody_.rejections->close();
  Result<Json> last = self->ask("backlog", Json());
  if (self->custody_.silences) self->custody_.silences->save();
  if (self->balance_) {
    self->balance_->publish();
    self->balance_->close();
  }
  Spool& spool = *self->custody_.spool;
  const Result<void> closed = spool.close(system_clock().monotonic() + kFlushTime);
  if (ended) {
    spool.on_due({});
    delivery.reset(self);
  }
  if (!closed) return Error{ErrorKind::io, "cannot close the spool: " + closed.error().text};
  return last;
}

}  // namespace holdfast
