// The part of Backlog that reads the spool.
#include <algorithm>
#include <limits>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "crypto/digest.h"
#include "forwarder/delivery/backlog/backlog.h"
#include "forwarder/delivery/backlog/record_limit.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/otlp_path.h"
#include "forwarder/encoding/record_order.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/producer_request.h"

namespace holdfast {
namespace {

constexpr std::size_t kFewRecords = 2;
constexpr int kSearchesPerRead = 64;         // single records, in search of one for a lane's test
constexpr std::size_t kLongestSearch = 512;  // records that are read together, in search of the oldest of subjects
constexpr std::size_t kLongestSearchForTest = 2048;  // records; it finds a test among a thousand subjects
constexpr std::size_t kListedPieces = 1024;          // 8 GiB
constexpr std::size_t kMostPieceOverhead = 64U << 10;
constexpr Sequence kBeyondAll = Sequence{1} << 62;
// Some skipped records may have been removed. Finding out means reading all of them again.
constexpr Nanoseconds kRecheckPerRecord = std::chrono::seconds(10), kLongestRecheck = std::chrono::hours(1);
constexpr Nanoseconds kLongAgo = std::chrono::days(365);

// The spool never rewinds it.
DueCursor fixed_cursor(Sequence after) {
  DueCursor cursor;
  cursor.generation = std::numeric_limits<std::uint64_t>::max();
  cursor.after.fill(after);
  return cursor;
}

// It reads only this priority.
DueCursor cursor_from(Mark first) {
  DueCursor cursor = fixed_cursor(kBeyondAll);
  cursor.after.at(first.priority) = std::max<Sequence>(first.sequence, 1) - 1;
  return cursor;
}

}  // namespace

Result<std::vector<DueRecord>> Backlog::due(Drain drain, DueCursor& cursor, std::size_t records, std::size_t bytes) {
  auto found = spool_.due(options_.number, drain, cursor, records, bytes);
  if (found.ok() && window().limit != nullptr) HOLDFAST_TRY(window().limit->apply(*found, cursor));
  if (found.ok() && options_.on_read) std::ranges::for_each(*found, options_.on_read);
  if (!found.ok()) return found;
  for (DueRecord& record : *found) {
    take_order_header(record);
    if (sends_objects()) record.shared_order.clear();
    record.has_query_lane = !keeps_order(record) && !reading_query(record.envelope).empty();
    if (sends_objects() || !keeps_order(record)) continue;
    has_ordered_records_ = true;
    // D12. OTLP does not allow a retry after such answers, and all producers share the subject of a path.
    if (!window().judges_records && is_otlp_path(producer_path(record.envelope)))
      record.shared_order = '*' + record.envelope.subject;
    if (options_.is_relayed_request && options_.is_relayed_request(record.envelope))
      record.shared_order = '*' + record.envelope.source;
  }
  if (sends_objects()) return found;
  std::erase_if(*found, [this](const DueRecord& record) {
    const std::optional<Nanoseconds> deadline = times_.deadline_of(record);
    return deadline && messages_.holds_back(record, *deadline);
  });
  return found;
}

// Reads on if a record cannot be opened.
Result<std::optional<DueRecord>> Backlog::first_due(DueCursor cursor) {
  for (;;) {
    const auto before = cursor.after;
    auto found = due(Drain::fifo, cursor, 1, window().bytes);
    if (!found.ok()) return found.error();
    if (!found->empty()) return std::optional(std::move(found->front()));
    if (cursor.after == before) return std::optional<DueRecord>();
  }
}

// A record of unknown age may have waited long.
TrackedRecord Backlog::describe(DueRecord&& record) {
  pieces_.note_read(record);
  const Nanoseconds age = times_.age_of(record).value_or(kLongAgo);
  TrackedRecord pending{std::move(record)};
  pending.accepted_at = clock_.monotonic() - std::min(age, kLongAgo);
  pending.round = round_;
  for (const Header& header : pending.record.envelope.headers) {
    if (is_relayed_request(pending.record) && is_stored_credential(header))
      pending.credentials ^= crc32c(as_bytes(header.value));
  }
  const Nanoseconds expiry = options_.expire_after ? options_.expire_after(pending.record) : Nanoseconds(0);
  if (expiry > Nanoseconds(0)) {
    const bool age_is_known = pending.record.sequence >= first_of_run_ || times_.is_of_this_boot(pending.record) ||
                              (clock_.wall().trusted && pending.record.clock_trusted);
    // The second half of its time is for the transfer and for retries.
    pending.send_by = pending.accepted_at + (age_is_known ? expiry / 2 : Nanoseconds(0));
  }
  pending.deadline = times_.deadline_of(pending.record);
  if (pending.deadline) pending.send_by = pending.accepted_at;  // neither gathering nor clock_wait applies
  pending.is_state =
      !keeps_order(pending.record) && !fresh_ && !pending.deadline && may_be_state(pending.record.envelope);
  return pending;
}

// A priority's room is what the priorities above it and its own records leave, so a backlog never hides an alarm (D2).
Backlog::Room Backlog::room(std::size_t ordinary_limit) const {
  const bool by_priority = window().drain == Drain::priority;
  Room room;
  Usage used;
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    used = {used.records + usage_.at(priority).records, used.bytes + usage_.at(priority).weight};
    const std::size_t limit = by_priority && priority <= kUrgentPriority ? window().records : ordinary_limit;
    if (seeks_small_) used = {ready_.size() < window().held ? 0 : limit, 0};
    if (used.records >= limit || used.bytes >= window().bytes) break;
    room = {static_cast<Priority>(priority + 1), limit - used.records, window().bytes - used.bytes};
  }
  return room;
}

