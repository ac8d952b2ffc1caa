#include "appliance/gateway/refill/site_refill_service.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/refill/request_views.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kRefillLockLimit = std::chrono::milliseconds(200);  // other devices' bundles wait meanwhile
constexpr Nanoseconds kLongestReplyWait = std::chrono::seconds(3);        // below the interval of keep-alives
constexpr Nanoseconds kWaitingReplyPoll = std::chrono::milliseconds(50);
constexpr Nanoseconds kActiveReviewPause = std::chrono::milliseconds(500), kIdleReviewPause = std::chrono::minutes(1);
constexpr int kRefillPauseFactor = 10;  // work on all sites or copies is followed by so many times its duration
constexpr std::size_t kMostCountedBundles = 32;  // of a site; more than a device has in flight
// A count that takes less is not worth a pause.
constexpr Nanoseconds kSlowCopyCount = std::chrono::milliseconds(20);

Nanoseconds refill_wall_time() {
  return system_clock().wall().since_1970;
}

// A device that follows no request, and gets none, needs no field.
std::optional<RefillAnswer> refill_answer_of(const Result<SiteRequests>& site, const DeviceHealth& health) {
  if (!site || !health.refill) return std::nullopt;
  if (const SiteRequest* request = site->current()) return RefillAnswer{request->order()};
  return health.refill->id == 0 ? std::nullopt : std::optional(RefillAnswer());
}

struct SiteInView {
  // Without any row, the view may be unknown.
  SiteInView(const std::multimap<std::string_view, const FleetRow*>& rows, const std::string& site)
      : is_enrolled(rows.empty()) {
    for (auto [entry, end] = rows.equal_range(site); entry != end; ++entry) {
      const FleetRow& row = *entry->second;
      former_spool_until = std::max(former_spool_until, row.balance.former_spool_until);
      is_enrolled = is_enrolled || !row.is_removed;
      if (row.health && row.health->totals) spools.insert(std::uint64_t{row.health->totals->spool} + 1);
    }
  }
  // Until the view has a report of the spool that was asked, it cannot tell whether that has replaced another.
  bool can_judge(const SiteRequest& request) const {
    return !is_enrolled || spools.contains(request.attempt.spool) || former_spool_until > request.order().since ||
           !request.gap.empty();
  }

  bool is_enrolled;
  Nanoseconds former_spool_until{0};
  std::set<std::uint64_t> spools;
};

// Ends the requests that can no longer be carried out.
void end_hopeless_requests(SiteRequests& site, const RefillTargets& targets, bool is_enrolled, Nanoseconds now) {
  for (SiteRequest& request : site.requests) {
    // Until the device is asked, a reload may bring the configuration that the command has read.
    const bool is_asked = request.is_open() && request.attempt.spool != 0;
    if (const auto usable = is_asked ? targets.check(request) : Result<void>(); !usable) {
      site.cancel(request, now);
      request.give_up("the running gateway cannot deliver it: " + usable.error().text, now);
    } else if (request.is_open() && !is_enrolled && !has_ended(request.attempt.state)) {
      request.give_up("the site was renamed or removed", now);
    }
  }
}

void add_duplicates(SiteRequests& site, const HubDuplicates& duplicates) {
  for (SiteRequest& request : site.requests) {
    const auto found = duplicates.find(request.attempt.id);
    if (found == duplicates.end() || request.targets.size() != 1) continue;
    CopyCount& copies = request.attempt.copies;
    copies.already_there = std::max(copies.already_there, found->second.count);
    copies.is_unchecked = copies.is_unchecked || found->second.is_unchecked;
  }
}

}  // namespace

void discard_abandoned_copies(const std::string& state_dir, HubCopies& copies) {
  RequestsBySite all;
  (void)RequestStore(state_dir).refresh(all);  // the service tries again
  for (const auto& entry : all) {
    for (const RefillId attempt : entry.second.site.abandoned) (void)copies.discard(attempt);
  }
}

SiteRefillService::SiteRefillService(const GatewayConfig& config, FleetService& fleet, std::function<FleetView()> view,
                                     RefillCustody custody)
    : store_(config.state_dir, kRefillLockLimit),
      fleet_(fleet),
      view_(std::move(view)),
      custody_(std::move(custody)),
      targets_(std::make_shared<const RefillTargets>(config)) {
  restart_after_restore();
  worker_ = std::make_unique<Worker>("site refills", [this] { return StepPause(review()); });
}

