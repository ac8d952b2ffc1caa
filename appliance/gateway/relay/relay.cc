#include "appliance/gateway/relay/relay.h"

#include <pthread.h>

#include <algorithm>
#include <future>
#include <iterator>
#include <numeric>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/relay/relay_job.h"
#include "appliance/gateway/relay/relay_target.h"
#include "appliance/service/screen/query_screen.h"
#include "forwarder/clients/pieces/piece_filter.h"
#include "forwarder/uplink/target_link.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kRetiredEndWait = std::chrono::seconds(2);  // after its interruption

// A target that is silent only about some records has this long to respond to a new one.
constexpr Nanoseconds kSilentTargetsChance = std::chrono::seconds(1);
constexpr Nanoseconds kEarlyAnswerInterval = std::chrono::milliseconds(200);

// One target's records of a bundle.
struct TargetItems {
  std::vector<RelayWork::Item> urgent, ordinary;
  std::vector<RelayWork::Item> unsent;  // already queued, or they would take memory that other targets' records need
};

SharedRecords::Targets memories_of(const std::vector<std::shared_ptr<RelayTarget>>& targets) {
  SharedRecords::Targets memories;
  memories.reserve(targets.size());
  for (const auto& target : targets) memories.push_back(target->memory());
  return memories;
}

// The failure of a target that only some routes use holds only their lanes.
Outcome limited_to_routes(Outcome outcome, const RelayTarget& target) {
  if (!target.serves_some_routes()) return at_hub_target(std::move(outcome), target.name());
  outcome.kind = OutcomeKind::hold_lane;
  return at_hub_target(std::move(outcome), target.name(), FailureScope::hub_target);
}

std::vector<std::size_t> first_indexes(std::size_t count) {
  std::vector<std::size_t> indexes(count);
  std::iota(indexes.begin(), indexes.end(), std::size_t{0});
  return indexes;
}

// Takes the optional targets' items. Returns `done`, extended to count what they miss.
Relay::Done offer_to_optional(std::span<const std::shared_ptr<RelayTarget>> targets, std::span<TargetItems> items,
                              const std::shared_ptr<const AuthenticBundle>& bundle, Relay::Done done) {
  std::shared_ptr<PendingMisses> misses;
  for (std::size_t number = 0; number < targets.size(); ++number) {
    if (targets[number]->is_required() || items[number].ordinary.empty()) continue;
    if (!misses) misses = std::make_shared<PendingMisses>();
    targets[number]->offer({bundle, nullptr, std::exchange(items[number].ordinary, {}), false, number, misses});
  }
  if (!misses) return done;
  return [misses, answer = std::move(done)](std::vector<Outcome> outcomes) {
    misses->conclude(outcomes);
    answer(std::move(outcomes));
  };
}

}  // namespace

void OpenJobs::add(const AuthenticBundle& bundle, const std::shared_ptr<RelayJob>& job) {
  const auto [first, last] = std::ranges::minmax_element(bundle.content.records, {}, &DueRecord::sequence);
  const std::lock_guard lock(mutex_);
  entries_.emplace(bundle.channel.device(), Entry{job, first->sequence, last->sequence});
  if (entries_.size() < sweep_at_) return;
  std::erase_if(entries_, [](const auto& entry) { return entry.second.job.expired(); });
  sweep_at_ = 2 * entries_.size() + kSpareEntries;
}

void OpenJobs::prepare_for(const AuthenticBundle& bundle) {
  std::vector<std::weak_ptr<RelayJob>> overlapping;
  {
    const std::lock_guard lock(mutex_);
    for (auto [next, end] = entries_.equal_range(bundle.channel.device()); next != end; ++next) {
      const Entry& entry = next->second;
      const auto is_in_range = [&](const DueRecord& one) {
        return one.sequence >= entry.first && one.sequence <= entry.last;
      };
      if (!entry.job.expired() && std::ranges::any_of(bundle.content.records, is_in_range))
        overlapping.push_back(entry.job);
    }
  }
  for (const auto& weak : overlapping) {
    if (const std::shared_ptr<RelayJob> job = weak.lock()) job->expect_repeat();
  }
}

