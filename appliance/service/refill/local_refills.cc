#include "appliance/service/refill/local_refills.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "appliance/service/refill/kept_search.h"
#include "appliance/service/refill/refill_file.h"
#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/status/refill_answer.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/spool.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestCountAtStart = std::chrono::seconds(5);  // a reload waits for the command
constexpr Nanoseconds kSyncProgressEvery = std::chrono::seconds(1);    // the ledger must remember what came since

constexpr std::size_t kQuarantineRowsAtOnce = 1024;

bool covers_period(const RefillPeriod& outer, const RefillPeriod& inner) {
  // A period by delivery includes the records that were accepted in it, but not the reverse.
  return outer.since <= inner.since && inner.until <= outer.until && (outer.by_delivery || !inner.by_delivery);
}

// `earlier` has the periods of the target's refills whose copies may be in the quarantine.
Result<bool> is_superseded(Spool& spool, const QuarantinedRecord& row, const std::map<RefillId, RefillPeriod>& earlier,
                           const RefillPeriod& delivered) {
  const auto read = spool.read(row);
  if (!read) return read.error();
  const auto* record = std::get_if<OpenedRecord>(&*read);
  if (record == nullptr || row.target == TargetNumber{}) return false;
  const std::optional<Provenance>& first = record->body.envelope.provenance;
  const auto refill = earlier.find(parse_copy_key(record->body.key).value_or(CopyKey()).refill);
  if (!first || refill == earlier.end()) return false;
  const auto route = spool.copy_route({row.target});
  if (!route) return route.error();
  // Of a record without a trusted time, only the period of its refill is known.
  const Nanoseconds accepted(first->accepted.wall_ns);
  const RefillPeriod period = first->accepted.clock_trusted ? RefillPeriod{accepted, accepted} : refill->second;
  return row.route == *route && covers_period(delivered, period);  // (R278)
}

// Only the caller's thread quarantines records for their target, so none can have come between them.
Result<void> drop_neighbours(Spool& spool, std::span<const QuarantinedRecord> rows) {
  if (rows.empty()) return {};
  RecordFilter filter;
  filter.target = rows.front().target;
  filter.after = rows.front().sequence - 1;
  filter.through = rows.back().sequence;
  filter.at_most = rows.size();
  HOLDFAST_TRY(spool.drop_quarantined(filter, false));
  return {};
}

// Removes the rejected copies of earlier refills once a later one has delivered their records (RULES.md).
// `done` is one of `refills`, and has that state. Call it on its target's thread.
// Errors are the spool's, and the call can be repeated.
Result<void> drop_superseded_copies(Spool& spool, const StoredRefill& done, std::span<const StoredRefill> refills) {
  std::map<RefillId, RefillPeriod> earlier;
  for (const StoredRefill& refill : refills) {
    if (refill.state == RefillState::incomplete && refill.target == done.target && refill.sent < refill.committed)
      earlier.emplace(refill.id, refill.period);
  }
  for (Sequence after = 0; !earlier.empty();) {
    const auto rows = spool.list_quarantine(after, kQuarantineRowsAtOnce);
    if (!rows) return rows.error();
    if (rows->empty()) break;
    // Each deletion also rewrites files, so neighbours go together.
    std::span<const QuarantinedRecord> run;
    for (const QuarantinedRecord& row : *rows) {
      const auto goes = is_superseded(spool, row, earlier, done.period);
      if (!goes) return goes.error();
      if (*goes) {
        run = {run.empty() ? &row : run.data(), run.size() + 1};
      } else {
        HOLDFAST_TRY(drop_neighbours(spool, std::exchange(run, {})));
      }
    }
    HOLDFAST_TRY(drop_neighbours(spool, run));
    after = rows->back().sequence;
  }
  return {};
}

bool is_unfinished(const StoredRefill& refill) {
  return !has_ended(refill.state);
}

// The running refill if it is this target's; otherwise null.
auto* running_for(auto& refills, const std::string& target) {
  const auto found = std::ranges::find_if(refills, is_unfinished);
  return found != refills.end() && found->target == target ? &*found : nullptr;
}