SiteRefillService::~SiteRefillService() {
  worker_->stop();
  while (!worker_->ended_by(Progress::now() + kSyncBound)) continue;
  for (const WaitingReply& waiting : waiting_) waiting.reply(std::nullopt);
}

// For a spool that was restored without the requests.
void SiteRefillService::restart_after_restore() {
  if (custody_.copies == nullptr || !store_.refresh(reviewed_)) return;
  const std::uint64_t run = custody_.copies->history().run;
  for (const auto& entry : reviewed_) {
    (void)update(entry.first, [run](SiteRequests& site) {
      for (SiteRequest& request : site.requests) {
        if (request.is_open() && request.attempt.hub.run >= run) site.restart(request, refill_wall_time());
      }
    });
  }
}

void SiteRefillService::reconfigure(const Config& config) {
  const std::lock_guard lock(mutex_);
  targets_ = std::make_shared<const RefillTargets>(config);
  worker_->wake();
}

std::shared_ptr<const RefillTargets> SiteRefillService::targets() const {
  const std::lock_guard lock(mutex_);
  return targets_;
}

Result<SiteRequests> SiteRefillService::update(const std::string& site,
                                               const std::function<void(SiteRequests&)>& apply) {
  const std::lock_guard updating(update_mutex_);
  const Result<SiteRequests> stored = store_.read(site);
  if (!stored) return stored.error();
  SiteRequests result = *stored;
  apply(result);
  if (result == *stored && !unsaved_.contains(site)) return result;
  const HubHistory hub = custody_.copies != nullptr ? custody_.copies->history() : HubHistory();
  const Result<void> changed = store_.change({&site, 1}, [&](const std::string&, SiteRequests& requests) {
    for (const auto& [attempt, copies] : unsaved_[site]) requests.note_copies(attempt, copies, hub);
    apply(requests);
    result = requests;
    return Result<void>();
  });
  const std::lock_guard lock(mutex_);
  file_error_ = changed || changed.error().kind == ErrorKind::unavailable ? "" : changed.error().text;
  if (!changed) return changed.error();
  unsaved_.erase(site);
  return result;
}

Result<bool> SiteRefillService::route_copies(AuthenticBundle& bundle, const SiteRequest& request,
                                             const RefillTargets& configured) const {
  std::map<std::string_view, std::vector<std::string>> by_subject;
  std::vector<const std::vector<std::string>*> receivers;
  for (const DueRecord& record : bundle.content.records) {
    const auto [known, is_new] = by_subject.try_emplace(record.envelope.subject);
    if (is_new) known->second = configured.receivers(known->first, request.targets);
    receivers.push_back(&known->second);
    bundle.copy_routes.push_back(known->second.empty() ? std::nullopt : std::optional(RouteNumber()));
  }
  if (custody_.copies == nullptr) return false;
  auto routed = custody_.copies->route(bundle.content.records, receivers, configured.ordered(request.targets),
                                       request.includes_dropped);
  if (!routed) return routed.error();
  bundle.copy_routes = std::move(routed->routes);
  return routed->has_left_out_dropped;
}

std::optional<Refusal> SiteRefillService::admit(AuthenticBundle& bundle) {
  const RefillId attempt = bundle.content.origin.refill;
  if (attempt == 0) return std::nullopt;
  const Result<SiteRequests> site = store_.read(bundle.device.site);
  if (!site) return Refusal::gateway_busy;
  const SiteRequest* request = site->current();
  const auto configured = targets();
  if (request == nullptr || request->attempt.id != attempt || !configured->check(*request))
    return Refusal::refill_unknown;
  const Result<bool> has_left_out = route_copies(bundle, *request, *configured);
  if (!has_left_out) return Refusal::gateway_busy;
  // A restore may have brought back an earlier configuration too (K8).
  const auto is_routed = [&](const DueRecord& record) { return configured->has_route(record.envelope.subject); };
  const bool lacks_route = request->is_automatic && !std::ranges::all_of(bundle.content.records, is_routed);
  if (!lacks_route && !*has_left_out) return std::nullopt;
  const Result<SiteRequests> noted = update(bundle.device.site, [&](SiteRequests& requests) {
    SiteRequest* own = requests.find_attempt(attempt);
    if (own != nullptr && lacks_route) own->gap = "some records match no route of the hub";
    if (own != nullptr && *has_left_out) own->has_left_out_dropped = true;
  });
  return noted ? std::nullopt : std::optional(Refusal::gateway_busy);
}