Result<void> Backlog::read(Reading reading, int turns) {
  ordinary_limit_ = reading.needs_few ? std::min(kFewRecords, window().records) : window().records;
  reconsider_skipped();
  HOLDFAST_TRY(forget_lost_pieces());
  if (std::exchange(is_rewound_, false)) drop_beyond_cursor();
  bool more = true;
  for (int turn = 0; turn < turns && more; ++turn) {
    const auto is_large = [](const auto& entry) { return entry.second.is_large(); };
    seeks_small_ = reading.seeks_small && std::ranges::all_of(ready_, is_large);
    const Result<bool> found = read_in_order(turn > 0);
    limit_payloads();
    if (!found.ok()) return found.error();
    more = *found;
  }
  has_unread_ = more || is_rewound_;
  // By priority, an older message may still be unread.
  const bool is_cut_short = more || (reading.needs_few && room(ordinary_limit_).priorities < kPriorities);
  if (!is_cut_short || window().drain == Drain::fifo) HOLDFAST_TRY(fetch_next_message());
  if (fresh_) HOLDFAST_TRY(read_fresh(*fresh_, reading.is_outage || reads_only_urgent()));
  if (!link_.is_open()) return {};
  if (!reading.is_outage && passes_pieces() && is_full() && !reads_only_urgent()) HOLDFAST_TRY(read_behind_pieces());
  const Nanoseconds now = clock_.monotonic();
  wake_due(now);
  HOLDFAST_TRY(fetch_oldest(now));
  int searches = kSearchesPerRead;
  for (auto lane = lanes_.begin(); lane != lanes_.end();) {
    const auto current = lane++;
    if (now >= current->second.test_at()) HOLDFAST_TRY(fetch_for_lane(current, searches));
  }
  return now >= untracked_at() ? fetch_untracked() : Result<void>();
}

// M10. On a full disk a late message stays in the spool, as in load().
Result<void> Backlog::fetch_next_message() {
  for (const Sequence sequence : messages_.late_at(times_.hub_time())) {
    HOLDFAST_TRY(unless_full(spool_.expire(sequence)));
    messages_.remove(sequence);
  }
  if (const auto& current = messages_.current(); current && !is_tracked(current->mark)) {
    const auto gone = spool_.no_longer_due(options_.number, {&current->mark.sequence, 1});
    if (!gone.ok()) return gone.error();
    if (!gone->empty()) messages_.remove(gone->front());
  }
  for (auto next = messages_.next(); next && !messages_.current(); next = messages_.next()) {
    DueCursor cursor = cursor_from(*next);
    auto found = spool_.due(options_.number, Drain::priority, cursor, 1, window().bytes);
    if (!found.ok()) return found.error();
    messages_.remove(next->sequence);
    if (found->empty() || found->front().sequence != next->sequence) continue;
    messages_.begin_turn(found->front());
    offer(std::move(found->front()));
  }
  return {};
}