EarlyAnswers::EarlyAnswers() : thread_([this](const std::stop_token& stop) { run(stop); }) {
  (void)::pthread_setname_np(thread_.native_handle(), "early answers");
}

void EarlyAnswers::watch(const std::shared_ptr<RelayJob>& job, bool may_be_repeated) {
  const std::lock_guard lock(mutex_);
  added_.push_back({job, Progress::now() + kSilentTargetsChance, may_be_repeated});
  if (added_.size() == 1) changed_.notify_one();
}

void EarlyAnswers::run(const std::stop_token& stop) {
  std::vector<Watched> watched;
  while (!stop.stop_requested()) {
    {
      std::unique_lock lock(mutex_);
      if (watched.empty()) changed_.wait(lock, stop, [this] { return !added_.empty(); });
      changed_.wait_for(lock, stop, kEarlyAnswerInterval, [] { return false; });
      watched.insert(watched.end(), added_.begin(), added_.end());
      added_.clear();
    }
    const Nanoseconds now = Progress::now();
    for (Watched& one : watched) {
      if (now < one.from || !std::exchange(one.may_be_repeated, false)) continue;
      if (const std::shared_ptr<RelayJob> job = one.job.lock()) job->expect_repeat();
    }
    std::erase_if(watched, [now](const Watched& one) {
      const std::shared_ptr<RelayJob> job = one.job.lock();
      return job == nullptr || (now >= one.from && job->answer_if_only_silent_remain(now));
    });
  }
}

Relay::Relay(const Config& config, RelayMode mode, MakeTarget make, PrepareThread prepare)
    : mode_(mode), make_(std::move(make)), prepare_(std::move(prepare)) {
  reconfigure(config, {}, Nanoseconds(0));
}

Relay::~Relay() {
  stop();
}

std::shared_ptr<const Relay::Setup> Relay::setup() const {
  const std::lock_guard lock(mutex_);
  return setup_;
}

void Relay::use(Setup setup) {
  auto other = std::make_shared<const Setup>(std::move(setup));  // the previous one is freed without the lock
  const std::lock_guard lock(mutex_);
  setup_.swap(other);
}

void Relay::reconfigure(const Config& config, const std::set<std::string>& unchanged, Nanoseconds grace) {
  const auto before = setup();
  Setup next{{}, {}, before->retired, before->generation + 1};
  next.queries = std::make_shared<const QueryScreen>(config);
  for (const auto& target : before->targets) {
    if (!unchanged.contains(target->name())) next.retired.push_back(target);
  }
  for (const RouteConfig& route : config.routes) {
    Route& added = next.routes.emplace_back(Route{route.subjects, {}});
    for (std::size_t index = 0; index < config.targets.size(); ++index) {
      if (std::ranges::count(route.targets, config.targets[index].name) > 0) added.targets.push_back(index);
    }
  }
  if (next.routes.empty()) next.routes.push_back({{">"}, first_indexes(config.targets.size())});
  for (std::size_t index = 0; index < config.targets.size(); ++index) {
    const TargetConfig& target = config.targets[index];
    const auto uses_it = [index](const Route& route) { return std::ranges::count(route.targets, index) > 0; };
    const bool on_every_route = std::ranges::all_of(next.routes, uses_it);
    const auto has_its_name = [&](const auto& other) { return other->name() == target.name; };
    const auto running = std::ranges::find_if(before->targets, has_its_name);
    if (running != before->targets.end() && unchanged.contains(target.name)) {
      next.targets.emplace_back(*running)->set_on_every_route(on_every_route);
      continue;
    }
    Targets predecessors;
    std::ranges::copy_if(next.retired, std::back_inserter(predecessors), has_its_name);
    auto made = hold_pieces_unless_taken(make_(target), *target.factory);
    next.targets.push_back(std::make_shared<RelayTarget>(target, std::move(made), mode_, on_every_route, prepare_,
                                                         std::move(predecessors), missed_));
  }
  use(next);

  const Nanoseconds deadline = Progress::now() + grace;
  for (const auto& target : next.retired) {
    if (target->idle_by(Nanoseconds(0))) target->stop();  // so that a busy one does not delay its successor
  }
  for (const auto& target : next.retired) {
    (void)target->idle_by(deadline);
    target->stop();
  }
  const Nanoseconds end = Progress::now() + kRetiredEndWait;
  std::erase_if(next.retired, [end](const auto& target) { return target->ended_by(end); });
  use(std::move(next));
}