bool is_outdated(const StoredRefill& refill, const WallTime& now) {
  return now.trusted && refill.ended_at > Nanoseconds(0) && now.since_1970 - refill.ended_at > kRefillsListedFor &&
         !refill.is_followed;
}

std::string refill_wait_text(RefillWait wait, const StoredRefill& running) {
  if (wait == RefillWait::queue)
    return fmt::format("waits for an earlier refill; if that one is stuck or no longer needed, {}",
                       running.is_from_hub ? "cancel it at the hub"
                                           : "run `holdfast refill cancel " + refill_id_text(running.id) + '`');
  if (wait == RefillWait::space)
    return "waits for space in the spool or its quarantine; deliver the backlog, or requeue or drop rejected copies";
  return "waits because the rest of the uplink's budget is kept for new records; `holdfast uplink open --bytes` allows "
         "more";
}

std::string refill_gap_warning(const KeptStatus& kept, bool has_gap) {
  if (!has_gap)
    return "the period begins before the kept records, so the refill will end as incomplete, without an alert; this "
           "spool " +
           kept_reach_text(kept);
  return "some records of the period may not have been kept or match no route, so the refill will end as incomplete; "
         "this spool " +
         kept_reach_text(kept);
}

}  // namespace

class LocalRefills::OfTarget final : public TargetRefills {
 public:
  OfTarget(LocalRefills& owner, std::string name) : owner_(owner), name_(std::move(name)) {}

  RefillReport report() const override {
    RefillReport report = followed();
    if (const auto since = owner_.environment_.spool.kept().since)
      report.kept_since = std::chrono::ceil<std::chrono::seconds>(*since);
    return report;
  }

  Result<void> follow(const std::optional<RefillOrder>& order) override {
    const RefillId id = order ? order->id : 0;
    if (followed().id == id) return {};
    const std::lock_guard change(owner_.change_mutex_);
    Refills refills = owner_.refills_;
    bool is_known = false;
    for (StoredRefill& refill : refills) {
      if (!refill.is_from_hub || refill.target != name_) continue;
      refill.is_followed = refill.id == id;
      is_known = is_known || refill.is_followed;
      if (!refill.is_followed) HOLDFAST_TRY(owner_.end_as(refill, RefillState::cancelled));
    }
    if (order && !is_known) {
      refills.push_back({.id = id,
                         .target = name_,
                         .period = {order->since, order->until, order->by_delivery},
                         .below = owner_.environment_.spool.next_sequence(),
                         .is_from_hub = true,
                         .is_followed = true});
      owner_.skip_earlier_deliveries(refills.back());
    }
    return owner_.store(std::move(refills));
  }

  bool has_work() const override {
    const std::lock_guard lock(owner_.mutex_);
    return running_for(owner_.refills_, name_) != nullptr;
  }

  Result<RefillStep> step(const CopyAllowance& allowance) override {
    const std::lock_guard change(owner_.change_mutex_);
    Refills refills = owner_.refills_;
    StoredRefill* const refill = running_for(refills, name_);
    if (refill == nullptr) return RefillStep::waits;
    RefillSender& sender = owner_.sender_ ? *owner_.sender_ : owner_.sender_.emplace(owner_.sender_for(*refill));
    const RefillState before = refill->state;
    Result<RefillStep> result = sender.step(*refill, allowance);
    // Before the outcome is saved, so that a crash repeats it.
    if (result && refill->state == RefillState::done) {
      if (const auto dropped = drop_superseded_copies(owner_.environment_.spool, *refill, refills); !dropped)
        result = dropped.error();
    }
    if (result && *refill != saved_) {
      saved_ = *refill;
      const auto stored =
          saved_.state == before ? owner_.store_progress(std::move(refills)) : owner_.store(std::move(refills));
      if (!stored) result = stored.error();
    }
    const std::lock_guard lock(owner_.mutex_);
    owner_.wait_ = sender.wait();
    if (!result) saved_ = {};
    if (!result || *result == RefillStep::ended) owner_.sender_.reset();
    return result;
  }