// They must not pass earlier records that are still unread (D5), and are read again in their turn.
void Backlog::drop_beyond_cursor() {
  read_behind_pieces_ = 0;
  for (auto at = ready_.begin(); at != ready_.end();) {
    const Mark mark = at->second.mark();
    const bool stays = mark.sequence <= cursor_.after.at(mark.priority) || (fresh_ && fresh_->is_fresh(mark.sequence));
    at = stays ? std::next(at) : erase(at);
  }
}

// Once it is known that records wait, there is no use in reading more that the budget has no room for.
bool Backlog::reads_only_urgent() const {
  return !is_empty() && link_.fit(0, false) != BudgetFit::fits;
}

// Returns whether there may be more.
Result<bool> Backlog::read_in_order(bool may_be_many) {
  Room room = this->room(ordinary_limit_);
  const std::size_t most_dormant = kSubjectsPerHeld * window().held;
  // With keep_order, every further subject might need a lane.
  const bool has_no_lane_left =
      has_ordered_records_ && (lanes_.size() >= window().held || dormant_.size() >= most_dormant);
  if (reads_only_urgent() || has_no_lane_left)
    room.priorities = std::min<Priority>(room.priorities, kUrgentPriority + 1);
  const bool has_none_for_urgent = lanes_.size() >= 2 * window().held + window().records ||
                                   dormant_.size() >= most_dormant + window().held + window().records;
  lacked_room_ = room.priorities < kPriorities;
  if (room.priorities == 0 || (has_ordered_records_ && has_none_for_urgent)) return false;
  DueCursor cursor = cursor_;
  std::fill(cursor.after.begin() + room.priorities, cursor.after.end(), kBeyondAll);
  const auto before = cursor.after;
  // Asking for one record leaves the spool's cache of the other priorities in place.
  auto found = due(window().drain, cursor, lacked_room_ && !may_be_many ? 1 : room.records, room.bytes);
  if (!found.ok()) return found.error();
  const bool was_rewound = std::exchange(cursor_.generation, cursor.generation) != cursor.generation;
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    if (cursor.after.at(priority) != kBeyondAll) cursor_.after.at(priority) = cursor.after.at(priority);
  }
  if (was_rewound) drop_beyond_cursor();
  for (DueRecord& record : *found) offer(std::move(record));
  // Records that cannot be opened are passed over, so only a cursor that stands still means that there are none.
  return !found->empty() || cursor.after != before;
}

// Fresh records may be read into a full window.
Result<void> Backlog::read_fresh(FreshShare& fresh, bool is_outage) {
  const auto count_unsent = [&] {
    FreshShare::Unsent unsent;
    for (const auto& [place, pending] : ready_) fresh.count(pending.record, unsent);
    return unsent;
  };
  const std::size_t most = std::max(window().records / 2, 2 * FreshShare::kNewestKept), most_bytes = window().bytes / 2;
  fresh.update(spool_.next_sequence(), count_unsent(), most_bytes, is_outage);
  drop_beyond_cursor();
  const FreshShare::Unsent unsent = count_unsent();
  if (is_outage || unsent.fresh >= most || unsent.fresh_bytes >= most_bytes) return {};
  auto found = due(window().drain, fresh.cursor(), most - unsent.fresh, most_bytes - unsent.fresh_bytes);
  if (!found.ok()) return found.error();
  for (DueRecord& record : *found) offer(std::move(record));
  return {};
}

