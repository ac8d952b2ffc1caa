#include "forwarder/delivery/clock/timekeeper.h"

#include <algorithm>

#include "forwarder/delivery/clock/clock_state.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/record/piece_header.h"
#include "spool/record_time.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kFixTolerance = std::chrono::seconds(2);
constexpr Nanoseconds kDateTolerance = std::chrono::seconds(10);
// So that two servers which disagree do not take turns. Each is asked every six hours.
constexpr Nanoseconds kDateConfirmationLasts = std::chrono::hours(24);
constexpr std::size_t kMostEstimates = 256;                                   // of a boot: 6 KiB, or years of drift
constexpr Nanoseconds kLongestClockReading = std::chrono::milliseconds(100);  // else the thread was suspended
constexpr Nanoseconds kRetryClockFileEvery = std::chrono::seconds(5);
constexpr Nanoseconds kMisdatedWarningLasts = std::chrono::minutes(10);  // once the time is known
// An outage causes so many releases, and then one per interval.
constexpr int kReleaseBurst = 16;
constexpr Nanoseconds kReleaseEvery = std::chrono::hours(1);
constexpr int kReleaseFactorBeforeFix = 4;  // so many times more while a fix is expected

// Gives a record the times that follow from what its boot has learned (D10). Pure.

// A date that differs by less does not overrule a clock that is set: it has whole seconds, arrives late, and comes from
// a server that may lack NTP itself.
constexpr Nanoseconds kToleratedClockError = std::chrono::minutes(1);

// A file was written in this boot if its time is one that the unset clock showed before the record was accepted.
// Pieces stay, because they are corrected one by one and must agree.
void correct_file_times(const BootTimes& boot, Nanoseconds booted_at, Nanoseconds boot_clock, Envelope& envelope) {
  using std::chrono::seconds;
  constexpr seconds kSlack{2};  // for the rounding of UnsetClock
  if (!boot.unset || !has_file_time(envelope) || find_header(envelope, kPieceHeader)) return;
  const Nanoseconds first = seconds(boot.unset->offset_s);
  const Nanoseconds last = first + std::min<Nanoseconds>(boot_clock, seconds(boot.unset->until_s)) + kSlack;
  const auto corrected = [&](Nanoseconds time) {
    const bool is_of_boot = time > std::max(first, Nanoseconds(0)) && time <= last && time < kEarliestTrueTime;
    return (is_of_boot ? time - first + std::chrono::round<std::chrono::milliseconds>(booted_at) : time).count();
  };
  envelope.origin.timestamp_ns = corrected(Nanoseconds(envelope.origin.timestamp_ns));
  std::string& header = std::ranges::find(envelope.headers, kModifiedHeader, &Header::name)->value;
  const std::int64_t modified = parse_time(header).value_or(0), now = corrected(Nanoseconds(modified));
  if (now != modified) header = format_time(now);
}

// Whether the estimate is about a clock that shows `wall`. It says nothing against one that has been set since.
bool overrules_clock(const ClockEstimate& estimate, Nanoseconds wall, Nanoseconds boot_clock) {
  const auto is_near = [&](Nanoseconds offset) {
    return wall > boot_clock + offset - kToleratedClockError && wall - kToleratedClockError < boot_clock + offset;
  };
  return wall < kEarliestTrueTime || (is_near(estimate.clock_offset) && !is_near(estimate.booted_at));
}

// The best that a record may get. A target that may have stored it keeps what it got then.
enum class TimeBasis : std::uint8_t { clock, estimate, fix };