void SiteRefillService::note_outcomes(const AuthenticBundle& bundle, std::span<const Outcome> outcomes) {
  const RefillId attempt = bundle.content.origin.refill;
  if (attempt == 0) return;
  const std::string& site = bundle.device.site;
  CopyCount copies;
  {
    const std::lock_guard lock(mutex_);
    std::vector<CountedBundle>& earlier = counted_[site];
    CountedBundle own{attempt};
    for (std::size_t place = 0; place < outcomes.size(); ++place) {
      const Outcome& outcome = outcomes[place];
      const Sequence sequence = bundle.content.records.at(place).sequence;  // 0 for a record in parts
      const auto has_it = [&](const CountedBundle& one) {
        return one.attempt == attempt && one.first <= sequence && sequence <= one.last;
      };
      // A crash between a commit and its count leaves copies that only their resend can count.
      if (!is_accepted(outcome) || (outcome.is_repeat_at_hub && std::ranges::any_of(earlier, has_it))) continue;
      const bool is_wanted = bundle.wants(place);
      // At a stateless gateway, another target of the route may have made the outcome `delivered`.
      const bool was_there = is_wanted && (outcome.kind == OutcomeKind::duplicate || outcome.is_unchecked);
      copies.add({1, is_wanted ? 0U : 1U, was_there ? 1U : 0U, was_there && outcome.is_unchecked});
      own = {attempt, std::min(own.first, sequence), std::max(own.last, sequence)};
    }
    if (own.last > 0) earlier.push_back(own);
    if (earlier.size() > kMostCountedBundles) earlier.erase(earlier.begin());
  }
  if (copies.received == 0) return;
  {
    const std::lock_guard updating(update_mutex_);
    unsaved_[site][attempt].add(copies);
  }
  (void)update(site, [](SiteRequests&) {});  // if the count is lost, the refill begins again
  worker_->wake();
}

void SiteRefillService::save_duplicates() {
  const HubDuplicates duplicates = custody_.copies->duplicates().value_or(HubDuplicates());
  RequestsBySite all;
  if (!duplicates.empty()) (void)store_.refresh(all);
  const auto has_some = [&](const SiteRequest& request) { return duplicates.contains(request.attempt.id); };
  for (const auto& [name, stored] : all) {
    if (std::ranges::any_of(stored.site.requests, has_some))
      (void)update(name, [&](SiteRequests& site) { add_duplicates(site, duplicates); });
  }
}

Result<SiteRequests> SiteRefillService::note_report(const std::string& site, const DeviceHealth& health) {
  auto noted = update(site, [&](SiteRequests& requests) { requests.note_report(health, refill_wall_time()); });
  const std::lock_guard lock(mutex_);
  if (!noted && health.refill && noted.error().kind != ErrorKind::unavailable) file_error_ = noted.error().text;
  return noted;
}

// Zero if there is none, or if it concerns no refill.
Nanoseconds SiteRefillService::new_loss_of(const AuthenticBundle& bundle) {
  const std::optional<DeviceHealth>& health = bundle.content.origin.health;
  if (!(health && health->refill) && (custody_.copies == nullptr || !custody_.copies->keeps_delivered())) return {};
  const std::string fingerprint = bundle.device.key.fingerprint();
  Nanoseconds noticed = unaccounted_loss(fleet_.balance_of(fingerprint)).value_or(UnaccountedLoss()).noticed;
  if (custody_.loss_found_at) noticed = std::max(noticed, custody_.loss_found_at(fingerprint));
  if (noticed == Nanoseconds(0)) return {};
  const std::lock_guard lock(mutex_);
  Nanoseconds& seen = seen_losses_[fingerprint + bundle.device.site];
  return std::exchange(seen, std::max(seen, noticed)) < noticed ? noticed : Nanoseconds(0);
}