// D11. While data pieces fill the window, other records are read into half a window of their own.
Result<void> Backlog::read_behind_pieces() {
  std::optional<Priority> of_piece;
  Usage used;
  for (const Records* records : {&ready_, &in_flight_}) {
    for (const auto& [place, pending] : *records) {
      if (pieces_.is_data(place.second)) {
        of_piece = pending.record.priority;
      } else {
        used = {used.records + 1, used.bytes + pending.record.bytes};
      }
    }
  }
  const Usage most{(window().records + 1) / 2, window().bytes / 2};
  const auto has_room = [&] { return used.records < most.records && used.bytes < most.bytes; };
  if (!of_piece || !has_room()) return {};

  const bool by_priority = window().drain == Drain::priority;
  const Mark earlier = Mark::at(read_behind_pieces_);
  Sequence last = by_priority && earlier.priority != *of_piece ? 0 : earlier.sequence;
  const auto pass = [&](Sequence sequence) {
    last = sequence;
    read_behind_pieces_ = Mark{last, *of_piece}.position();
  };
  enum class Ending : std::uint8_t { nothing, piece, other };
  const auto read_next = [&](std::size_t records) -> Result<Ending> {
    DueCursor cursor = by_priority ? cursor_from({last + 1, *of_piece}) : fixed_cursor(last);
    for (Priority priority = 0; priority < kPriorities; ++priority)
      cursor.after.at(priority) = std::max(cursor.after.at(priority), cursor_.after.at(priority));
    auto found = due(Drain::fifo, cursor, std::min(records, most.records - used.records), most.bytes - used.bytes);
    if (!found.ok()) return found.error();
    if (found->empty()) return Ending::nothing;
    pass(found->back().sequence);
    const Ending ending = is_piece(found->back().envelope) ? Ending::piece : Ending::other;
    for (DueRecord& record : *found) {
      if (is_piece(record.envelope)) continue;
      used = {used.records + 1, used.bytes + record.bytes};
      offer(std::move(record));
    }
    return ending;
  };
  Result<Ending> ending = Ending::other;
  while (ending.ok() && *ending == Ending::other && has_room()) ending = read_next(most.records);
  if (!ending.ok()) return ending.error();
  if (*ending != Ending::piece || last + 1 >= spool_.next_sequence()) return {};

  // Further pieces are passed by their size, because opening them all would take minutes.
  const auto listed = spool_.list(last, kListedPieces);
  if (!listed.ok()) return listed.error();
  const auto is_passed = [&](const RecordSummary& record) {
    return (record.size >= kPieceBytes && record.size <= kPieceBytes + kMostPieceOverhead) ||
           std::ranges::count(record.waiting, options_.number) == 0 || (by_priority && record.priority != *of_piece);
  };
  for (auto at = listed->begin(); at != listed->end(); ++at) {
    if (at->sequence <= last) continue;
    if (is_passed(*at)) {
      pass(at->sequence);
      continue;
    }
    if (!has_room()) break;
    ending = read_next(static_cast<std::size_t>(std::find_if(at, listed->end(), is_passed) - at));
    if (!ending.ok()) return ending.error();
    if (*ending != Ending::other) break;
  }
  return {};
}

bool Backlog::skipped_record_fits() const {
  const auto fits = [&](bool urgent) {
    return over_budget(urgent).smallest > 0 && link_.fit(over_budget(urgent).smallest, urgent) == BudgetFit::fits;
  };
  return fits(false) || fits(true);
}

void Backlog::reconsider_skipped() {
  if (!link_.is_open()) return;
  const auto may_be_gone = [&](const Skipped& group) {
    return group.removals != spool_.removals() &&
           clock_.monotonic() - group.since >= std::min(group.records * kRecheckPerRecord, kLongestRecheck);
  };
  if (over_budget_.first != 0 && (skipped_record_fits() || may_be_gone(over_budget_))) {
    read_again(std::exchange(over_budget_, {}).first);
    over_budget_sizes_ = {};
  }
  const std::uint64_t releases = link_.stick_releases();
  if (on_stick_.first == 0) return;
  if (!link_.is_metered() || releases != on_stick_.releases || may_be_gone(on_stick_))
    read_again(std::exchange(on_stick_, {}).first);
}

// Not if its next test is certain to use its newest record.
bool Backlog::needs_next(const Lane& lane) const {
  const auto newest = lane.newest() ? parked_.find(place_of(*lane.newest())) : parked_.end();
  const bool has_newest = newest != parked_.end() && newest->second.is_untried();
  return lane.can_supply_next() && !(has_newest && prefers_newest(lane.pause()) && !link_.is_metered());
}

Nanoseconds Backlog::next_fetch() const {
  Nanoseconds next = untracked_at();
  for (const auto& [name, lane] : lanes_) {
    if (needs_next(lane) || needs_oldest(lane) || needs_newest(lane)) next = std::min(next, lane.test_at());
  }
  if (!dormant_.empty() && subjects_awake() < kMostAwake) next = std::min(next, dormant_.next_due());
  return next;
}