// `boot_clock` is that of its acceptance. Only a fix makes the record trusted.
void correct_record(const BootTimes& boot, TimeBasis basis, Nanoseconds boot_clock, WallTime& accepted,
                    Envelope& envelope) {
  if (basis == TimeBasis::fix && !boot.fixes.empty()) {
    const auto time = boot.true_time(boot_clock);
    if (!time) return;
    correct_file_times(boot, *time - boot_clock, boot_clock, envelope);
    return correct_times(*time, accepted, envelope);
  }
  const ClockEstimate* estimate = basis == TimeBasis::clock ? nullptr : boot.estimate_at(boot_clock);
  if (estimate == nullptr) return;
  correct_file_times(boot, estimate->booted_at, boot_clock, envelope);
  if (accepted.trusted || !overrules_clock(*estimate, accepted.since_1970, boot_clock)) return;
  correct_times(estimate->booted_at + boot_clock, accepted, envelope);
  accepted.trusted = false;
}

auto* boot_of_run(auto& boots, std::uint32_t run) {
  const auto found = std::ranges::lower_bound(boots, run, {}, &BootTimes::last_run);
  return found != boots.end() && found->first_run <= run ? &*found : nullptr;
}

bool lists_record(const RecordsByTarget& lists, TargetNumber target, std::uint64_t position) {
  const auto found = lists.find(target);
  return found != lists.end() && found->second.contains(position);
}

TimeBasis time_basis_for(const BootTimes& boot, TargetNumber target, std::uint64_t position) {
  const bool was_sent = lists_record(boot.uncorrected, target, position);
  if (!was_sent && !boot.fixes.empty()) return TimeBasis::fix;
  return lists_record(boot.unestimated, target, position) ? TimeBasis::clock : TimeBasis::estimate;
}

// One range too many would close a gap of records that were sent corrected.
bool unlist_record(RecordsByTarget& lists, TargetNumber target, std::uint64_t position) {
  if (!lists_record(lists, target, position) || lists[target].ranges().size() == RangeSet::kMostRanges) return false;
  lists[target].erase({position, position + 1});
  if (lists[target].ranges().empty()) lists.erase(target);
  return true;
}

}  // namespace

Result<std::shared_ptr<Timekeeper>> Timekeeper::open(FileSystem& files, const Clock& clock, Spool::Run run,
                                                     const std::string& boot_id) {
  std::shared_ptr<Timekeeper> keeper(new Timekeeper(files, clock));
  const auto saved = keeper->file_.load();
  if (!saved) return saved.error();
  keeper->state_ = saved->value_or(ClockState());
  keeper->begin_run(run, boot_id);
  keeper->retry_at_ = Nanoseconds(0);  // the run is saved together with a fix, if there is one
  HOLDFAST_TRY(keeper->observe());
  return keeper;
}

void Timekeeper::begin_run(Spool::Run run, const std::string& boot_id) {
  std::vector<BootTimes>& boots = state_.boots;
  if (std::exchange(state_.spool, run.spool) != run.spool) boots.clear();
  // A container or a restored snapshot can start again under the same boot id.
  const bool clocks_went_back =
      clock_.monotonic() < state_.saved_at || (state_.clock_was_set && clock_.wall().since_1970 < kEarliestTrueTime);
  // A run that is missing here, such as one of an earlier release, may have sent anything.
  const bool follows = !boots.empty() && boots.back().last_run + 1 == run.number;
  if (follows && !boot_id.empty() && boot_id == state_.boot_id && !clocks_went_back) {
    boots.back().last_run = run.number;
  } else {
    // A spool from a backup uses its run numbers again.
    std::erase_if(boots, [&](const BootTimes& boot) {
      return (boot.fixes.empty() && boot.estimates.empty()) || boot.first_run >= run.number;
    });
    if (!boots.empty()) boots.back().last_run = std::min(boots.back().last_run, run.number - 1);
    boots.push_back({run.number, run.number});
    state_.boot_id = boot_id;
    state_.waiting_since.clear();
  }
  BootTimes& current = boots.back();
  const Nanoseconds wall = clock_.wall().since_1970;
  if (wall < kEarliestTrueTime && !current.unset && current.fixes.empty() && current.estimates.empty()) {
    const auto offset = std::chrono::round<std::chrono::seconds>(wall - clock_.monotonic());
    current.unset = UnsetClock{static_cast<std::int32_t>(offset.count())};
  }
  earlier_boot_had_fix_ =
      std::any_of(boots.begin(), boots.end() - 1, [](const BootTimes& boot) { return !boot.fixes.empty(); });
  first_run_of_boot_ = current.first_run;
  known_since_run_ = first_run_of_boot_;
  for (auto boot = boots.rbegin(); boot != boots.rend(); ++boot) {
    if (boot->last_run + 1 == known_since_run_) known_since_run_ = boot->first_run;
  }
}