const Relay::Route* Relay::Setup::route_of(std::string_view subject) const {
  const auto found =
      std::ranges::find_if(routes, [&](const Route& route) { return any_pattern_matches(route.subjects, subject); });
  return found == routes.end() ? nullptr : &*found;
}

std::size_t Relay::Setup::required_of(const Route* route) const {
  const auto is_required = [this](std::size_t target) { return targets[target]->is_required(); };
  return route == nullptr ? 0 : static_cast<std::size_t>(std::ranges::count_if(route->targets, is_required));
}

// Whether one required target may have to go on without another, or did so before a reconfiguration.
bool Relay::Setup::tracks_records() const {
  const auto is_tracked = [](const auto& one) { return one->serves_some_routes() || !one->memory()->is_empty(); };
  return std::ranges::any_of(routes, [this](const Route& route) { return required_of(&route) > 1; }) ||
         std::ranges::any_of(targets, is_tracked);
}

Relay::Targets Relay::Setup::all() const {
  Targets both = targets;
  both.insert(both.end(), retired.begin(), retired.end());
  return both;
}

Relay::Interim Relay::submit(const std::shared_ptr<const AuthenticBundle>& bundle, std::span<const std::size_t> places,
                             Done done) {
  const auto current = setup();
  const Targets& targets = current->targets;
  // The parts' cache keeps the outcome of a joined record.
  const bool may_be_repeated = mode_ == RelayMode::live && !bundle->is_joined;
  if (may_be_repeated) open_jobs_.prepare_for(*bundle);
  std::unique_ptr<SharedRecords> shared;
  if (mode_ == RelayMode::live && current->tracks_records())
    shared = std::make_unique<SharedRecords>(bundle, places, memories_of(targets));
  std::vector<Outcome> outcomes(places.size(), harmless_duplicate());
  std::vector<TargetItems> items(targets.size());
  std::vector<std::size_t> reports(places.size());
  std::vector<std::pair<std::size_t, std::shared_ptr<LateOutcome>>> repeated;  // by index
  for (std::size_t index = 0; index < places.size(); ++index) {
    const DueRecord& record = bundle->content.records.at(places[index]);
    if (!bundle->wants(places[index])) continue;
    if (!bundle->device.may_send(record.envelope.subject)) {
      outcomes[index] = bundle->device.forbidden_subject();
      continue;
    }
    const Route* route = current->route_of(record.envelope.subject);
    const std::size_t required = current->required_of(route);
    if (required == 0) {
      outcomes[index] = hold_lane(kGatewayNoRoute);
      continue;
    }
    if (auto hold = current->queries->hold(record.envelope)) {
      outcomes[index] = *std::move(hold);
      continue;
    }
    if (auto late = current->late->find(*bundle, record)) {
      reports[index] = 1;
      repeated.emplace_back(index, std::move(late));
      continue;
    }
    for (const std::size_t target : route->targets) {
      const bool is_required = targets[target]->is_required();
      const bool is_unfinished = is_required && shared && shared->is_unfinished(index, target);
      if (is_required && shared && !shared->await(index, target, targets[target]->serves_some_routes())) continue;
      if (is_required) ++reports[index];
      TargetItems& own = items[target];
      const bool may_give_way = shared && (required > 1 || targets[target]->holds_its_routes(bundle->is_joined));
      const bool gives_way = is_required && may_give_way && targets[target]->is_clogged();
      const bool urgent = is_required && is_urgent(record);
      auto& list = is_unfinished || (gives_way && !urgent) ? own.unsent : urgent ? own.urgent : own.ordinary;
      list.push_back({places[index], index});
    }
  }
  // Even if every required target has the records already: this may be the optional ones' last attempt.
  done = offer_to_optional(targets, items, bundle, std::move(done));
  if (std::ranges::count(reports, 0) == std::ssize(reports)) {
    if (shared) shared->conclude(outcomes);
    done(std::move(outcomes));
    return [] { return std::nullopt; };
  }
  const bool may_answer_early = shared != nullptr;
  const auto job =
      std::make_shared<RelayJob>(std::move(outcomes), std::move(reports), std::move(done), std::move(shared));
  job->keep_outcomes_with(
      [bundle, places = std::vector(places.begin(), places.end()), late = current->late](std::size_t index) {
        return late->add(*bundle, bundle->content.records[places[index]]);
      });
  if (repeated.size() < places.size()) current->late->note_delivery(bundle->channel.device());
  for (const auto& [index, late] : repeated) job->follow(index, *late);
  if (may_be_repeated) open_jobs_.add(*bundle, job);
  if (may_answer_early || may_be_repeated) early_answers_.watch(job, may_be_repeated);
  for (std::size_t number = 0; number < targets.size(); ++number) {
    RelayTarget& target = *targets[number];
    TargetItems& own = items[number];
    if (!own.urgent.empty()) target.offer({bundle, job, std::move(own.urgent), true, number});
    if (!own.ordinary.empty()) target.offer({bundle, job, std::move(own.ordinary), false, number});
    for (const RelayWork::Item& item : own.unsent)
      job->report(item.index, limited_to_routes(retry("no_answer"), target), number);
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

std::optional<Outcome> Relay::hold_for(const EnrolledDevice& device, std::string_view subject) const {
  if (!device.may_send(subject)) return device.forbidden_subject();
  const auto current = setup();
  const Route* route = current->route_of(subject);
  if (route == nullptr || current->required_of(route) == 0) return hold_lane(kGatewayNoRoute);
  Outcome worst;
  for (const std::size_t index : route->targets) {
    const RelayTarget& target = *current->targets[index];
    if (!target.is_required()) continue;
    std::optional<Outcome> hold = target.expected_hold();
    if (!hold) return std::nullopt;
    combine_outcomes(worst, limited_to_routes(std::move(*hold), target));
  }
  return worst;
}

std::optional<Outcome> Relay::outage() const {
  const auto current = setup();
  std::optional<Outcome> hold;
  for (const auto& target : current->targets) {
    if (!target->is_required()) continue;
    hold = target->expected_hold();
    if (!hold) break;
  }
  return hold;
}

bool Relay::has_failing_target() const {
  const auto current = setup();
  return std::ranges::any_of(current->targets,
                             [](const auto& target) { return target->is_required() && target->expected_hold(); });
}

bool Relay::drain(Nanoseconds limit) {
  const Nanoseconds deadline = Progress::now() + limit;
  return std::ranges::all_of(setup()->all(), [&](const auto& target) { return target->idle_by(deadline); });
}

void Relay::stop() {
  for (const auto& target : setup()->all()) target->stop();
}

bool Relay::stopped_within(Nanoseconds limit) {
  const Nanoseconds deadline = Progress::now() + limit;
  return std::ranges::all_of(setup()->all(), [&](const auto& target) { return target->ended_by(deadline); });
}

std::vector<RelayTargetStatus> Relay::status() const {
  std::vector<RelayTargetStatus> all;
  const auto current = setup();
  all.reserve(current->targets.size());
  for (const auto& target : current->targets) all.push_back(target->status());
  return all;
}

Nanoseconds Relay::longest_silence() const {
  Nanoseconds longest{0};
  for (const auto& target : setup()->all()) longest = std::max(longest, target->silence());
  return longest;
}

}  // namespace holdfast