// Replaces the oldest records of held subjects after their removal. One pass through the spool serves all of them.
Result<void> Backlog::fetch_oldest(Nanoseconds now) {
  const auto is_due = [&](const Lane& lane) { return needs_oldest(lane) && now >= lane.test_at(); };
  for (std::size_t count = 1; count <= std::min(kLongestSearch, window().records); count *= 2) {
    Sequence from = kBeyondAll;
    for (auto next = lanes_.begin(); next != lanes_.end();) {
      const auto held = next++;
      Lane& lane = held->second;
      if (!is_due(lane)) continue;
      lane.search_at_least_from(std::max(lane.first(), Sequence{1}));
      if (lane.search_from() > lane.last()) {
        release_lane(held);
      } else {
        from = std::min(from, lane.search_from());
      }
    }
    if (from == kBeyondAll) break;
    DueCursor cursor = fixed_cursor(from - 1);
    auto found = due(Drain::fifo, cursor, count, window().bytes / 2);
    if (!found.ok()) return found.error();
    for (DueRecord& record : *found) {
      const auto held = find_subject(lanes_, record);
      if (held == lanes_.end() || lane_of(record) != &held->second) continue;
      Lane& lane = held->second;
      if (!is_due(lane) || record.sequence < lane.search_from()) continue;
      TrackedRecord oldest = describe(std::move(record));
      lane.replace_oldest(oldest.mark());
      oldest.was_skipped = true;
      if (!is_tracked(oldest.mark())) park(std::move(oldest));
    }
    const Sequence reached = std::ranges::max(cursor.after);
    for (auto& [name, lane] : lanes_) {
      if (is_due(lane)) lane.search_at_least_from((reached < from ? lane.last() : reached) + 1);
    }
  }
  return {};
}

Result<void> Backlog::fetch_newest_of(Lane& lane) {
  const Mark mark = lane.newest().value_or(Mark{});
  auto read = first_due(cursor_from(mark));
  if (!read.ok()) return read.error();
  std::optional<DueRecord>& found = *read;
  lane.choose_newest(std::nullopt);
  if (!found || found->sequence != mark.sequence || link_.leaves_to_stick(*found)) return {};
  TrackedRecord newest = describe(std::move(*found));
  newest.was_skipped = true;
  lane.choose_newest(keep_as_newest(std::nullopt, std::move(newest)));
  return {};
}

// Parks the lane's first untried record, so that its tests advance through it (D1).
Result<void> Backlog::fetch_for_lane(Lanes::iterator held, int& searches) {
  Lane& lane = held->second;
  if (lane.oldest()) return needs_newest(lane) ? fetch_newest_of(lane) : Result<void>();
  if (lane.keeps_order() && held->first.kind == LaneKind::site) {  // see Blame::pass_over_site()
    release_lane(held);
    return {};
  }
  for (; searches > 0 && needs_next(lane); --searches) {
    auto read = first_due(fixed_cursor(std::max(lane.search_from(), lane.first()) - 1));
    if (!read.ok()) return read.error();
    std::optional<DueRecord>& found = *read;
    lane.continue_search_at((found ? found->sequence : lane.last()) + 1);
    if (!found || lane_of(*found) != &lane) continue;
    TrackedRecord next = describe(std::move(*found));
    if (is_tracked(next.mark()) || untracked_.contains(next.mark().position())) continue;
    lane.take_next(next);
    park(std::move(next));
  }
  if (lane.can_supply_next() || lane.in_test() || lane.is_blocked()) return {};
  const auto is_member = [&](const auto& entry) { return lane_of(entry.second.record) == &lane; };
  if (std::ranges::none_of(parked_, is_member) && std::ranges::none_of(in_flight_, is_member)) release_lane(held);
  return {};
}