void Timekeeper::add_in_flight(BootTimes& boot) const {
  in_flight_.for_each(
      [&](TargetNumber target, std::uint64_t position) { boot.uncorrected[target].insert({position, position + 1}); });
}

Bytes Timekeeper::encode() const {
  ClockState stored = state_;
  BootTimes& boot = stored.boots.back();
  if (boot.fixes.empty()) {
    for (const auto& [target, records] : reserved_) {
      for (const RangeSet::Range& range : records.ranges()) boot.uncorrected[target].insert(range);
    }
    add_in_flight(boot);
  }
  return encode_clock_state(stored);
}

bool Timekeeper::save() {
  if (!health_) return false;
  state_.saved_at = clock_.monotonic();
  state_.clock_was_set = clock_.wall().since_1970 >= kEarliestTrueTime;
  std::vector<BootTimes>& boots = state_.boots;
  Bytes copy = encode();
  Result<void> saved;
  for (; copy.size() > kClockCopyBytes && (boots.size() > 1 || boots.front().fixes.size() > 1); copy = encode()) {
    saved = archive_.save_oldest_fix(state_);
    if (!saved) break;
    std::vector<ClockFix>& oldest = boots.front().fixes;
    if (oldest.size() > 1) {
      oldest.erase(oldest.begin());
    } else {
      boots.erase(boots.begin());
    }
  }
  if (saved) saved = file_.save(std::move(copy));
  if (!saved && saved.error().kind == ErrorKind::io) health_ = saved;
  resources_ = !saved && saved.error().kind == ErrorKind::unavailable ? saved : Result<void>();
  has_unsaved_refusal_ = false;
  retry_at_ = saved.ok() ? std::nullopt : std::optional(clock_.monotonic() + kRetryClockFileEvery);
  return !retry_at_;
}

// An outdated file would let a later run correct records that are sent uncorrected from now on.
Result<void> Timekeeper::save_or_remove() {
  if (save() || !health_) return health_;
  if (!resources_) return resources_;
  health_ = file_.remove();
  return health_;
}

// A later fix applies only from now on, and the mutex is held until it is durable. So it changes no time that was used.
void Timekeeper::add_fix(Nanoseconds booted_at) {
  std::vector<ClockFix>& fixes = state_.boots.back().fixes;
  if (booted_at < Nanoseconds(0) || booted_at >= kLatestClockValue) return;
  if (!fixes.empty() && std::chrono::abs(booted_at - fixes.back().booted_at) < kFixTolerance) return;
  if (fixes.empty()) add_in_flight(state_.boots.back());
  fixes.push_back({fixes.empty() ? ClockFix::kWholeBoot : std::max(clock_.monotonic(), fixes.back().after), booted_at});
  reserved_.clear();  // even a failed write may have removed them from the file
  if (!save()) state_.boots.back().fixes.pop_back();
}