void SiteRefillService::answer(const AuthenticBundle& bundle, Reply reply) {
  const std::optional<DeviceHealth>& health = bundle.content.origin.health;
  if (!health) return reply(std::nullopt);
  const Nanoseconds loss = new_loss_of(bundle);
  Result<SiteRequests> site = note_report(bundle.device.site, *health);
  const bool ends_refill =
      site && health->refill && has_ended(health->refill->state) && site->find_attempt(health->refill->id) != nullptr;
  if (loss == Nanoseconds(0) && !ends_refill) {
    if (site && (site->current() != nullptr || !site->abandoned.empty())) worker_->wake();
    return reply(refill_answer_of(site, *health));
  }
  const std::lock_guard lock(mutex_);
  waiting_.push_back({bundle.device.site, bundle.device.key.fingerprint(), *health, loss,
                      Progress::now() + kLongestReplyWait, std::move(reply)});
  worker_->wake();
}

Nanoseconds SiteRefillService::review() {
  std::unique_lock lock(mutex_);
  std::vector<WaitingReply> replies = std::exchange(waiting_, {});
  lock.unlock();
  const Nanoseconds began = Progress::now();
  if (replies.empty() && began < review_at_) return review_at_ - began;
  (void)store_.refresh(reviewed_);
  if (replies.empty() && reviewed_.empty() && (custody_.copies == nullptr || !custody_.copies->keeps_delivered()))
    return kIdleReviewPause;
  const bool is_loading = fleet_.is_loading();
  const FleetView view = view_();
  review_at_ = began + std::max(kActiveReviewPause, kRefillPauseFactor * (Progress::now() - began));
  Rows rows;
  for (const FleetRow& row : view.rows) rows.emplace(row.site, &row);
  const auto ready = std::stable_partition(replies.begin(), replies.end(), [&](const WaitingReply& waiting) {
    return !request_if_shown(waiting, rows) && began < waiting.deadline;
  });
  // A loss that the view has yet to show may restart a request that would end now.
  const bool is_active = is_loading || ready != replies.begin() || advance_requests(rows);
  review_losses(view);
  for (auto waiting = ready; waiting != replies.end(); ++waiting)
    waiting->reply(refill_answer_of(note_report(waiting->site, waiting->health), waiting->health));
  lock.lock();
  std::move(replies.begin(), ready, std::back_inserter(waiting_));
  if (!waiting_.empty()) return kWaitingReplyPoll;
  return is_active ? kActiveReviewPause : kIdleReviewPause;
}

// Returns false if the reply should wait. Only the gateway that a device uses asks it, although others share the view.
bool SiteRefillService::request_if_shown(const WaitingReply& waiting, const Rows& rows) {
  if (waiting.loss == Nanoseconds(0)) return true;
  for (auto [entry, end] = rows.equal_range(waiting.site); entry != end; ++entry) {
    FleetRow row = *entry->second;
    const std::optional<UnaccountedLoss> loss = unaccounted_loss(row.balance);
    if (row.fingerprint != waiting.fingerprint || !loss || loss->noticed < waiting.loss) continue;
    row.health = waiting.health;
    const auto names = targets()->ignoring_repeats();
    const Result<SiteRequests> updated =
        update(row.site, [&](SiteRequests& site) { request_lost_period(site, row, names, refill_wall_time()); });
    const std::lock_guard lock(mutex_);
    seen_losses_[row.fingerprint + row.site] = updated ? loss->noticed : Nanoseconds(0);
    return true;
  }
  // A later report tries again, unless the loss has been cleared.
  if (Progress::now() >= waiting.deadline && unaccounted_loss(fleet_.balance_of(waiting.fingerprint))) {
    const std::lock_guard lock(mutex_);
    seen_losses_.erase(waiting.fingerprint + waiting.site);
  }
  return false;
}

// Empty if they cannot be counted now.
std::map<RefillId, CopiesAtHub> SiteRefillService::count_copies(std::span<const RefillId> attempts) {
  std::map<RefillId, CopiesAtHub> held;
  if (custody_.copies == nullptr) {
    for (const RefillId attempt : attempts) held[attempt] = {};
  } else if (const Nanoseconds began = Progress::now(); !attempts.empty() && began >= count_at_) {
    if (auto counted = custody_.copies->count(attempts)) held = *std::move(counted);
    count_at_ = began + kRefillPauseFactor * (Progress::now() - began - kSlowCopyCount);
  }
  return held;
}