// Looks further and further back, because other targets' records and other subjects lie in between. It reads no more
// bytes than a window holds.
Result<std::optional<TrackedRecord>> Backlog::find_newest_test() {
  const Sequence end = spool_.next_sequence();
  Usage read;
  std::optional<TrackedRecord> test;
  for (Sequence back = 1; !test; back = std::min(back * 4, end - 1)) {
    std::map<std::tuple<std::string, std::string, Priority>, TrackedRecord> last;
    std::optional<TrackedRecord> newest;
    for (Sequence after = end - back - 1; after < end - 1;) {
      auto found = first_due(fixed_cursor(after));
      if (!found.ok()) return found.error();
      std::optional<DueRecord>& record = *found;
      if (!record) break;
      after = record->sequence;
      read = {read.records + 1, read.bytes + record->bytes};
      if (read.records > kLongestSearchForTest || read.bytes > window().bytes + record->bytes) return test;
      if (keeps_order(*record)) continue;
      newest = describe(std::move(*record));
      newest->unload();
      if (!newest->is_state) test = newest;
      const DueRecord& next = newest->record;
      const auto [before, is_first] =
          last.try_emplace({next.envelope.subject, std::string(relayed_site(next)), next.priority}, *newest);
      if (is_first || !share_last_state(before->second, *newest)) continue;
      test = std::exchange(before->second, *newest);
      test->has_successor = true;
    }
    // The scheduler sees the predecessors that have been read.
    if (!test && (back == end - 1 || (newest && end - back - 1 <= cursor_.after.at(newest->record.priority))))
      return newest;
  }
  return test;
}

Result<void> Backlog::fetch_newest() {
  const std::pair search(spool_.next_sequence(), round_);
  if (search.first <= 1 || std::exchange(searched_newest_, search) == search) return {};
  auto found = find_newest_test();
  if (!found.ok()) return found.error();
  std::optional<TrackedRecord>& newest = *found;
  if (!newest) return {};
  const Mark mark = newest->mark();
  if (const auto ready = ready_.find(place_of(mark)); ready != ready_.end()) {
    ready->second.is_newest = true;
    ready->second.has_successor = newest->has_successor;
  }
  const bool is_unread = mark.sequence > cursor_.after.at(mark.priority) && !is_tracked(mark);
  if (is_unread && lane_of(newest->record) == nullptr) newest_ = keep_as_newest(newest_, *std::move(newest));
  return {};
}

Nanoseconds Backlog::untracked_at() const {
  if (untracked() == 0) return kNever;
  const auto returning = std::ranges::count_if(parked_, [](const auto& entry) { return entry.second.is_returning; });
  if (std::cmp_greater(returning, kReturnTogether / 2)) return kNever;
  return untracked_from_ != 0 ? Nanoseconds(0) : untracked_pause_.end(Urgency::ordinary);
}

Result<void> Backlog::fetch_untracked() {
  const auto range = std::ranges::upper_bound(untracked_.ranges(), untracked_from_, {}, &RangeSet::Range::end);
  if (range == untracked_.ranges().end()) {
    untracked_from_ = 0;
    untracked_kicked_ = false;
    pause_untracked();
    return {};
  }
  const std::uint64_t first = std::max(untracked_from_, range->first), end = range->end;
  const Priority priority = Mark::at(first).priority;
  DueCursor cursor = cursor_from(Mark::at(first));
  const auto most = static_cast<std::size_t>(std::min<std::uint64_t>(kReturnTogether / 2, end - first));
  auto found = due(Drain::fifo, cursor, most, window().bytes / 2);
  if (!found.ok()) return found.error();
  const std::uint64_t reached = Mark{cursor.after.at(priority), priority}.position();
  untracked_from_ = reached < first ? end : std::min(end, reached + 1);
  untracked_.erase({first, untracked_from_});
  for (DueRecord& record : *found) {
    const Mark mark{record.sequence, record.priority};
    if (mark.position() >= end || is_tracked(mark)) continue;
    untracked_count_ -= std::min<std::size_t>(untracked_count_, 1);
    TrackedRecord pending = describe(std::move(record));
    // A range may include records that have not failed. They keep their order.
    if (Lane* lane = lane_of(pending.record)) {
      lane->skip(pending.mark());
      dormant_.refresh(pending.record);
      continue;
    }
    pending.is_returning = true;
    pending.failures = {.attempts = kQuickAttempts, .strikes = 1, .code = "refused", .kicked = untracked_kicked_};
    park(std::move(pending));
  }
  return {};
}