// While nothing has been sent under the earlier estimates, it replaces them. Otherwise it applies only from now on.
void Timekeeper::add_estimate(Nanoseconds booted_at, Nanoseconds clock_offset) {
  BootTimes& boot = state_.boots.back();
  if (booted_at < Nanoseconds(0) || std::max(booted_at, clock_offset) >= kLatestClockValue) return;
  if (boot.estimates.size() >= kMostEstimates) return;
  const BootTimes before = boot;
  BootTimes sent = boot;
  add_in_flight(sent);
  if (boot.estimates.empty() || sent.uncorrected == boot.unestimated) {
    boot.estimates = {{ClockFix::kWholeBoot, booted_at, clock_offset}};
    boot.unestimated = std::move(sent.uncorrected);
  } else {
    boot.estimates.push_back({std::max(clock_.monotonic(), boot.estimates.back().after), booted_at, clock_offset});
  }
  reserved_.clear();  // as for a fix
  if (!save()) state_.boots.back() = before;
}

Result<void> Timekeeper::observe() {
  const std::lock_guard lock(mutex_);
  const Nanoseconds now = clock_.monotonic();
  if (retry_at_ && now < *retry_at_) return health_;
  const WallTime wall = clock_.wall();
  if (wall.since_1970 >= kEarliestTrueTime && clock_.monotonic() - now < kLongestClockReading) {
    BootTimes& boot = state_.boots.back();
    const auto uptime_s = static_cast<std::uint32_t>(std::chrono::ceil<std::chrono::seconds>(now).count());
    if (boot.unset) boot.unset->until_s = std::min(boot.unset->until_s, uptime_s);
    if (wall.trusted) {
      add_fix(wall.since_1970 - now);
    } else if (boot.unset && boot.fixes.empty() && boot.estimates.empty()) {
      add_estimate(wall.since_1970 - now, wall.since_1970 - now);
    }
  }
  if (retry_at_ && now >= *retry_at_) save();
  return health_;
}

void Timekeeper::learn(Nanoseconds time, Nanoseconds at) {
  const std::lock_guard lock(mutex_);
  if (time >= kEarliestTrueTime && !clock_.wall().trusted) add_fix(time - at);
}

bool Timekeeper::takes_date(bool is_verified) const {
  const std::lock_guard lock(mutex_);
  const WallTime wall = clock_.wall();
  return !wall.trusted && state_.boots.back().fixes.empty() && (is_verified || wall.since_1970 < kEarliestTrueTime);
}

void Timekeeper::learn_date(Nanoseconds date, bool is_verified) {
  const std::lock_guard lock(mutex_);
  const BootTimes& boot = state_.boots.back();
  const Nanoseconds now = clock_.monotonic(), wall = clock_.wall().since_1970;
  const bool is_set = wall >= kEarliestTrueTime;
  if (date < kEarliestTrueTime || !boot.fixes.empty() || (is_set && !is_verified)) return;
  const bool confirms_clock = is_set && std::chrono::abs(date - wall) < kToleratedClockError;
  const Nanoseconds time = confirms_clock ? wall : date;
  const bool is_overruled = !boot.estimates.empty() && overrules_clock(boot.estimates.back(), wall, now);
  if (std::chrono::abs(time - (is_overruled ? boot.estimates.back().booted_at + now : wall)) >= kDateTolerance) {
    if (!confirms_clock && now < date_confirmed_until_) return;
    add_estimate(time - now, wall - now);
    if (retry_at_) return;
  }
  date_confirmed_until_ = now + kDateConfirmationLasts;
}

Result<const BootTimes*> Timekeeper::find_boot(RunTime at) const {
  const BootTimes* boot = boot_of_run(state_.boots, at.run);
  const bool was_dropped = boot == nullptr ? at.run < state_.boots.front().first_run
                                           : !boot->fixes.empty() && !boot->true_time(at.boot_clock);
  if (!was_dropped) return boot;
  auto archived = archive_.find(state_.spool, at);
  if (archived && *archived == nullptr) return boot;
  return archived;
}

std::optional<Nanoseconds> Timekeeper::true_time(RunTime at) const {
  const std::lock_guard lock(mutex_);
  const auto boot = find_boot(at);
  return !boot || *boot == nullptr ? std::nullopt : (*boot)->true_time(at.boot_clock);
}