  void note_settled(RefillId id, const Outcome& outcome) override {
    const std::lock_guard change(owner_.change_mutex_);
    std::unique_lock lock(owner_.mutex_);
    StoredRefill* const refill = running_for(owner_.refills_, name_);
    if (refill == nullptr || refill->id != id) return;
    if (owner_.sender_) owner_.sender_->note_settled(*refill, outcome);
    if (outcome.kind != OutcomeKind::duplicate || !outcome.is_unchecked || std::exchange(refill->is_unchecked, true))
      return;
    lock.unlock();
    // Before the settlement, after which a crash would not repeat the copy. If it fails, the next step saves it.
    (void)owner_.store(owner_.refills_);
  }

 private:
  RefillReport followed() const {
    const std::lock_guard lock(owner_.mutex_);
    for (const StoredRefill& refill : owner_.refills_) {
      if (!refill.is_followed || refill.target != name_) continue;
      return {.id = refill.id,
              .state = refill.state,
              .sent = refill.sent,
              .total = refill.total,
              .is_only_too_early = status_of_refill(refill, "").is_only_too_early};
    }
    return {};
  }

  LocalRefills& owner_;
  const std::string name_;
  StoredRefill saved_;  // by the last step, so that a wait writes nothing
};

Result<std::unique_ptr<RefillService>> LocalRefills::open(RefillEnvironment environment) {
  std::unique_ptr<LocalRefills> refills(new LocalRefills(std::move(environment)));
  if (const auto loaded = refills->load(); !loaded && loaded.error().kind == ErrorKind::io) return loaded.error();
  if (!refills->keeps() && refills->refills_.empty()) refills.reset();
  return std::unique_ptr<RefillService>(std::move(refills));
}

// A file that cannot be read must not keep the device from accepting records.
Result<void> LocalRefills::load() {
  const std::lock_guard change(change_mutex_);
  Result<Refills> loaded = file_.load();
  if (!loaded) {
    load_error_ = loaded.error().text;
    return {};
  }
  refills_ = *loaded;
  for (StoredRefill& refill : refills_) {
    const TargetConfig* target = find_target(environment_.config, refill.target);
    if (keeps() && target != nullptr && target->traits().gateway.has_value() == refill.is_from_hub) continue;
    refill.is_followed = false;
    refill.was_unconfigured = refill.was_unconfigured || is_unfinished(refill);
    // Copies that cannot be removed now stay queued like other records.
    if (!end_as(refill, RefillState::incomplete)) refill.state = RefillState::incomplete;
  }
  hold_kept_records();
  HOLDFAST_TRY(file_.sync_loaded());
  return *loaded == refills_ ? Result<void>() : store(refills_);
}

TargetNumber LocalRefills::target_of(const StoredRefill& refill) const {
  const std::vector<TargetConfig>& targets = environment_.config.targets;
  const auto place = std::ranges::find(targets, refill.target, &TargetConfig::name) - targets.begin();
  return environment_.targets.at(static_cast<std::size_t>(place));
}

// A requeue gives it a sequence beyond the refill, and leaves out the targets that have confirmed it (R180).
bool LocalRefills::has_yet_to_read(const QuarantinedRecord& record, std::span<const TargetNumber> targets) const {
  const std::lock_guard lock(mutex_);
  return record.target != TargetNumber{} && std::ranges::any_of(refills_, [&](const StoredRefill& refill) {
           return is_unfinished(refill) && !refill.is_read && record.sequence > refill.cursor.after &&
                  record.sequence < refill.below && std::ranges::count(targets, target_of(refill)) == 0;
         });
}

// K11.
void LocalRefills::skip_earlier_deliveries(StoredRefill& refill) const {
  if (refill.period.by_delivery)
    refill.cursor.after = environment_.spool.delivered_since(target_of(refill), refill.period.since).first - 1;
}

