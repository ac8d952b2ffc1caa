#include "forwarder/clients/batches/batch_target.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "crypto/nonce.h"
#include "crypto/plain_digest.h"

namespace holdfast {
namespace {

// No single record is to blame for the refusal of an object.
Outcome hold_for_object(Outcome refusal) {
  if (refusal.kind == OutcomeKind::rejected) {
    refusal.state = "object_refused";
    refusal.reason = Reason::none;
    refusal.words.clear();
    refusal.detail.clear();
  }
  refusal.kind = OutcomeKind::hold_target;
  return refusal;
}

// Some firewalls refuse a large body with 403 instead of 413.
bool may_refuse_object_size(const Outcome& refusal) {
  return refusal.reason == Reason::oversize || refusal.state == std::string_view("forbidden");
}

}  // namespace

// One deliver(). Its steps return false after the first failure, which is then in `failure_`.
class BatchTarget::Call {
 public:
  Call(BatchTarget& target, std::span<const Delivery> window, const Report& report)
      : target_(target), plans_(target.plans_), window_(window), report_(report) {
    for (std::size_t place = 0; place < window.size(); ++place) {
      digests_.push_back(plans_.digest(*window[place].record));
      unreported_.emplace(digests_.back(), place);
    }
  }

  Result<void> run() {
    if (is_saved(plans_.open()) && finish_earlier_plans() && write_new_objects()) return {};
    for (std::size_t place = 0; place < window_.size(); ++place) {
      if (!unreported_.contains(digests_[place])) continue;
      if (!sent_.contains(place)) target_.note_unsent(place);
      if (failure_.ok()) report_(place, *failure_);
    }
    return failure_.ok() ? Result<void>() : failure_.error();
  }

 private:
  using Places = std::vector<std::size_t>;

  bool is_saved(const Result<void>& saved);
  Places places_of(const BatchPlan& plan) const;
  void accept(const BatchPlan& plan, const Outcome& outcome);
  Result<Outcome> put(const BatchName& name, const Places& places);
  bool write(std::size_t index, const Places& places);
  bool write_or_shrink(std::size_t index, const Places& places);
  std::size_t size_at(std::size_t place) const {
    return BatchSizeLimit::size_of(window_[place].record->envelope.payload.size());
  }
  bool finish_earlier_plans();
  std::vector<Places> divide_unreported() const;
  bool write_new_object(const Places& places);
  bool write_new_objects();

