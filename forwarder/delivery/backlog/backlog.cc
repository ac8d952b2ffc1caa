// Where each record is kept. backlog_reading.cc has the part that reads the spool.
#include "forwarder/delivery/backlog/backlog.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "forwarder/delivery/backlog/quiet_subjects.h"
#include "forwarder/encoding/file_piece.h"

namespace holdfast {
namespace {

constexpr BackoffOptions kUntrackedBackoff{.first = std::chrono::minutes(2), .cap = std::chrono::hours(1)};
constexpr std::size_t kFullWeightBytes = 256U << 10, kWeightDivisor = 16;

// Records usually leave in order, which needs no search.
Backlog::Records::node_type extract_record(Backlog::Records& records, Backlog::Place place) {
  const bool is_first = !records.empty() && records.begin()->first == place;
  return is_first ? records.extract(records.begin()) : records.extract(place);
}

}  // namespace

Backlog::Backlog(Spool& spool, const Clock& clock, const LinkGate& link, const ClockGate& times, BacklogOptions options)
    : spool_(spool),
      clock_(clock),
      link_(link),
      times_(times),
      options_(std::move(options)),
      first_of_run_(spool.next_sequence()),
      ordinary_limit_(window().records) {
  CHECK(window().records > 0 && window().bytes > 0);
  if (options_.fresh_share > 0) fresh_.emplace(options_.fresh_share, first_of_run_);
}

Lane* Backlog::lane_of(const DueRecord& record) {
  const auto found = find_lane(lanes_, record);
  Lane* awake = found == lanes_.end() ? nullptr : &found->second;
  if (awake != nullptr && (awake->oldest() || awake->partial())) return awake;
  Lane* dormant = dormant_.find(record);
  return dormant != nullptr ? dormant : awake;
}

bool Backlog::is_empty() const {
  return ready_.empty() && in_flight_.empty() && parked_.empty() && lanes_.empty() && dormant_.empty() &&
         untracked() == 0 && over_budget_.first == 0 && on_stick_.first == 0;
}

bool Backlog::has_only_refused() {
  if (has_unread_ || is_rewound_ || !ready_.empty() || !in_flight_.empty() || untracked() > 0 ||
      over_budget_.first != 0 || on_stick_.first != 0 || waits_for_time())
    return false;
  const auto is_refused_lane = [](const auto& entry) {
    const bool is_of_subjects = entry.first.kind == LaneKind::subject || entry.second.partial() != nullptr;
    return entry.second.refuses_subject() || (is_of_subjects && entry.second.causes() != nullptr);
  };
  const auto is_refused = [this](const auto& entry) {
    return entry.second.failures.causes != nullptr || lane_of(entry.second.record) != nullptr;
  };
  return std::ranges::all_of(lanes_, is_refused_lane) && std::ranges::all_of(parked_, is_refused);
}

std::size_t Backlog::window_bytes() const {
  std::size_t bytes = 0;
  for (const Usage& usage : usage_) bytes += usage.bytes;
  return bytes;
}

bool Backlog::is_tracked(Mark mark) const {
  const Place place = place_of(mark);
  // A record that was just read usually follows all others.
  const auto has = [&](const Records& records) {
    return !records.empty() && place <= records.rbegin()->first && records.contains(place);
  };
  return has(ready_) || has(in_flight_) || has(parked_);
}

// A record that has failed goes alone, and so does the first that passes a rejected one.
bool Backlog::may_join(const TrackedRecord& pending) const {
  if (sends_objects() && subjects_in_retry_.empty() && parked_.empty()) return true;
  const SubjectKey subject = subject_key(pending.record);
  const auto forbids = [&](const auto& entry) {
    return !entry.second.was_passed && subject_key(entry.second.record) == subject;
  };
  return options_.joins_subjects && !pending.is_large() && pending.record.sequence > singly_until_ &&
         !subjects_in_retry_.contains(subject) && std::ranges::none_of(parked_, forbids);
}

bool Backlog::waits_for_transfers(const DueRecord& record) const {
  const std::size_t before = bytes_in_transfers_.at(is_urgent(record) ? 1 : 0);
  if (before == 0) return false;
  return before + record.bytes > std::min(link_.resumable()->transfer_window(), window().bytes) &&
         link_.goes_in_parts(record.bytes);
}

// With keep_order, the order decides.
bool Backlog::precedes_its_pieces(const DueRecord& record) const {
  return pieces_.holds(record.sequence) && !keeps_order(record);
}

// The test of a lane must not wait for records that the lane holds.
bool Backlog::waits_for_pieces(const DueRecord& record) {
  return precedes_its_pieces(record) && lane_of(record) == nullptr;
}

// Transfers (D9) and fresh_share have their own ways to pass, and `sync --max-records` counts in spool order.
bool Backlog::passes_pieces() const {
  return !pieces_.is_empty() && !has_ordered_records_ && link_.resumable() == nullptr && !fresh_ &&
         window().limit == nullptr;
}

bool Backlog::yields(const DueRecord& record) const {
  return bytes_since_piece_ < kPieceBytes && passes_pieces() && pieces_.is_data(record.sequence);
}

// D11. The file gets on, so its closing piece may now succeed, and a cut was the link's fault and no piece's.
void Backlog::note_settled(const DueRecord& record) {
  if (pieces_.is_empty()) return;
  for (const Sequence other : pieces_.remove(record.sequence)) {
    for (Records* records : {&parked_, &in_flight_}) {
      const auto found = records->find(place_of({other, record.priority}));
      if (found == records->end() || found->second.blocks || found->second.failures.rejections > 0) continue;
      const std::string_view code = found->second.failures.code;
      const bool was_cut = code == "no_answer" || code == "unreachable";
      if (code == "pieces_missing" || (was_cut && !link_.is_metered())) found->second.failures = {};
    }
  }
}

// What a record takes of the window for reading ahead. Where records go in parts, a very large one waits without its
// payload, so that those behind it are read too. It still counts, because reading it takes time.
std::size_t Backlog::weight(const DueRecord& record) const {
  if (link_.resumable() == nullptr || record.bytes <= kFullWeightBytes) return record.bytes;
  return std::min(std::max(kFullWeightBytes, record.bytes / kWeightDivisor), window().bytes / 2);
}

bool Backlog::has_reduced_weight() const {
  return std::ranges::any_of(usage_, [](const Usage& usage) { return usage.weight < usage.bytes; });
}

void Backlog::count(const TrackedRecord& pending, bool add) {
  Usage& usage = usage_.at(place_of(pending.mark()).first);
  const DueRecord& record = pending.record;
  usage = add ? Usage{usage.records + 1, usage.bytes + record.bytes, usage.weight + weight(record)}
              : Usage{usage.records - 1, usage.bytes - record.bytes, usage.weight - weight(record)};
}

Backlog::Records::iterator Backlog::erase(Records::iterator at) {
  if (at->second.parked) return parked_.erase(at);
  count(at->second, false);
  return ready_.erase(at);
}

// For a record that will not be sent from here.
void Backlog::forget(TrackedRecord& pending) {
  const auto lane = find_lane(lanes_, pending.record);
  const bool blocks = pending.blocks;
  const Mark mark = pending.mark();
  if (lane != lanes_.end()) lane->second.release_test(pending);
  has_unread_ = true;  // there is room again
  messages_.remove(mark.sequence);
  erase((pending.parked ? parked_ : ready_).find(place_of(mark)));
  if (lane != lanes_.end() && lane->second.run()) return leave_run(lane, mark, blocks);
  if (blocks && lane != lanes_.end()) release_lane(lane);
}

void Backlog::offer(DueRecord&& record) {
  if (is_tracked({record.sequence, record.priority}) ||
      untracked_.contains(Mark{record.sequence, record.priority}.position()))
    return;
  if (!keeps_order(record) && link_.leaves_to_stick(record)) return skip(on_stick_, record.sequence);
  const Lane* lane = lane_of(record);
  if (lane != nullptr && lane->oldest() && lane->oldest()->sequence == record.sequence) return;
  if (is_urgent(record) && (lane == nullptr || (record.sequence > lane->last() && !lane->refuses_subject())))
    urgent_news_ = true;
  place(describe(std::move(record)));
}

void Backlog::place(TrackedRecord&& pending) {
  if (Lane* lane = lane_of(pending.record)) {
    const bool is_newest = pending.record.sequence > lane->last();
    lane->skip(pending.mark());
    lane->note_credentials(pending.credentials);
    pending.was_skipped = true;
    if (lane->oldest()) {
      if (is_newest) note_newest(*lane, pending);
      return dormant_.refresh(pending.record);
    }
    if (!keeps_order(pending.record)) keep_for_test(*lane, std::move(pending), is_newest);
    return;
  }
  if (weight(pending.record) < pending.record.bytes && has_reduced_weight()) pending.unload();
  count(pending, true);
  const Place at = place_of(pending.mark());
  TrackedRecord& ready = ready_.emplace_hint(ready_.end(), at, std::move(pending))->second;
  if (!keeps_order(ready.record)) skip_if_over_budget(ready);
}

void Backlog::skip(Skipped& group, Sequence sequence) {
  if (group.first == 0) group = {sequence, clock_.monotonic(), spool_.removals(), link_.stick_releases()};
  group.first = std::min(group.first, sequence);
  ++group.records;
}

bool Backlog::skip_if_over_budget(TrackedRecord& pending) {
  const DueRecord& record = pending.record;
  if (link_.fit(record.bytes, is_urgent(record)) == BudgetFit::fits) {
    // D14. The last few bytes of a budget are not worth passing a small record, which may be of the same subject.
    const std::size_t skipped = over_budget(false).smallest;
    if (!pending.is_state || is_urgent(record) || skipped == 0 || skipped >= kLargeRecordBytes ||
        record.sequence < over_budget_.first || link_.fit(skipped, false) == BudgetFit::never)
      return false;
    skip(over_budget_, record.sequence);
    forget(pending);
    return true;
  }
  // Records in flight are paid for in advance, and usually cost less.
  if (in_flight_.size() + landed_.size() > 0 && !pending.is_large()) return false;
  if (keeps_order(record)) {
    TrackedRecord blocker = std::move(pending);
    erase(ready_.find(place_of(blocker.mark())));
    hold_lane(subject_lane(blocker.record))->block(blocker);
    park(std::move(blocker));
    return true;
  }
  skip(over_budget_, record.sequence);
  Sizes& sizes = over_budget_sizes_.at(is_urgent(record) ? 1 : 0);
  sizes = {sizes.smallest == 0 ? record.bytes : std::min(sizes.smallest, record.bytes),
           std::max(sizes.largest, record.bytes)};
  forget(pending);
  return true;
}

// D14. While the lane has other untried records, its test is the last but one, so that the last keeps its place.
void Backlog::keep_for_test(Lane& lane, TrackedRecord pending, bool is_newest) {
  lane.count_untried(pending.record.priority);
  if (!is_newest) {
    const TrackedRecord* kept = find_parked(lane.newest());
    if (kept != nullptr && !kept->has_successor && kept->record.sequence > pending.record.sequence &&
        share_last_state(*kept, pending))
      drop_if_untried(kept->mark());
    return;
  }
  if (pending.is_state && lane.untried(pending.record.priority) > 1) {
    if (TrackedRecord* kept = find_parked(lane.newest()); kept != nullptr && share_last_state(*kept, pending))
      kept->has_successor = true;
    const std::unique_ptr<TrackedRecord> before = lane.exchange_last(pending);
    if (!before || !share_last_state(*before, pending) || is_tracked(before->mark())) return;
    pending = std::move(*before);
    pending.has_successor = true;
  }
  lane.choose_newest(keep_as_newest(lane.newest(), std::move(pending)));
}

// An urgent record is replaced only by another.
Mark Backlog::keep_as_newest(std::optional<Mark> newest, TrackedRecord pending) {
  if (newest) {
    const auto before = parked_.find(place_of(*newest));
    const bool waits = before != parked_.end() && before->second.is_untried();
    if (waits && is_urgent(before->second.record) && !is_urgent(pending.record)) return *newest;
    drop_if_untried(*newest);
  }
  const Mark mark = pending.mark();
  pending.is_newest = true;
  park(std::move(pending));
  return mark;
}

// The cursor comes by it again, or it counts as skipped in its lane.
void Backlog::drop_if_untried(Mark mark) {
  const auto found = parked_.find(place_of(mark));
  if (found == parked_.end() || !found->second.is_untried()) return;
  if (Lane* lane = lane_of(found->second.record)) {
    lane->return_to(mark.sequence);
    // Its tests must not reach the newest record before this one (D14).
    if (!lane->oldest()) lane->continue_search_at(std::min(lane->search_from(), mark.sequence));
  } else {
    read_again(mark.sequence);
  }
  parked_.erase(found);
}

void Backlog::drop_payloads() {
  for (auto& [place, pending] : ready_) pending.unload();
  for (auto& [place, pending] : parked_) pending.unload();
}

void Backlog::pause() {
  drop_payloads();
  if (fresh_) fresh_->update(spool_.next_sequence(), {}, window().bytes, true);
}

// Each priority has a window of its own, so several together may hold too many payloads. The last in order lose theirs.
void Backlog::limit_payloads() {
  const std::size_t most = window().bytes + window().bytes / 2;
  if (window_bytes() <= most) return;
  std::size_t bytes = bytes_in_flight_;
  for (auto& [place, pending] : ready_) {
    const bool is_only = bytes == 0;
    bytes += weight(pending.record);
    if (bytes > most && !is_only) pending.unload();
  }
}

void Backlog::send(TrackedRecord& pending) {
  if (pending.parked) count(pending, true);
  const std::size_t since_piece = bytes_since_piece_ + std::max(pending.record.bytes, kLargeRecordBytes);
  bytes_since_piece_ = pieces_.is_empty() || pieces_.is_data(pending.record.sequence) ? 0 : since_piece;
  batch_has_retries_ = batch_has_retries_ || !pending.is_untried();
  pending.in_parts = link_.goes_in_parts(pending.record.bytes);
  (pending.in_parts ? bytes_in_transfers_.at(is_urgent(pending.record) ? 1 : 0) : bytes_in_flight_) +=
      pending.record.bytes;
  if (pending.parked) retries_in_flight_.insert(place_of(pending.mark()));
  if (keeps_order(pending.record)) subjects_in_flight_.insert(subject_key(pending.record));
  if (keeps_order(pending.record) && pending.parked) subjects_in_retry_.insert(subject_key(pending.record));
  in_flight_.insert(in_flight_.end(), extract_record(pending.parked ? parked_ : ready_, place_of(pending.mark())));
}

std::size_t Backlog::land(TrackedRecord& pending) {
  count(pending, false);
  (pending.in_parts ? bytes_in_transfers_.at(is_urgent(pending.record) ? 1 : 0) : bytes_in_flight_) -=
      pending.record.bytes;
  retries_in_flight_.erase(place_of(pending.mark()));
  if (keeps_order(pending.record)) subjects_in_flight_.erase(subjects_in_flight_.find(subject_key(pending.record)));
  subjects_in_retry_.erase(subject_key(pending.record));
  pending.unload();
  if (dormant_.find(pending.record) != nullptr) wake(dormant_.take(pending.record));
  landed_.push_back(extract_record(in_flight_, place_of(pending.mark())));
  return landed_.size() - 1;
}

// A test may have ended in another lane than the one that it began in.
void Backlog::end_batch() {
  landed_.clear();
  batch_has_retries_ = false;
  for (auto& [name, lane] : lanes_) lane.end_test();
}

void Backlog::put_back(TrackedRecord pending) {
  if (pending.parked) return park(std::move(pending));
  place(std::move(pending));
}

bool Backlog::put_back_if_joined(const TrackedRecord& pending) {
  if (!options_.joins_subjects || pending.parked) return false;
  const auto has_earlier = [&](const Records& records) {
    return std::any_of(records.begin(), records.lower_bound(place_of(pending.mark())), [&](const auto& entry) {
      return subject_key(entry.second.record) == subject_key(pending.record);
    });
  };
  if (lane_of(pending.record) == nullptr && !has_earlier(in_flight_) && !has_earlier(ready_)) return false;
  const Sequence sequence = pending.record.sequence;
  if (sequence <= put_back_until_) singly_until_ = std::max(singly_until_, sequence);
  put_back_until_ = std::max(put_back_until_, sequence);
  place(TrackedRecord(pending));
  return true;
}

void Backlog::park(TrackedRecord pending) {
  pending.parked = true;
  // One that was just read for a test is about to be sent.
  if (pending.is_newest || pending.is_returning || pending.is_large()) pending.unload();
  const Place at = place_of(pending.mark());
  parked_.emplace(at, std::move(pending));
  if (parked_.size() > window().held + 2 * lanes_.size() + kReturnTogether) untrack_one();
}

void Backlog::park_ready(TrackedRecord& pending) {
  TrackedRecord moved = std::move(pending);
  erase(ready_.find(place_of(moved.mark())));
  has_unread_ = true;
  park(std::move(moved));
}

// The one with the longest wait goes, but urgent records last, and large ones, whose wait protects the budget.
// With keep_order it is the newest, which is needed last.
void Backlog::untrack_one() {
  const TrackedRecord* chosen = nullptr;
  const auto rank = [&](const TrackedRecord& one) {
    return std::tuple(!is_urgent(one.record), !one.is_large(), one.failures.rejections == 0,
                      keeps_order(one.record) ? one.record.sequence : 0, one.failures.backoff_until);
  };
  for (const auto& [place, pending] : parked_) {
    if (pending.blocks || pending.is_returning || pending.is_untried()) continue;
    if (chosen != nullptr && rank(pending) <= rank(*chosen)) continue;
    const RejectedRun* run = run_of(pending.record);
    if (run == nullptr || run->oldest != pending.mark()) chosen = &pending;
  }
  if (chosen == nullptr) return;
  const Mark mark = chosen->mark();
  if (RejectedRun* run = run_of(chosen->record); run != nullptr && RejectedRun::is_member(*chosen))
    run->first_untracked = std::min(run->first_untracked, mark.sequence);
  Lane* lane = keeps_order(chosen->record) ? nullptr : lane_of(chosen->record);
  if (lane != nullptr) {
    lane->skip(mark);
    if (lane->oldest()) lane->take_back(mark, true);
  } else if (mark.sequence <= cursor_.after.at(mark.priority)) {
    untrack(mark);
    untracked_without_strikes_ = untracked_without_strikes_ || chosen->failures.strikes == 0;
  }
  parked_.erase(place_of(mark));
}

void Backlog::untrack(Mark mark) {
  if (mark.sequence > cursor_.after.at(mark.priority)) return;
  if (untracked() == 0) {
    untracked_pause_ = {};
    untracked_from_ = untracked_count_ = 0;
    untracked_kicked_ = false;
  }
  if (!untracked_pause_.is_active()) pause_untracked();
  untracked_.insert({mark.position(), mark.position() + 1});
  ++untracked_count_;
}

void Backlog::pause_untracked() {
  const Nanoseconds wait = Backoff::ceiling(kUntrackedBackoff, untracked_pause_.failures() + 1);
  untracked_pause_.extend({}, 0, wait, clock_.monotonic());
}

Lane* Backlog::hold_lane(const LaneKey& name) {
  return lanes_.contains(name) || lanes_.size() < window().held || keeps_order(name) ? &add_lane(name) : nullptr;
}

Lane& Backlog::add_lane(const LaneKey& name) {
  if (const auto found = lanes_.find(name); found != lanes_.end()) return found->second;
  Lane& lane = lanes_.try_emplace(name, keeps_order(name)).first->second;
  const bool is_subject = name.kind == LaneKind::subject;
  for (auto at = ready_.begin(); at != ready_.end();) {
    const DueRecord& record = at->second.record;
    const bool is_member = (!is_subject || name.name.starts_with(record.order_subject())) && lane_of(record) == &lane;
    if (!is_member) {
      ++at;
      continue;
    }
    TrackedRecord member = std::move(at->second);
    at = erase(at);
    place(std::move(member));
  }
  has_unread_ = true;
  return lane;
}

void Backlog::release_lane(Lanes::iterator lane) {
  std::erase_if(parked_, [&](const auto& entry) {
    const TrackedRecord& pending = entry.second;
    if (!pending.is_untried() || lane_of(pending.record) != &lane->second) return false;
    read_again(pending.record.sequence);
    return true;
  });
  if (lane->second.first() != 0) read_again(lane->second.first());
  if (lane->second.refuses_subject() && std::exchange(lacked_lanes_, false)) untracked_pause_.skip(true);
  // The quiet subjects may have found a reader or lost their records too. Those that this wakes do not repeat it.
  const bool has_waited = lane->second.test_at() > lane->second.pause().asked_until();
  if (has_waited && may_be_quiet(lane->second, *this, link_)) {
    for (auto& [name, other] : lanes_) other.pause().skip(false);
    dormant_.skip_waits(false);
  }
  lanes_.erase(lane);
}

// What failed only together with the whole target is tried at once.
void Backlog::note_recovery(bool from_outage) {
  if (newest_) drop_if_untried(*newest_);
  newest_.reset();
  // Little is read during an outage. The rest should come before a large retry.
  if (from_outage) has_unread_ = is_rewound_ = true;
  for (auto& [name, lane] : lanes_) {
    if (!lane.is_proven()) lane.pause().skip(false);
    if (!lane.is_proven() && from_outage) lane.pause() = {};
  }
  if (untracked_from_ == 0 && std::exchange(untracked_without_strikes_, false)) untracked_pause_.skip(true);
}

void Backlog::read_again(Sequence from) {
  for (Sequence& after : cursor_.after) after = std::min(after, std::max<Sequence>(from, 1) - 1);
  has_unread_ = is_rewound_ = true;
}

}  // namespace holdfast