Result<bool> Backlog::load(TrackedRecord& pending) {
  DueRecord& record = pending.record;
  if (pending.deadline && clock_.monotonic() >= times_.late_at(pending)) {  // (M4)
    // On a full disk it stays in the spool until it is read again, because other records must go on.
    HOLDFAST_TRY(unless_full(spool_.expire(record.sequence)));
    forget(pending);
    return false;
  }
  if (!pending.loaded) {
    DueCursor cursor = cursor_from(pending.mark());
    auto found = due(Drain::priority, cursor, 1, window().bytes);
    if (!found.ok()) return found.error();
    if (found->empty() || found->front().sequence != record.sequence) {
      forget(pending);
      return false;
    }
    record.envelope.payload = std::move(found->front().envelope.payload);
    record.envelope.headers = std::move(found->front().envelope.headers);
    // An earlier attempt may have corrected these.
    record.envelope.origin.timestamp_ns = found->front().envelope.origin.timestamp_ns;
    record.envelope.reading = found->front().envelope.reading;
    record.accepted_wall_ns = found->front().accepted_wall_ns;
    record.clock_trusted = found->front().clock_trusted;
    pending.loaded = true;
  }
  if (keeps_order(record) || !link_.leaves_to_stick(record)) return true;
  skip(on_stick_, record.sequence);
  forget(pending);
  return false;
}

Result<void> Backlog::stamp(TrackedRecord& pending) {
  const std::int64_t as_read = pending.record.accepted_wall_ns;
  HOLDFAST_TRY(times_.stamp(pending.record));
  if (options_.on_read && pending.record.accepted_wall_ns != as_read) options_.on_read(pending.record);
  return {};
}

bool Backlog::waits_for_hub_clock() const {
  const auto is_held = [&](const auto& entry) { return times_.lacks_hub_clock(entry.second); };
  return std::ranges::any_of(ready_, is_held) || std::ranges::any_of(parked_, is_held);
}

bool Backlog::waits_for_time() const {
  const auto is_held = [&](const auto& entry) { return times_.holds(entry.second); };
  return times_.is_holding() && (std::ranges::any_of(ready_, is_held) || std::ranges::any_of(parked_, is_held));
}

// A damaged record leaves the spool without notice, and its file's closing piece must then report it.
Result<void> Backlog::forget_lost_pieces() {
  constexpr Nanoseconds kCheckEvery = std::chrono::seconds(10);
  if (pieces_.is_empty() || clock_.monotonic() - pieces_checked_at_ < kCheckEvery) return {};
  pieces_checked_at_ = clock_.monotonic();
  const auto gone = spool_.no_longer_due(options_.number, pieces_.sequences());
  if (!gone.ok()) return gone.error();
  for (const Sequence sequence : *gone) (void)pieces_.remove(sequence);
  return {};
}

Result<void> Backlog::forget_removed() {
  std::vector<Sequence> known = messages_.waiting();
  for (const Records* records : {&ready_, &parked_}) {
    for (const auto& [place, pending] : *records) known.push_back(place.second);
  }
  for (const auto& [name, lane] : lanes_) {
    if (lane.last() != 0) known.push_back(lane.last());
  }
  for (const Sequence sequence : pieces_.sequences()) known.push_back(sequence);
  std::ranges::sort(known);
  known.erase(std::unique(known.begin(), known.end()), known.end());
  const auto gone = spool_.no_longer_due(options_.number, known);
  if (!gone.ok()) return gone.error();
  for (const Sequence sequence : *gone) {
    messages_.remove(sequence);
    (void)pieces_.remove(sequence);
  }
  const auto is_gone = [&](Sequence sequence) { return std::ranges::binary_search(*gone, sequence); };
  for (Records* records : {&ready_, &parked_}) {
    // Forgetting one record can drop others.
    for (auto at = records->begin(); at != records->end();) {
      const Place place = at->first;
      if (is_gone(place.second)) forget(at->second);
      at = records->upper_bound(place);
    }
  }
  // The oldest records go first, so a lane that has lost its last is probably empty.
  for (auto lane = lanes_.begin(); lane != lanes_.end();) {
    const auto current = lane++;
    if (is_gone(current->second.last()) && !current->second.is_blocked() && !current->second.run())
      release_lane(current);
  }
  if (untracked() == 0 && over_budget_.first == 0 && on_stick_.first == 0 && lanes_.empty() && dormant_.empty())
    return {};
  const auto oldest = spool_.oldest_due(options_.number);
  if (!oldest.ok()) return oldest.error();
  if (oldest->has_value()) return {};
  lanes_.clear();
  dormant_ = {};
  untracked_ = {};
  over_budget_ = on_stick_ = {};
  over_budget_sizes_ = {};
  return {};
}

}  // namespace holdfast