void Timekeeper::correct(RunTime at, WallTime& accepted, Envelope& envelope) const {
  const std::lock_guard lock(mutex_);
  const auto boot = find_boot(at);
  if (boot && *boot != nullptr) correct_record(**boot, TimeBasis::fix, at.boot_clock, accepted, envelope);
}

Result<void> Timekeeper::correct_as_sent(TargetNumber target, RunTime at, Priority priority, Sequence sequence,
                                         WallTime& accepted, Envelope& envelope) const {
  const std::lock_guard lock(mutex_);
  const auto boot = find_boot(at);
  if (!boot) return boot.error();
  if (*boot == nullptr) return {};
  const TimeBasis basis = time_basis_for(**boot, target, Mark{sequence, priority}.position());
  correct_record(**boot, basis, at.boot_clock, accepted, envelope);
  return {};
}

std::optional<Nanoseconds> Timekeeper::time_since(RunTime at) const {
  if (!is_of_this_boot(at)) return std::nullopt;
  return std::max(clock_.monotonic() - at.boot_clock, Nanoseconds(0));
}

std::optional<Nanoseconds> Timekeeper::age_of(const DueRecord& record) const {
  if (const auto age = time_since(record.accepted_in)) return age;
  WallTime accepted{Nanoseconds(record.accepted_wall_ns), record.clock_trusted};
  Envelope none;
  correct(record.accepted_in, accepted, none);
  return record_age(accepted.since_1970, std::nullopt, status().true_time.value_or(clock_.wall().since_1970));
}

bool Timekeeper::lacks_expected_fix() const {
  const BootTimes& boot = state_.boots.back();
  const bool lives_on_estimates = state_.boots.size() > 1 && !boot.estimates.empty();
  return boot.fixes.empty() && (!retry_at_ || !resources_) &&
         (earlier_boot_had_fix_ || (clock_.wall().since_1970 < kEarliestTrueTime && !lives_on_estimates));
}

bool Timekeeper::expects_fix() const {
  const std::lock_guard lock(mutex_);
  return lacks_expected_fix();
}

std::optional<Nanoseconds> Timekeeper::waiting_since(TargetNumber target) const {
  const std::lock_guard lock(mutex_);
  const auto found = state_.waiting_since.find(target);
  return found == state_.waiting_since.end() ? std::nullopt : std::optional(found->second);
}

Result<void> Timekeeper::begin_wait(TargetNumber target) {
  const std::lock_guard lock(mutex_);
  if (lacks_expected_fix() && state_.waiting_since.emplace(target, clock_.monotonic()).second) save();
  return health_;
}

Result<void> Timekeeper::reserve(TargetNumber target, std::uint64_t position) {
  reserved_[target].insert({position, position + SentRecords::kReservedAhead});
  Result<void> saved = save_or_remove();
  if (!saved) reserved_.erase(target);
  return saved;
}

Result<void> Timekeeper::stamp(TargetNumber target, DueRecord& record) {
  if (record.from_other_device()) return {};  // targets get its provenance, which is never corrected
  record.has_one_json_form = record.accepted_in.run >= known_since_run_;
  WallTime accepted{Nanoseconds(record.accepted_wall_ns), record.clock_trusted};
  if (!has_doubtful_times(accepted, record.envelope)) return {};
  const std::lock_guard lock(mutex_);
  if (has_unsaved_refusal_ || !resources_) save();
  if (!resources_) return resources_;
  const auto found = find_boot(record.accepted_in);
  if (!found) return found.error();
  const BootTimes* boot = *found;
  if (boot == nullptr) return health_;
  const std::uint64_t position = Mark{record.sequence, record.priority}.position();
  const bool may_have_it = lists_record(boot->uncorrected, target, position);
  if (may_have_it) in_flight_.end(target, position, OpenAttempts::Which::all);
  correct_record(*boot, time_basis_for(*boot, target, position), record.accepted_in.boot_clock, accepted,
                 record.envelope);
  if (boot->fixes.empty() && is_of_this_boot(record.accepted_in)) {
    if (!lists_record(reserved_, target, position)) HOLDFAST_TRY(reserve(target, position));
    if (!may_have_it) in_flight_.begin(target, position);
  }
  record.accepted_wall_ns = accepted.since_1970.count();
  record.clock_trusted = accepted.trusted;
  return health_;
}