// Returns whether a request can advance without a message from its device.
bool SiteRefillService::advance_requests(const Rows& rows) {
  std::vector<RefillId> attempts;
  for (const auto& [name, stored] : reviewed_) {
    for (const SiteRequest& request : stored.site.requests) {
      if (request.state == RefillState::sending) attempts.push_back(request.attempt.id);
    }
  }
  std::map<RefillId, CopiesAtHub> held = count_copies(attempts);
  // After the count, so that they include every copy that has left.
  const std::optional<HubDuplicates> duplicates = custody_.copies ? custody_.copies->duplicates() : HubDuplicates();
  if (!duplicates) held.clear();
  const auto configured = targets();
  const Nanoseconds now = refill_wall_time();
  bool is_active = held.size() < attempts.size() ||
                   std::ranges::any_of(held, [](const auto& entry) { return entry.second.waiting > 0; });
  for (auto& [name, stored] : reviewed_) {
    const SiteRequests before = stored.site;
    const SiteInView shown(rows, name);
    std::vector<RefillId> discarded = before.abandoned;
    if (custody_.copies != nullptr)
      std::erase_if(discarded, [this](RefillId attempt) { return !custody_.copies->discard(attempt); });
    const auto advance = [&](SiteRequests& site) {
      for (const RefillId attempt : discarded) std::erase(site.abandoned, attempt);
      if (duplicates) add_duplicates(site, *duplicates);
      for (const SiteRequest& request : before.requests) {
        const auto counted = held.find(request.attempt.id);
        if (counted == held.end()) continue;
        if (shown.can_judge(request)) {
          site.note_held(request.attempt, counted->second, shown.former_spool_until, now);
        } else {
          is_active = true;
        }
      }
      end_hopeless_requests(site, *configured, shown.is_enrolled, now);
      site.forget_old(now);
    };
    SiteRequests expected = before;
    advance(expected);
    is_active = is_active || expected != before || !before.abandoned.empty();
    if (expected == before) continue;
    if (auto updated = update(name, advance)) stored = {{}, *std::move(updated)};
  }
  return is_active;
}

void SiteRefillService::review_losses(const FleetView& view) {
  const std::vector<std::string> required = targets()->required();
  for (const FleetRow& row : view.rows) {
    const std::optional<UnaccountedLoss> loss = unaccounted_loss(row.balance);
    if (!loss) continue;
    // Copies are not kept, so the hub's own records lack that period even after a refill.
    const bool keeps = custody_.copies != nullptr && custody_.copies->keeps_delivered();
    if (keeps && !custody_.copies->raise_horizon(loss->period.until)) continue;
    const auto stored = reviewed_.find(row.site);
    if (stored != reviewed_.end() && what_remains(stored->second.site, *loss, required).empty())
      fleet_.clear(row.fingerprint, LossGroup::unaccounted, loss->noticed);
  }
}

void SiteRefillService::refresh_shown() {
  const Nanoseconds began = Progress::now();
  if (began < refresh_at_) return;
  (void)store_.refresh(shown_);
  refresh_at_ = began + kRefillPauseFactor * (Progress::now() - began);
}

std::vector<Alert> SiteRefillService::alerts() {
  std::vector<Alert> alerts;
  const std::lock_guard showing(shown_mutex_);
  refresh_shown();
  if (auto alert = incomplete_refills_alert(shown_)) alerts.push_back(*std::move(alert));
  const std::lock_guard lock(mutex_);
  if (!file_error_.empty())
    alerts.push_back({"fleet_file", "refills",
                      "cannot use the requests in " + store_.path() + " (" + file_error_ + "), so refills wait",
                      "free disk space, or make the directory writable"});
  return alerts;
}

std::vector<RefillStatus> SiteRefillService::open_refills() {
  constexpr std::size_t kMostInStatus = 10;
  std::vector<RefillStatus> open;
  const std::lock_guard showing(shown_mutex_);
  refresh_shown();
  for (const RefillState state : {RefillState::sending, RefillState::waiting}) {
    for (const auto& [site, stored] : shown_) {
      for (const SiteRequest& request : stored.site.requests) {
        if (request.state == state && open.size() < kMostInStatus) open.push_back(request.status(site));
      }
    }
  }
  return open;
}

void SiteRefillService::add_to(FleetView& view) {
  const std::lock_guard showing(shown_mutex_);
  refresh_shown();
  add_site_refills(view, shown_, targets()->required());
}

}  // namespace holdfast
