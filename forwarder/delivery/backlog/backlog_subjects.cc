// The part of Backlog that keeps the lanes which are tested with their oldest record.
#include <algorithm>
#include <utility>

#include "forwarder/delivery/backlog/backlog.h"

namespace holdfast {

std::size_t Backlog::subjects_awake() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(lanes_, [](const auto& entry) { return entry.second.oldest().has_value(); }));
}

TrackedRecord* Backlog::find_parked(const std::optional<Mark>& mark) {
  const auto found = mark ? parked_.find(place_of(*mark)) : parked_.end();
  return found == parked_.end() ? nullptr : &found->second;
}

// Subjects that nobody reads must not take the last lanes.
Lane* Backlog::hold_subject(const DueRecord& record, bool has_delivered) {
  const LaneKey name = subject_lane(record);
  const std::size_t most = window().held * (kSubjectsPerHeld + (has_delivered ? 1 : 0));
  const bool has_lane = lanes_.contains(name) || lanes_.size() + dormant_.size() < most || keeps_order(record);
  return has_lane ? &add_lane(name) : nullptr;
}

void Backlog::keep_in_subject(Lane& lane, TrackedRecord pending, bool was_untried) {
  const std::optional<Mark> replaced = lane.refuse_subject(pending.mark());
  if (lane.oldest() != pending.mark()) return keep_behind(lane, std::move(pending), was_untried);
  if (TrackedRecord* later = find_parked(replaced)) {
    const bool has_failed_once = later->failures.attempts <= 1;
    keep_behind(lane, std::move(parked_.extract(place_of(later->mark())).mapped()), has_failed_once);
  }
  park(std::move(pending));
}

// It returns to the spool, to be read again in order. One that has failed before must keep its own wait (D4).
void Backlog::keep_behind(Lane& lane, TrackedRecord pending, bool was_untried) {
  const Mark mark = pending.mark();
  lane.take_back(mark, std::exchange(pending.was_skipped, true));
  if (!was_untried) return park(std::move(pending));
  refused_with_subject_.insert({mark.position(), mark.position() + 1});
}

void Backlog::keep_without_lane(const TrackedRecord& pending) {
  lacked_lanes_ = true;
  untrack(pending.mark());
}

// A new urgent record brings the subject's test forward (D2).
void Backlog::note_newest(Lane& lane, const TrackedRecord& pending) {
  const Nanoseconds now = clock_.monotonic();
  const bool urgent = is_urgent(pending.record);
  lane.note_arrival();
  if (urgent && now >= lane.pause().end(Urgency::new_urgent)) {
    lane.pause().note_new_urgent(now);
    lane.pause().skip(false);
  }
  if (lane.keeps_order() || (!urgent && is_urgent(lane.newest()))) return;
  if (lane.newest()) drop_if_untried(*lane.newest());
  lane.choose_newest(pending.mark());
}

bool Backlog::needs_oldest(const Lane& lane) const {
  return lane.refuses_subject() && !lane.keeps_order() && lane.oldest() && !is_tracked(*lane.oldest());
}

// See Scheduler::waits_for_oldest().
bool Backlog::needs_newest(const Lane& lane) const {
  return lane.refuses_subject() && lane.newest() && !is_tracked(*lane.newest()) &&
         (link_.is_metered() || (is_urgent(lane.newest()) && !is_urgent(lane.oldest())));
}

// A few lanes stay awake, so that status can describe their records.
void Backlog::make_dormant(Lanes::iterator held, Nanoseconds until) {
  Lane& lane = held->second;
  TrackedRecord* oldest = find_parked(lane.oldest());
  if (oldest == nullptr || !lane.causes() || lane.in_test() || subjects_awake() <= kFewLanes) return;
  if (lane.newest()) drop_if_untried(*lane.newest());
  oldest->unload();
  auto node = parked_.extract(place_of(oldest->mark()));
  dormant_.add(held->first, std::move(lane), std::move(node.mapped()), until);
  lanes_.erase(held);
}

void Backlog::wake(DormantLanes::Woken woken) {
  lanes_.emplace(std::move(woken.name), std::move(woken.lane));
  const Place at = place_of(woken.oldest.mark());
  parked_.emplace(at, std::move(woken.oldest));
}

void Backlog::wake_due(Nanoseconds now) {
  if (dormant_.empty()) return;
  for (std::size_t awake = subjects_awake(); !dormant_.empty() && awake < kMostAwake; ++awake) {
    if (awake > 0 && dormant_.next_due() > now) break;
    wake(dormant_.take_next(now));
  }
}

}  // namespace holdfast