RefillSender LocalRefills::sender_for(const StoredRefill& refill) const {
  const Config& config = environment_.config;
  KeptQuery query{target_of(refill), refill.period.since, refill.period.until, refill.below};
  if (refill.period.by_delivery) {
    query = {.target = query.target, .below = query.below};
    query.accepts = [until = refill.period.until](const DueRecord& record) {
      return !record.clock_trusted || Nanoseconds(record.accepted_wall_ns) <= until;  // it was delivered still later
    };
  }
  std::set<RouteNumber> routes;
  for (std::size_t route = 0; route < config.routes.size(); ++route) {
    if (std::ranges::count(config.routes[route].targets, refill.target) > 0)
      routes.insert(environment_.routes.at(route));
  }
  auto routing = [this, routes = std::move(routes)](const Envelope& envelope) -> std::optional<bool> {
    if (environment_.config.routes.empty()) return true;
    const auto routed = environment_.router.route(envelope);
    if (const Routed* way = std::get_if<Routed>(&routed)) return routes.contains(way->route);  // (K6)
    return environment_.router.ignores(envelope.subject, envelope) ? std::optional(false) : std::nullopt;
  };
  return {environment_.spool, config.spool, environment_.clock, std::move(query), std::move(routing)};
}

Result<KeptSearchPage> LocalRefills::find_kept(const RecordFilter& filter, Sequence after, std::size_t max_records,
                                               std::size_t max_bytes) const {
  return search_kept(environment_, filter, after, max_records, max_bytes);
}

Result<Json> LocalRefills::start(const Json& arguments) {
  if (!keeps()) return nothing_is_kept();
  const std::string& target = arguments["target"].text();
  HOLDFAST_TRY(check_refill_target(environment_.config.targets, target, arguments["allow_repeats"].flag()));
  const bool replaces = arguments["replace"].flag(), by_delivery = !arguments["delivered_since"].is_null();
  if (replaces) HOLDFAST_TRY(replaced_in(*find_target(environment_.config, target)));
  const auto since = parse_time(arguments[by_delivery ? "delivered_since" : "since"].text());
  // Without an end, no clock decides which records came before the request.
  const auto until = arguments["until"].is_null() ? Nanoseconds::max().count() : parse_time(arguments["until"].text());
  if (!since || !until || *since > *until)
    return Error{ErrorKind::invalid, "since and until must be times, and since must not be the later one"};
  const RefillPeriod period{Nanoseconds(*since), Nanoseconds(*until), by_delivery};
  StoredRefill refill{new_refill_id(replaces), target, period, environment_.spool.next_sequence()};
  skip_earlier_deliveries(refill);
  // If this count fails or takes too long, the target's thread completes it.
  RefillSender counter = sender_for(refill);
  const Nanoseconds deadline = environment_.clock.monotonic() + kLongestCountAtStart;
  while (!refill.total && environment_.clock.monotonic() < deadline) {
    if (!counter.count(refill)) break;
  }
  const std::lock_guard change(change_mutex_);
  if (std::cmp_greater_equal(std::ranges::count_if(refills_, is_unfinished), kMostOpenRefills))
    return Error{ErrorKind::invalid, fmt::format("{} refills are already queued; wait for one to end, or run "
                                                 "`holdfast refill cancel`",
                                                 kMostOpenRefills)};
  Refills refills = refills_;
  refill.below = environment_.spool.next_sequence();  // a record may have been requeued during the count
  refills.push_back(refill);
  HOLDFAST_TRY(store(std::move(refills)));
  if (std::ranges::count_if(refills_, is_unfinished) == 1)
    sender_.emplace(sender_for(refill)).continue_count_of(counter);
  Json answer = answer_for(refill.id);
  if (counter.has_counted_gap() || refill.is_too_early)
    answer.set("warning", refill_gap_warning(environment_.spool.kept(), counter.has_counted_gap()));
  return answer;
}

Result<Json> LocalRefills::cancel(const Json& arguments) {
  const RefillId id = parse_refill_id(arguments["id"].text()).value_or(0);
  const std::lock_guard change(change_mutex_);
  Refills refills = refills_;
  if (const auto found = std::ranges::find(refills, id, &StoredRefill::id); found != refills.end()) {
    if (found->is_from_hub && is_unfinished(*found))
      return Error{ErrorKind::invalid, "the hub has asked for this refill, and would ask again; cancel it at the hub"};
    HOLDFAST_TRY(end_as(*found, RefillState::cancelled));
    HOLDFAST_TRY(store(std::move(refills)));
  }
  return answer_for(id);
}

