#include "appliance/gateway/relay.h"

#include <algorithm>
#include <future>
#include <numeric>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/relay_target.h"
#include "forwarder/uplink/target_link.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

std::vector<std::size_t> first_indexes(std::size_t count) {
  std::vector<std::size_t> indexes(count);
  std::iota(indexes.begin(), indexes.end(), std::size_t{0});
  return indexes;
}

}  // namespace

Relay::Relay(const Config& config, RelayMode mode, const MakeTarget& make, const PrepareThread& prepare) {
  for (const RouteConfig& route : config.routes) {
    Route& added = routes_.emplace_back(Route{route.subjects, {}});
    for (std::size_t index = 0; index < config.targets.size(); ++index) {
      if (std::ranges::count(route.targets, config.targets[index].name) > 0) added.targets.push_back(index);
    }
  }
  if (routes_.empty()) routes_.push_back({{">"}, first_indexes(config.targets.size())});
  for (std::size_t index = 0; index < config.targets.size(); ++index) {
    const auto uses_it = [index](const Route& route) { return std::ranges::count(route.targets, index) > 0; };
    const TargetConfig& target = config.targets[index];
    targets_.push_back(
        std::make_unique<RelayTarget>(target, make(target), mode, std::ranges::all_of(routes_, uses_it), prepare));
  }
}

Relay::~Relay() {
  stop();
}

const Relay::Route* Relay::route_of(std::string_view subject) const {
  const auto matches = [subject](const std::string& pattern) { return subject_matches(pattern, subject); };
  const auto found =
      std::ranges::find_if(routes_, [&](const Route& route) { return std::ranges::any_of(route.subjects, matches); });
  return found == routes_.end() ? nullptr : &*found;
}

Relay::Interim Relay::submit(const std::shared_ptr<const AuthenticBundle>& bundle, std::span<const std::size_t> places,
                             Done done) {
  std::vector<Outcome> outcomes(places.size(), harmless_duplicate());
  std::vector<std::vector<RelayWork::Item>> urgent(targets_.size()), items(targets_.size());
  const auto is_required = [this](std::size_t target) { return targets_[target]->is_required(); };
  std::vector<std::size_t> reports(places.size());
  for (std::size_t index = 0; index < places.size(); ++index) {
    const DueRecord& record = bundle->content.records.at(places[index]);
    const std::string& subject = record.envelope.subject;
    if (!bundle->device.may_send(subject)) {
      outcomes[index] = hold_lane(kSubjectForbidden);
      continue;
    }
    const Route* route = route_of(subject);
    const auto required = route == nullptr ? 0 : std::ranges::count_if(route->targets, is_required);
    if (required == 0) {
      outcomes[index] = hold_lane(kGatewayNoRoute);
      continue;
    }
    reports[index] = static_cast<std::size_t>(required);
    for (const std::size_t target : route->targets)
      (is_urgent(record) && is_required(target) ? urgent : items)[target].push_back({places[index], index});
  }
  if (std::ranges::count(reports, 0) == std::ssize(reports)) {
    done(std::move(outcomes));
    return [] { return std::nullopt; };
  }
  const auto job = std::make_shared<RelayJob>(std::move(outcomes), std::move(reports), std::move(done));
  for (std::size_t target = 0; target < targets_.size(); ++target) {
    if (!urgent[target].empty()) targets_[target]->offer({bundle, job, std::move(urgent[target]), true});
    if (!items[target].empty())
      targets_[target]->offer({bundle, is_required(target) ? job : nullptr, std::move(items[target])});
  }
  return [weak = std::weak_ptr(job)] {
    const auto running = weak.lock();
    return running ? running->interim() : std::nullopt;
  };
}

Relay::Interim Relay::submit(const std::shared_ptr<const AuthenticBundle>& bundle, Done done) {
  const std::vector<std::size_t> places = first_indexes(bundle->content.records.size());
  return submit(bundle, places, std::move(done));
}

std::vector<Outcome> Relay::deliver(const std::shared_ptr<const AuthenticBundle>& bundle,
                                    std::span<const std::size_t> places) {
  const auto promise = std::make_shared<std::promise<std::vector<Outcome>>>();
  auto future = promise->get_future();
  submit(bundle, places, [promise](std::vector<Outcome> outcomes) { promise->set_value(std::move(outcomes)); });
  return future.get();
}

std::vector<Outcome> Relay::deliver(const std::shared_ptr<const AuthenticBundle>& bundle) {
  const std::vector<std::size_t> places = first_indexes(bundle->content.records.size());
  return deliver(bundle, places);
}

std::optional<Outcome> Relay::hold_for(const EnrolledDevice& device, std::string_view subject) const {
  if (!device.may_send(subject)) return hold_lane(kSubjectForbidden);
  const Route* route = route_of(subject);
  std::optional<Outcome> worst = hold_lane(kGatewayNoRoute);
  if (route == nullptr) return worst;
  for (const std::size_t index : route->targets) {
    const RelayTarget& target = *targets_[index];
    if (!target.is_required()) continue;
    std::optional<Outcome> hold = target.expected_hold();
    if (!hold) return std::nullopt;
    if (target.serves_some_routes()) hold->kind = OutcomeKind::hold_lane;
    if (worst->kind != OutcomeKind::hold_target) worst = std::move(hold);
  }
  return worst;
}

std::optional<Outcome> Relay::outage() const {
  std::optional<Outcome> hold;
  for (const auto& target : targets_) {
    if (!target->is_required()) continue;
    hold = target->expected_hold();
    if (!hold) break;
  }
  return hold;
}

bool Relay::drain(Nanoseconds limit) {
  const Nanoseconds deadline = Progress::now() + limit;
  return std::ranges::all_of(targets_, [&](const auto& target) { return target->idle_by(deadline); });
}

void Relay::stop() {
  for (const auto& target : targets_) target->stop();
}

bool Relay::stopped_within(Nanoseconds limit) {
  const Nanoseconds deadline = Progress::now() + limit;
  return std::ranges::all_of(targets_, [&](const auto& target) { return target->ended_by(deadline); });
}

std::vector<RelayTargetStatus> Relay::status() const {
  std::vector<RelayTargetStatus> all;
  all.reserve(targets_.size());
  for (const auto& target : targets_) all.push_back(target->status());
  return all;
}

Nanoseconds Relay::longest_silence() const {
  Nanoseconds longest{0};
  for (const auto& target : targets_) longest = std::max(longest, target->silence());
  return longest;
}

}  // namespace holdfast
