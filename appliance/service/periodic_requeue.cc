#include "appliance/service/periodic_requeue.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "appliance/service/open_spool.h"
#include "forwarder/delivery/state/requeue_share.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kRequeuesPerStep = 8;  // each takes several syncs, and maintenance waits meanwhile
constexpr std::size_t kMostRequeueFileBytes = std::size_t{64} << 10;
// Saves are frequent in a young run, so that a device which soon loses its power still reaches the next round.
constexpr Nanoseconds kFirstRequeueSave = std::chrono::seconds(5), kLongestRequeueSavePause = std::chrono::minutes(30);

}  // namespace

PeriodicRequeue::PeriodicRequeue(const Config& config, const Custody& custody, Log& log, Nanoseconds now)
    : config_(config), custody_(custody), log_(log), began_(now), stepped_at_(now), saved_at_(now) {
  if (config.requeue_every == Nanoseconds(0) || !custody.state_files) return;
  const auto bytes = read_file(*custody.state_files, kRequeueFile, kMostRequeueFileBytes);
  const Json saved = bytes ? parse_json(as_text(*bytes)).value_or(Json()) : Json();
  const auto at_most = [](const Json& number, std::int64_t most) {
    return static_cast<std::int64_t>(std::min(number.count(), static_cast<std::uint64_t>(most)));
  };
  waited_ = saved_wait_ = Nanoseconds(at_most(saved["waited_ns"], config.requeue_every.count()));
  for (const auto& [name, paid] : saved["uplinks"].fields()) {
    Uplink* uplink = custody.uplinks->find(name);
    const auto share = uplink == nullptr ? std::nullopt : uplink->retry_share();
    if (!share || json_text(paid["period"]) != std::to_string(share->period)) continue;
    paid_[name] = {share->period, at_most(paid["bytes"], share->bytes)};
    uplink->note_waste(0, paid_[name].bytes);
  }
}

Result<Nanoseconds> PeriodicRequeue::step(Nanoseconds now, Nanoseconds longest_pause, const UplinkOf& uplink_of) {
  if (config_.requeue_every == Nanoseconds(0)) return longest_pause;
  const Nanoseconds elapsed = now - std::exchange(stepped_at_, now);
  if (round_.end == 0) {
    // An empty quarantine causes no writes.
    const auto first = custody_.spool->list_quarantine(0, 1);
    if (!first) return first.error();
    waited_ = first->empty() ? Nanoseconds(0) : std::min(waited_ + elapsed, config_.requeue_every);
    if (waited_ == config_.requeue_every) round_.end = custody_.spool->next_sequence();
  }
  const bool moves = round_.end != 0 && !custody_.spool->pressure().paused();
  if (moves) HOLDFAST_TRY(continue_round(uplink_of));
  const Nanoseconds save_pause = std::clamp((saved_at_ - began_) / 2, kFirstRequeueSave, kLongestRequeueSavePause);
  if (has_unsaved_payment_ || now - saved_at_ >= save_pause) HOLDFAST_TRY(save());
  if (round_.end != 0) return moves ? Nanoseconds(0) : longest_pause;
  return std::min(longest_pause, config_.requeue_every - waited_);
}

// Oldest first. A record that is rejected again has a new sequence, so all get their turns on a budget.
Result<void> PeriodicRequeue::continue_round(const UplinkOf& uplink_of) {
  const auto next = custody_.spool->list_quarantine(round_.after, kRequeuesPerStep);
  if (!next) return next.error();
  if (next->empty() || next->front().sequence >= round_.end) {
    if (round_.requeued > 0)
      log_.info("quarantined records requeued", {{"records", round_.requeued}, {"over_budget", round_.over_budget}});
    round_ = {};
    waited_ = Nanoseconds(0);
    return {};
  }
  RecordFilter filter;
  filter.everything = filter.only_retriable = true;
  filter.after = std::exchange(round_.after, std::min(next->back().sequence, round_.end - 1));
  filter.through = round_.after;
  std::vector<std::string> uplinks(config_.targets.size());
  for (std::size_t place = 0; place < uplinks.size(); ++place) uplinks[place] = uplink_of(place);
  const auto admit = [&](const QuarantinedRecord& record, std::span<const TargetNumber> targets) {
    // Only an operator removes a record whose rejecting target has left the route.
    return !targets.empty() && pay(record.size, targets, uplinks);
  };
  const auto done = requeue_records(premises_of(config_, custody_), filter, {}, admit);
  if (!done) return done.error();
  round_.requeued += done->changed;
  return {};
}

// While a target has no uplink, any of them may come to carry the record, so each pays.
bool PeriodicRequeue::pay(std::uint64_t bytes, std::span<const TargetNumber> targets,
                          std::span<const std::string> current_uplinks) {
  std::map<std::string, RetryCharge> costs;
  for (std::size_t place = 0; place < config_.targets.size(); ++place) {
    const TargetConfig& target = config_.targets[place];
    if (std::ranges::count(targets, custody_.targets[place]) == 0) continue;
    for (const std::string& name : target.uplinks) {
      const auto share = custody_.uplinks->find(name)->retry_share();
      if (!share || (!current_uplinks[place].empty() && current_uplinks[place] != name)) continue;
      RetryCharge& cost = costs[name];
      cost.period = share->period;
      cost.bytes += requeue_cost(custody_.uplinks->link_of(target.name)->estimate(bytes, 1),
                                 !round_.connected.contains(custody_.targets[place]));
      if (fits_requeue_share(cost.bytes, paid_[name], *share)) continue;
      ++round_.over_budget;
      return false;
    }
  }
  for (const auto& [name, cost] : costs) {
    custody_.uplinks->find(name)->note_waste(0, cost.bytes);
    paid_[name] = {cost.period, paid_in_period(paid_[name], {.period = cost.period}) + cost.bytes};
    has_unsaved_payment_ = true;
  }
  round_.connected.insert(targets.begin(), targets.end());
  return true;
}

Result<void> PeriodicRequeue::save() {
  if (!custody_.state_files || (!has_unsaved_payment_ && waited_ == saved_wait_)) return {};
  has_unsaved_payment_ = false;
  saved_wait_ = waited_;
  saved_at_ = stepped_at_;
  Json uplinks{Json::Fields()};
  for (const auto& [name, paid] : paid_)
    uplinks.set(name, Json::Fields{{"period", paid.period}, {"bytes", paid.bytes}});
  const std::string text = json_text(Json::Fields{{"waited_ns", std::int64_t{waited_.count()}}, {"uplinks", uplinks}});
  const Result<void> written =
      replace_file(*custody_.state_files, kRequeueFile, as_bytes(text), FileSync::content_and_name);
  return !written && is_failed_sync(written.error()) ? written : Result<void>();
}

}  // namespace holdfast