// The copies go first, so that a crash leaves none of a refill that has ended.
Result<void> LocalRefills::end_as(StoredRefill& refill, RefillState outcome) {
  if (has_ended(refill.state)) return {};
  sender_.reset();
  if (refill.state == RefillState::sending) HOLDFAST_TRY(environment_.spool.discard_copies(refill.id));
  refill.state = outcome;
  return {};
}

Result<void> LocalRefills::store(Refills changed) {
  const WallTime now = environment_.clock.wall();
  for (StoredRefill& refill : changed) {
    if (now.trusted && has_ended(refill.state) && refill.ended_at == Nanoseconds(0)) refill.ended_at = now.since_1970;
  }
  std::erase_if(changed, [&](const StoredRefill& refill) { return is_outdated(refill, now); });
  while (changed.size() > kMostListedRefills) {
    const auto oldest = std::ranges::find_if_not(changed, is_unfinished);
    if (oldest == changed.end()) return Error{ErrorKind::full, "too many refills are open"};
    changed.erase(oldest);
  }
  synced_at_.reset();
  HOLDFAST_TRY(store_progress(std::move(changed)));
  hold_kept_records();
  const std::lock_guard lock(mutex_);
  wait_ = RefillWait::none;
  load_error_.clear();
  if (wake_) wake_();
  return {};
}

Result<void> LocalRefills::store_progress(Refills changed) {
  const Nanoseconds now = environment_.clock.monotonic();
  const bool syncs = !synced_at_ || now - *synced_at_ >= kSyncProgressEvery;
  if (const auto saved = file_.save(changed, syncs ? FileSync::content : FileSync::none); !saved)
    return within("cannot save the refills", saved.error());
  if (syncs) synced_at_ = now;
  const std::lock_guard lock(mutex_);
  refills_ = std::move(changed);
  return {};
}

// K1.
void LocalRefills::hold_kept_records() {
  environment_.spool.hold_kept(std::ranges::any_of(refills_, is_unfinished));
}

std::shared_ptr<TargetRefills> LocalRefills::of_target(const std::string& name) {
  return keeps() ? std::make_shared<OfTarget>(*this, name) : nullptr;
}

void LocalRefills::on_work(std::function<void()> wake) {
  const std::lock_guard lock(mutex_);
  wake_ = std::move(wake);
  if (wake_ && std::ranges::any_of(refills_, is_unfinished)) wake_();  // the targets have already started
}

std::vector<RefillStatus> LocalRefills::list() const {
  const WallTime now = environment_.clock.wall();
  const std::lock_guard lock(mutex_);
  std::vector<RefillStatus> all;
  RefillWait wait = wait_;
  for (const StoredRefill& refill : refills_) {
    if (is_outdated(refill, now)) continue;
    RefillStatus& status = all.emplace_back(status_of_refill(refill, environment_.spool.site()));
    const TargetConfig* target = find_target(environment_.config, refill.target);
    if (target != nullptr && target->traits().ignores_repeats) status.already_there = refill.already_there;
    if (is_unfinished(refill)) status.wait = std::exchange(wait, RefillWait::queue);
    if (status.wait != RefillWait::none)
      status.detail = refill_wait_text(status.wait, *std::ranges::find_if(refills_, is_unfinished));
  }
  return all;
}

Json LocalRefills::answer_for(RefillId id) const {
  std::vector<RefillStatus> found = list();
  std::erase_if(found, [id](const RefillStatus& refill) { return refill.id != id; });
  return Json::Fields{{"id", refill_id_text(id)}, {"refills", json_list(found, refill_json)}};
}

void LocalRefills::add_to_status(ApplianceStatus& status) {
  status.refills = list();
  const std::lock_guard lock(mutex_);
  if (!load_error_.empty())
    status.spool.notices.push_back(load_error_ + ", so earlier refills are forgotten; start any unfinished one again");
}

}  // namespace holdfast