  BatchTarget& target_;
  PlanStore& plans_;
  const std::span<const Delivery> window_;
  const Report& report_;
  std::vector<PlanDigest> digests_;                    // by place
  std::multimap<PlanDigest, std::size_t> unreported_;  // only a replay can have one record in two places
  std::set<std::size_t> sent_;                         // in this call
  Result<Outcome> failure_ = hold_target("object_refused");
  bool may_be_too_large_ = false;  // the latest object
  bool has_shrunk_ = false;        // since the records were divided into objects
};

bool BatchTarget::Call::is_saved(const Result<void>& saved) {
  if (saved.ok()) return true;
  if (is_failed_sync(saved.error())) {
    failure_ = saved.error();
  } else {
    failure_ = with_detail(hold_target("plan_not_saved"),
                           saved.error().text + "; check the free space and the permissions of state_dir");
  }
  return false;
}

BatchTarget::Call::Places BatchTarget::Call::places_of(const BatchPlan& plan) const {
  Places places;
  for (const PlannedRecord& record : plan.records) {
    if (const auto found = unreported_.find(record.digest); found != unreported_.end()) places.push_back(found->second);
  }
  return places;
}

void BatchTarget::Call::accept(const BatchPlan& plan, const Outcome& outcome) {
  for (const PlannedRecord& record : plan.records) {
    const auto [first, end] = unreported_.equal_range(record.digest);
    for (auto copy = first; copy != end; ++copy) report_(copy->second, copy == first ? outcome : harmless_duplicate());
    unreported_.erase(first, end);
  }
}

Result<Outcome> BatchTarget::Call::put(const BatchName& name, const Places& places) {
  DueRecord object;
  {
    std::string lines;
    for (const std::size_t place : places) append_batch_line(lines, window_[place], target_.options_.site);
    object.envelope.payload = compress_batch(lines, name.compression);
  }
  object.bytes = object.envelope.payload.size();
  const Delivery delivery{&object, name.text()};
  std::optional<Outcome> reported;
  target_.was_unsent_ = false;
  const Result<void> result =
      target_.store_->deliver({&delivery, 1}, [&](std::size_t, Outcome outcome) { reported = std::move(outcome); });
  if (!is_accepted(reported) && !result.ok()) return result.error();
  return reported.value_or(hold_target("unreported"));
}

// Writes all of a plan's records under its name, or none. If that succeeds, the plan is confirmed or dropped.
bool BatchTarget::Call::write(std::size_t index, const Places& places) {
  const BatchPlan& plan = plans_.plans()[index];
  const Result<Outcome> outcome = put(plan.name, places);
  const bool found_other = outcome.ok() && outcome->reason == Reason::exists_otherwise;
  if (!target_.was_unsent_) sent_.insert(places.begin(), places.end());
  may_be_too_large_ = outcome.ok() && may_refuse_object_size(*outcome);
  if (!outcome.ok() || !(found_other || is_accepted(*outcome))) {
    // Even after a refusal, because a proxy may have passed the request on.
    if (!target_.was_unsent_) plans_.note_attempt(index);
    failure_ = outcome.ok() ? hold_for_object(*outcome) : outcome;
    return false;
  }
  plans_.note_attempt(index);
  target_.size_limit_.note_passed(system_clock().monotonic());
  if (const bool has_lines = places.empty() == found_other; !has_lines) {
    plans_.drop(index);
    return true;
  }
  if (!is_saved(plans_.confirm(index))) return false;
  accept(plan, outcome->kind == OutcomeKind::delivered ? accepted() : harmless_duplicate());
  return true;
}

// The empty object that frees the records of a refused one also shows that small requests pass.
bool BatchTarget::Call::write_or_shrink(std::size_t index, const Places& places) {
  if (write(index, places)) return true;
  if (!may_be_too_large_ || (places.size() > 1 && !write(index, {}))) return false;
  std::size_t size = 0;
  for (const std::size_t place : places) size += size_at(place);
  has_shrunk_ = target_.size_limit_.note_forbidden(places.size(), size, system_clock().monotonic());
  return has_shrunk_;
}

// A plan without a record in this call stays as it is, so an urgent record can pass a failed object.
bool BatchTarget::Call::finish_earlier_plans() {
  for (std::size_t index = plans_.plans().size(); index-- > 0;) {
    const BatchPlan& plan = plans_.plans()[index];
    const Places places = places_of(plan);
    if (places.empty()) continue;
    // A corrected time can move a record to another day.
    const auto has_day = [&](std::size_t place) { return batch_day(*window_[place].record) == plan.name.day; };
    const bool is_whole = places.size() == plan.records.size() && std::ranges::all_of(places, has_day);
    if (plan.is_confirmed) {
      accept(plan, harmless_duplicate());
    } else if (!is_whole && !plan.may_exist) {
      plans_.drop(index);
    } else if (!(is_whole ? write_or_shrink(index, places) : write(index, {}))) {
      return false;
    }
  }
  return true;
}

bool BatchTarget::Call::write_new_object(const Places& places) {
  BatchPlan plan{.name = batch_name_by_key(window_[places.front()], target_.options_.compression),
                 .records = {},
                 .may_exist = false};
  if (target_.names_ == Names::random) std::copy_n(fresh_nonce().begin(), plan.name.id.size(), plan.name.id.begin());
  for (const std::size_t place : places) plan.records.push_back({window_[place].record->sequence, digests_[place]});
  return is_saved(plans_.add(std::move(plan))) && write_or_shrink(plans_.plans().size() - 1, places) &&
         (has_shrunk_ || !unreported_.contains(digests_[places.front()]));
}

// Objects go in the order of their first records, which keeps urgent ones ahead.
std::vector<BatchTarget::Call::Places> BatchTarget::Call::divide_unreported() const {
  const std::size_t most = target_.names_ == Names::random ? plans_.most_records() : 1;
  std::vector<Places> objects;
  struct OpenObject {
    std::size_t index = 0, size = 0;
  };
  std::map<std::int32_t, OpenObject> open_by_day;
  for (std::size_t place = 0; place < window_.size(); ++place) {
    const auto first = unreported_.lower_bound(digests_[place]);
    if (first == unreported_.end() || first->second != place) continue;
    OpenObject& open = open_by_day[batch_day(*window_[place].record)];
    if (open.size == 0 || objects[open.index].size() == most ||
        open.size + size_at(place) > target_.size_limit_.most()) {
      open = {objects.size(), 0};
      objects.emplace_back();
    }
    objects[open.index].push_back(place);
    open.size += size_at(place);
  }
  return objects;
}

bool BatchTarget::Call::write_new_objects() {
  while (!unreported_.empty()) {
    has_shrunk_ = false;
    for (const Places& places : divide_unreported()) {
      if (!write_new_object(places)) return false;
      if (has_shrunk_) break;
    }
  }
  return true;
}

Outcome outcome_of_taken_name(std::uint64_t found_bytes, std::uint64_t sent_bytes) {
  return batch_has_lines(found_bytes) == batch_has_lines(sent_bytes) ? harmless_duplicate()
                                                                     : rejected(Reason::exists_otherwise);
}

BatchName batch_name_by_key(const Delivery& delivery, Compression compression) {
  BatchName name{.day = batch_day(*delivery.record), .compression = compression};
  std::copy_n(blake2b_256({as_bytes(delivery.wire_key)}).begin(), name.id.size(), name.id.begin());
  return name;
}

BatchTarget::BatchTarget(std::unique_ptr<Target> store, BatchOptions options, Names names)
    : store_(std::move(store)),
      options_(std::move(options)),
      names_(names),
      plans_({}, options_.target, options_.records) {
  store_->on_unsent([this](std::size_t) { was_unsent_ = true; });
}

void BatchTarget::set_device(const DeviceContext& device) {
  plans_ = PlanStore(device.storage, options_.target, options_.records);
  (void)plans_.open();  // deliver() reports a failure
}

Result<void> BatchTarget::deliver(std::span<const Delivery> window, const Report& report) {
  store_->set_caller(caller());
  return Call(*this, window, report).run();
}

}  // namespace holdfast