void Timekeeper::conclude(TargetNumber target, const DueRecord& record, Attempt attempt) {
  if (record.from_other_device()) return;
  const std::lock_guard lock(mutex_);
  if (attempt == Attempt::delivered && Nanoseconds(record.accepted_wall_ns) < kEarliestTrueTime) {
    ++misdated_;
    misdated_at_ = clock_.monotonic();
  }
  const std::uint64_t position = Mark{record.sequence, record.priority}.position();
  const auto which = attempt == Attempt::not_stored ? OpenAttempts::Which::one : OpenAttempts::Which::all;
  if (!in_flight_.end(target, position, which)) return;
  BootTimes& boot = state_.boots.back();
  if (attempt != Attempt::not_stored) return boot.uncorrected[target].insert({position, position + 1});
  // The first estimate or fix came during this attempt.
  if (unlist_record(boot.unestimated, target, position)) has_unsaved_refusal_ = true;
  if (!boot.fixes.empty() && unlist_record(boot.uncorrected, target, position)) has_unsaved_refusal_ = true;
}

void Timekeeper::release(TargetNumber target, Occasion occasion) {
  const std::lock_guard lock(mutex_);
  if (!reserved_.contains(target) && !has_unsaved_refusal_) return;
  if (occasion == Occasion::stall) {
    const Nanoseconds now = clock_.monotonic();
    if (released_until_ - now >= kReleaseBurst * kReleaseEvery) return;
    const Nanoseconds interval = kReleaseEvery / (lacks_expected_fix() ? kReleaseFactorBeforeFix : 1);
    released_until_ = std::max(released_until_, now) + interval;
  }
  reserved_.erase(target);
  save();
}

Result<void> Timekeeper::note_requeue(RunTime accepted, Priority priority, Sequence from, Sequence to) {
  const std::lock_guard lock(mutex_);
  BootTimes* boot = boot_of_run(state_.boots, accepted.run);
  if (boot == nullptr) return health_;
  const std::uint64_t position = Mark{to, priority}.position();
  bool changed = false;
  for (RecordsByTarget* lists : {&boot->uncorrected, &boot->unestimated}) {
    for (auto& [target, records] : *lists) {
      if (!records.contains(Mark{from, priority}.position())) continue;
      records.insert({position, position + 1});
      changed = true;
    }
  }
  return changed ? save_or_remove() : health_;
}

Result<void> Timekeeper::note_retarget(TargetNumber from, TargetNumber to) {
  const std::lock_guard lock(mutex_);
  bool changed = false;
  for (BootTimes& boot : state_.boots) {
    for (RecordsByTarget* lists : {&boot.uncorrected, &boot.unestimated}) {
      const auto found = lists->find(from);
      if (found == lists->end()) continue;
      for (const RangeSet::Range& range : found->second.ranges()) (*lists)[to].insert(range);
      changed = true;
    }
  }
  return changed ? save_or_remove() : health_;
}

ClockStatus Timekeeper::status() const {
  const std::lock_guard lock(mutex_);
  const Nanoseconds now = clock_.monotonic();
  const WallTime wall = clock_.wall();
  ClockStatus status{wall.trusted ? wall.since_1970 : state_.boots.back().true_time(now)};
  const bool is_unset =
      status.true_time.value_or(wall.since_1970) < kEarliestTrueTime && state_.boots.back().estimates.empty();
  if (is_unset || now - misdated_at_ < kMisdatedWarningLasts) status.misdated = misdated_;
  return status;
}

}  // namespace holdfast
