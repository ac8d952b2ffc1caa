#include "appliance/intake/sources/directory/drop/claim_tracker.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kShortestCheckPause = std::chrono::seconds(1);
constexpr Nanoseconds kCheckPausePerFile = std::chrono::milliseconds(3);  // about 500 times what a check takes
constexpr Nanoseconds kTrackerSlice = std::chrono::seconds(1);            // the intake's watchdog allows a minute
constexpr Nanoseconds kRetryBlockedClaim = std::chrono::seconds(30);
constexpr Nanoseconds kLongestClaimWatch = std::chrono::days(7);
constexpr int kWatchedCheckFactor = 10;  // such a claim is rarely written, and is checked that much less often
constexpr std::size_t kRowsInClaimPart = 1024;
constexpr std::size_t kFingerprintedBytes = std::size_t{64} << 10;

}  // namespace

void ClaimTracker::add(std::vector<ClaimedFile> files, bool are_recovered) {
  const Nanoseconds now = clock_.monotonic();
  for (ClaimedFile& file : files) {
    const std::optional<std::chrono::seconds> committed_at = file.claim->committed_at;
    if (committed_at || (pieces_ != nullptr && pieces_->has_all_pieces(file.location()))) {
      unstored_.resume(file.location());
    } else {
      unstored_.add(file.location());
    }
    Tracked tracked{std::move(file)};
    tracked.lingers = (options_.ready == Ready::quiet && !options_.keeps_files) || committed_at.has_value();
    // A time in the future is of an earlier boot, and no process of that boot has the file open.
    tracked.is_of_earlier_boot = committed_at && *committed_at > now;
    if (committed_at) tracked.delete_at = tracked.is_of_earlier_boot ? now : *committed_at + kClaimLingers;
    const std::uint64_t receipt = tracked.receipt = next_receipt_++;
    unread_.push_back(receipt);
    Tracked& added = files_.emplace(receipt, std::move(tracked)).first->second;
    schedule(receipt, added);
    if (!are_recovered || pieces_ == nullptr) continue;
    added.seniority = Seniority::recovered;
    for (const FileTransfer* transfer : pieces_->unfinished(added.file.path)) {
      if (transfer->location != added.file.location()) continue;
      if (transfer->committed > 0) added.seniority = Seniority::partly_committed;
      added.stamp.modified_ns = transfer->file.modified_ns;
      join_queue(added);
    }
  }
}

void ClaimTracker::join_queue(Tracked& tracked) {
  std::vector<Tracked*>& queue = queues_[tracked.file.path];
  if (std::ranges::count(queue, &tracked) > 0) return;
  const auto rank = [](const Tracked* one) {
    return std::tuple(one->seniority, one->seniority == Seniority::in_this_run ? 0 : one->stamp.modified_ns,
                      one->receipt);
  };
  queue.insert(std::ranges::find_if(queue, [&](const Tracked* other) { return rank(&tracked) < rank(other); }),
               &tracked);
}

void ClaimTracker::leave_queue(Tracked& tracked) {
  const auto queue = queues_.find(tracked.file.path);
  if (queue == queues_.end()) return;
  std::erase(queue->second, &tracked);
  if (queue->second.empty()) {
    queues_.erase(queue);
  } else if (Tracked& next = *queue->second.front(); next.state == State::held) {
    read_again(next);
  }
}

// An earlier claim may not be recovered yet.
bool ClaimTracker::is_held(const Tracked& tracked) const {
  if (queues_.at(tracked.file.path).front() != &tracked) return true;
  const auto is_of_another = [&](const FileTransfer* one) { return one->location != tracked.file.location(); };
  return !store_->is_recovered() && tracked.seniority != Seniority::partly_committed &&
         std::ranges::any_of(pieces_->unfinished(tracked.file.path), is_of_another);
}

// P4. A target that replaces files must get the newer one last.
bool ClaimTracker::hold_if_later(Tracked& tracked, bool is_large) {
  if (pieces_ == nullptr || (is_large && pieces_->may_be_passed(tracked.file.location()))) return false;
  const auto queue = queues_.find(tracked.file.path);
  if (queue == queues_.end()) {
    if (!is_large && (store_->is_recovered() || pieces_->unfinished(tracked.file.path).empty())) return false;
  } else if (tracked.delete_at && !is_large && tracked.stamp.modified_ns < queue->second.front()->stamp.modified_ns) {
    return false;  // an earlier version that was only kept, and must be repeated while the ledger knows it
  }
  join_queue(tracked);
  if (!is_held(tracked)) return false;
  unblock(tracked);
  set_state(tracked, State::held);
  tracked.held_since = clock_.monotonic();
  return true;
}

void ClaimTracker::read_again(Tracked& tracked) {
  set_state(tracked, State::unread);
  unread_.push_back(tracked.receipt);
}

std::optional<Alert> ClaimTracker::held_alert(Nanoseconds at_least) const {
  const auto has_waited = [&](const Tracked* one) {
    return one->state == State::held && clock_.monotonic() - one->held_since >= at_least;
  };
  for (const auto& [path, queue] : queues_) {
    const Tracked& first = *queue.front();
    const bool is_changing = first.state == State::changing;
    if ((!is_changing && first.state != State::blocked) || std::ranges::none_of(queue, has_waited)) continue;
    return Alert{"source_file_blocked",
                 "",
                 fmt::format("a newer {} waits for the earlier file {}, which is {}", printable_path(path),
                             printable_path(first.file.location()), is_changing ? "still changing" : "blocked"),
                 is_changing ? "stop the program that writes to the earlier file, or remove that file"
                             : "repair or remove the earlier file",
                 Health::attention,
                 true,
                 "both are left in place, and files with other paths pass"};
  }
  return std::nullopt;
}

std::vector<Incoming> ClaimTracker::read(std::size_t max, std::uint64_t bytes) {
  const Nanoseconds until = clock_.monotonic() + kTrackerSlice;
  std::vector<Incoming> batch;
  for (std::uint64_t sum = 0; batch.size() < max && sum < bytes;) {
    if (reading_ && reading_->messages.left() > 0) {
      batch.push_back(reading_->messages.next());
      batch.back().receipt = std::to_string(reading_->receipt);
      if (Incoming& message = batch.back(); reading_->subject != message.envelope.subject)
        message.routed_as = std::exchange(message.envelope.subject, reading_->subject);
      sum += batch.back().envelope.payload.size();
      if (reading_->messages.left() == 0) read_next_part(*reading_);
    } else if (reading_ && clock_.monotonic() < until) {
      seek_message(*reading_);
    } else if (!reading_ && !unread_.empty() && clock_.monotonic() < until) {
      const std::uint64_t receipt = unread_.front();
      unread_.pop_front();
      if (files_.contains(receipt)) start_reading(receipt);
    } else {
      break;
    }
  }
  return batch;
}

void ClaimTracker::start_reading(std::uint64_t receipt) {
  Tracked& tracked = files_.at(receipt);
  const ClaimedFile& file = tracked.file;
  const auto failed = [&](const Error& error) { read_failed(receipt, error); };
  const auto before = store_->stamp(file);
  if (!before) return failed(before.error());
  tracked.stamp = *before;
  if (awaits_close(tracked)) {
    changed(tracked, *before);
    tracked.changed_since_mark = true;
    return schedule(receipt, tracked);
  }
  if (pieces_ != nullptr && travels_in_pieces(options_, file.path, before->size)) {
    const bool has_begun = pieces_->begin(file, subjects_.of(file.claim->id), *before);
    if (!has_begun) unstored_.add(file.location());
    if (hold_if_later(tracked, /*is_large=*/true)) return;
    unblock(tracked);
    set_state(tracked, State::in_pieces);
    large_.insert(has_begun ? large_.begin() : large_.end(), &tracked);
    return;
  }
  if (pieces_ != nullptr) {
    if (pieces_->has_all_pieces(file.location())) unstored_.add(file.location());
    pieces_->abandon(file.location(), /*is_replaced=*/true);
  }
  if (tracked.delete_at && (watched_.is_stored(file.location(), *before) || file.stored_as == *before))
    return committed(receipt, tracked);
  if (hold_if_later(tracked, /*is_large=*/false)) return;
  // A recovered claim that is refused here or below may have grown since its commit.
  if (!fits_in_record(options_, file.path, before->size)) {
    unstored_.add(file.location());
    blocked_.note_too_large(block(tracked, Nanoseconds::max()), before->size);
    return schedule(receipt, tracked);
  }
  const auto begin = [&](FileMessages first, std::unique_ptr<File> rest) {
    unblock(tracked);
    set_state(tracked, State::committing);
    tracked.unacknowledged = first.left();
    Reading& reading = reading_.emplace(
        Reading{receipt, std::move(first), subjects_.of(file.claim->id), RowReader(options_), std::move(rest)});
    if (tracked.unacknowledged == 0) seek_message(reading);
  };
  if (options_.csv) {
    auto opened = store_->open_file(file);
    if (!opened) return failed(opened.error());
    const auto start = read_bytes_at(**opened, 0, std::min<std::uint64_t>(before->size, kFingerprintedBytes));
    if (!start) return failed(start.error());
    return begin(*FileMessages::of(options_, origin_of(tracked, *start), {}, &days_), *std::move(opened));
  }
  auto content = store_->read(file, static_cast<std::size_t>(before->size));
  const auto after = store_->stamp(file);
  if (!after) return failed(after.error());
  if (*after != *before) {
    changed(tracked, *after);
    tracked.changed_since_mark = true;
    return schedule(receipt, tracked);
  }
  if (!content) return failed(content.error());
  if (content->size() != before->size) return failed({ErrorKind::corrupt, "it ends before its size"});
  FileOrigin origin = origin_of(tracked, ByteView(*content).first(std::min(content->size(), kFingerprintedBytes)));
  auto messages = FileMessages::of(options_, std::move(origin), *std::move(content), &days_);
  if (!messages) {
    unstored_.add(file.location());
    blocked_.note_not_text(block(tracked, Nanoseconds::max()), messages.error());
    return schedule(receipt, tracked);
  }
  begin(*std::move(messages), nullptr);
}

// A file that is dropped again is unchanged if it has its content and its time. Equal content alone may be a new event,
// and so may any file from a writer without a clock.
FileOrigin ClaimTracker::origin_of(const Tracked& tracked, ByteView start) {
  const ClaimedFile& file = tracked.file;
  const PathStamp& stamp = tracked.stamp;
  FileOrigin origin{file.path, stamp.modified_ns, file.claim->id,
                    !file.is_in_place && file.claim->is_of_earlier_release(), file.sent_bytes};
  if (file.is_in_place || origin.is_of_earlier_release) return origin;
  ShortDigestKey key{};
  store_le(key.data(), static_cast<std::uint64_t>(stamp.modified_ns));
  store_le(&key[sizeof(std::uint64_t)], stamp.size);
  std::uint64_t fingerprint = Nanoseconds(stamp.modified_ns) < kEarliestTrueTime ? 0 : short_digest(key, start);
  if (options_.splits()) fingerprint = store_->keep_fingerprint(file, fingerprint);
  if (fingerprint != 0) origin.id = std::to_string(fingerprint);
  return origin;
}

void ClaimTracker::seek_message(Reading& reading) {
  Tracked& tracked = files_.at(reading.receipt);
  read_next_part(reading);
  if (!reading_ && tracked.unacknowledged == 0) committed(tracked.receipt, tracked);
}

void ClaimTracker::read_failed(std::uint64_t receipt, const Error& error) {
  if (error.kind == ErrorKind::not_found) return vanished(receipt);
  Tracked& tracked = files_.at(receipt);
  blocked_.note_error(block(tracked, clock_.monotonic() + kRetryBlockedClaim), "read", error);
  schedule(receipt, tracked);
}

bool ClaimTracker::read_large_file() {
  if (large_.empty()) return false;
  const std::map<std::string, bool> ended = pieces_->ended();
  const auto next = std::ranges::find_if(large_, [&](const Tracked* one) {
    const auto found = ended.find(one->file.location());
    return found == ended.end() || found->second;
  });
  return next != large_.end() && step_large_file(**next);
}

// Whatever their places, and also while the intake is paused.
void ClaimTracker::finish_large_files() {
  if (large_.empty()) return;
  pieces_->follow_joins();
  const std::map<std::string, bool> ended = pieces_->ended();
  if (ended.empty()) return;
  for (Tracked* tracked : std::vector(large_.begin(), large_.end())) {
    const auto found = ended.find(tracked->file.location());
    if (found == ended.end()) continue;
    if (pieces_->has_all_pieces(found->first, &tracked->stamp)) {
      unstored_.note_stored(found->first);
      if (tracked->lingers) set_delete_time(*tracked);  // so that the wait for the join counts (P4)
    }
    if (queues_.contains(tracked->file.path) && pieces_->may_be_passed(found->first)) leave_queue(*tracked);
    if (found->second) (void)step_large_file(*tracked);
  }
}

bool ClaimTracker::step_large_file(Tracked& tracked) {
  if (hold_if_later(tracked, /*is_large=*/true)) return true;  // an earlier file may have been read since
  const auto step = pieces_->step(*store_, tracked.file, tracked.stamp);
  if (!step) {
    read_failed(tracked.receipt, step.error());
  } else if (*step == PieceSender::Step::stored) {
    committed(tracked.receipt, tracked);
  } else if (*step == PieceSender::Step::changed) {
    changed(tracked, tracked.stamp);  // its next check gets the new stamp
    tracked.changed_since_mark = true;
    schedule_at(tracked.receipt, tracked, clock_.monotonic());
  } else {
    // Of a recovered claim, whose time may be that of another file.
    tracked.delete_at.reset();
    if (!pieces_->has_all_pieces(tracked.file.location())) unstored_.add(tracked.file.location());
    return *step == PieceSender::Step::continues;
  }
  return true;
}

// This precedes the acknowledgement of the previous part, so the file cannot count as committed between the two.
void ClaimTracker::read_next_part(Reading& reading) {
  if (reading.file) read_rows(reading, files_.at(reading.receipt));
  if (reading.messages.left() > 0 || reading.file) return;
  saw_carriage_return_ = saw_carriage_return_ || reading.messages.saw_carriage_return();
  reading_.reset();
}

void ClaimTracker::read_rows(Reading& reading, Tracked& tracked) {
  auto chunk = reading.rows.read(*reading.file, tracked.stamp.size, reading.cursor, kRowsInClaimPart, true);
  const auto stamp = store_->stamp(tracked.file);  // a removed file is still open
  tracked.read_at = Nanoseconds::max();
  if (stamp.ok() ? *stamp != tracked.stamp : tracked.file.is_in_place) {
    tracked.read_at = clock_.monotonic();  // its next check finds the change
  } else if (!chunk || chunk->is_cut) {
    tracked.read_at = clock_.monotonic() + kRetryBlockedClaim;
    blocked_.note_error(mark_blocked(tracked), "read",
                        chunk ? Error{ErrorKind::corrupt, "it ends before its size"} : chunk.error());
  } else if (const std::optional<Error>& not_text = chunk->not_text) {
    blocked_.note_not_text(mark_blocked(tracked), *not_text);
  } else if (chunk->is_too_large) {
    blocked_.note_long_line(mark_blocked(tracked));
  } else {
    skipped_lines_ += chunk->skipped - reading.cursor.csv.skipped;
    if (chunk->is_last) {
      reading.file.reset();
    } else {
      reading.cursor = chunk->rows.back().end;
    }
    reading.messages.add_rows(std::move(chunk->rows));
    tracked.unacknowledged += reading.messages.left();
    return;
  }
  reading.file.reset();
  tracked.is_cut_short = true;
  unstored_.add(tracked.file.location());
}

void ClaimTracker::acknowledge(const Incoming& message) {
  const auto found = files_.find(parse_decimal<std::uint64_t>(message.receipt).value_or(UINT64_MAX));
  if (found == files_.end()) return;
  Tracked& tracked = found->second;
  CHECK(tracked.state == State::committing && tracked.unacknowledged > 0);
  if (message.verdict.kind != VerdictKind::duplicate) tracked.delete_at.reset();
  if (--tracked.unacknowledged == 0) committed(found->first, tracked);
}

void ClaimTracker::set_delete_time(Tracked& tracked) {
  if (tracked.delete_at) return;
  const Nanoseconds now = clock_.monotonic();
  tracked.delete_at = tracked.lingers ? now + kClaimLingers : now;
  if (tracked.lingers) store_->note_commit(*tracked.file.claim, now);
}

void ClaimTracker::committed(std::uint64_t receipt, Tracked& tracked) {
  if (std::exchange(tracked.is_cut_short, false)) {
    set_state(tracked, State::blocked);
    return schedule(receipt, tracked);
  }
  set_delete_time(tracked);
  store_->note_stored(tracked.file, tracked.stamp);
  unstored_.note_stored(tracked.file.location());
  set_state(tracked, State::kept);
  leave_queue(tracked);
  schedule(receipt, tracked);
}

void ClaimTracker::check() {
  finish_large_files();
  const Nanoseconds now = clock_.monotonic();
  unstored_.save(now);  // or the next start would take a deleted claim for a lost one
  while (next_check() <= now && clock_.monotonic() < now + kTrackerSlice) check_one(checks_.begin()->second);
  if (next_check() > now) watched_.save();
}

void ClaimTracker::mark_files() {
  const Nanoseconds now = clock_.monotonic();
  for (auto& [receipt, tracked] : files_) {
    tracked.awaits_check = true;
    tracked.changed_since_mark = false;
    if (tracked.state == State::blocked && tracked.read_at != Nanoseconds::max()) tracked.read_at = now;
    schedule_at(receipt, tracked, now);
  }
}

MarkedFiles ClaimTracker::marked_files(std::uint64_t end) const {
  MarkedFiles files;
  for (const auto& [receipt, tracked] : files_) {
    if (receipt >= end) break;
    if (tracked.awaits_check || tracked.state == State::unread || tracked.state == State::committing)
      return {.has_unread = true};
    if (tracked.state == State::kept) continue;
    if (tracked.state == State::held && !is_held(tracked)) return {.has_unread = true};
    if (!tracked.blocked_as.empty() || tracked.state == State::held) {
      ++files.blocked;
    } else if (tracked.state == State::in_pieces) {
      ++files.in_pieces;
    } else {
      ++(tracked.changed_since_mark ? files.changing : files.not_quiet);
      if (!tracked.changed_since_mark) files.first_quiet_at = std::min(files.first_quiet_at, tracked.read_at);
    }
  }
  return files;
}

void ClaimTracker::release_files() {
  const Nanoseconds until = clock_.monotonic() + kTrackerSlice;
  for (const auto& [receipt, tracked] : files_) {
    const std::string location = tracked.file.location();
    if (!unstored_.contains(location)) continue;
    const bool is_being_read = reading_.has_value() && reading_->receipt == receipt;
    if (tracked.state == State::committing && !is_being_read && !tracked.is_cut_short) {
      unstored_.await(location, std::to_string(receipt), tracked.unacknowledged);
      continue;
    }
    unstored_.release(location);
    if (clock_.monotonic() >= until) continue;
    const auto found = store_->stamp(tracked.file);
    if (!found && found.error().kind == ErrorKind::not_found) unstored_.note_vanished(location);
  }
}

void ClaimTracker::vanished(std::uint64_t receipt) {
  const Tracked& tracked = files_.at(receipt);
  unstored_.note_vanished(tracked.file.location());
  // The card of a kept file may only be away.
  if (pieces_ != nullptr && !tracked.file.is_in_place) pieces_->note_vanished(tracked.file.location());
  store_->forget(tracked.file);
  erase(receipt);
}

void ClaimTracker::check_one(std::uint64_t receipt) {
  Tracked& tracked = files_.at(receipt);
  const Nanoseconds now = clock_.monotonic();
  const bool is_first_since_mark = std::exchange(tracked.awaits_check, false);
  const auto try_later = [&](const char* verb, const Error& error) {
    blocked_.note_error(mark_blocked(tracked), verb, error);
    schedule_at(receipt, tracked, now + kRetryBlockedClaim);
  };
  const auto stamp = store_->stamp(tracked.file);
  // A file that is being committed is in memory, or open.
  if (!stamp && stamp.error().kind == ErrorKind::not_found && tracked.state != State::committing)
    return vanished(receipt);
  if (tracked.state == State::unread || tracked.state == State::committing) return schedule(receipt, tracked);
  if (!stamp) return try_later("inspect", stamp.error());
  if (tracked.state != State::blocked) unblock(tracked);
  if (*stamp != tracked.stamp) {
    (void)writer_of(tracked, *stamp);  // growth shows a writer from before the watch
    changed(tracked, *stamp);
    tracked.changed_since_mark = !is_first_since_mark;  // that change may precede the mark
  } else if (tracked.state == State::held) {
    if (!is_held(tracked)) read_again(tracked);
  } else if (tracked.state != State::kept) {
    if (tracked.state != State::in_pieces && now >= tracked.read_at) read_again(tracked);
  } else if (now >= tracked.delete_at.value_or(now)) {
    if (const auto later = postpone_deletion(tracked)) return schedule_at(receipt, tracked, *later);
    // A writer may have written and closed since the stamp above.
    if (const auto last = store_->stamp(tracked.file); last.ok() && *last != tracked.stamp)
      return schedule_at(receipt, tracked, now);
    const auto removed = store_->remove(tracked.file);
    return removed ? erase(receipt) : try_later("delete", removed.error());
  }
  schedule(receipt, tracked);
}

// A kept file that changes goes back to the scanner.
Writer ClaimTracker::writer_of(const Tracked& tracked, const PathStamp& stamp) {
  return options_.keeps_files ? Writer::none : writers_.writer_of(tracked.file.location(), tracked.stamp, stamp);
}

// A logger never closes its file, and `follow` does not look at claims. So its whole lines are sent.
bool ClaimTracker::awaits_close(const Tracked& tracked) {
  if (options_.ready == Ready::marker && !tracked.lingers) return false;
  if (writer_of(tracked, tracked.stamp) != Writer::active) return false;
  if (!options_.splits() || tracked.stamp.size == 0) return true;
  const auto fs = store_->directory();
  Bytes last;
  return !fs || !read_range(**fs, tracked.file.location(), static_cast<std::size_t>(tracked.stamp.size - 1), 1, last) ||
         as_text(last) != "\n";
}

std::optional<Nanoseconds> ClaimTracker::postpone_deletion(const Tracked& tracked) {
  const Nanoseconds now = clock_.monotonic();
  const Writer writer = writer_of(tracked, tracked.stamp);
  if (writer == Writer::active || writer == Writer::finished) return now + check_pause();
  if (writer == Writer::none || !tracked.lingers || tracked.is_of_earlier_boot ||
      now >= tracked.delete_at.value_or(now) + kLongestClaimWatch)
    return std::nullopt;
  const auto fs = store_->directory();
  const Result<SpaceInfo> space = fs ? (*fs)->space() : fs.error();
  if (space && !watched_.keep(tracked.file.location(), tracked.stamp, *space, options_.keep_free)) return std::nullopt;
  return now + (kWatchedCheckFactor * check_pause());
}

void ClaimTracker::changed(Tracked& tracked, const PathStamp& stamp) {
  unblock(tracked);
  set_state(tracked, State::changing);
  tracked.stamp = stamp;
  tracked.read_at = clock_.monotonic() + options_.quiet;
  tracked.lingers = true;
  tracked.is_of_earlier_boot = false;
  watched_.forget(tracked.file.location());
  unstored_.add(tracked.file.location());
}

const std::string& ClaimTracker::mark_blocked(Tracked& tracked) {
  unblock(tracked);
  return tracked.blocked_as = tracked.file.location();
}

const std::string& ClaimTracker::block(Tracked& tracked, Nanoseconds read_at) {
  set_state(tracked, State::blocked);
  tracked.read_at = read_at;
  return mark_blocked(tracked);
}

void ClaimTracker::unblock(Tracked& tracked) {
  if (!tracked.blocked_as.empty()) blocked_.clear(std::exchange(tracked.blocked_as, {}));
}

void ClaimTracker::set_state(Tracked& tracked, State state) {
  if (tracked.state == State::kept) --kept_;
  if (tracked.state == State::changing) --changing_;
  if (tracked.state == State::in_pieces) std::erase(large_, &tracked);
  tracked.state = state;
  if (state == State::kept) ++kept_;
  if (state == State::changing) ++changing_;
}

Nanoseconds ClaimTracker::check_pause() const {
  return kShortestCheckPause + (kCheckPausePerFile * static_cast<std::int64_t>(files_.size()));
}

void ClaimTracker::schedule(std::uint64_t receipt, Tracked& tracked) {
  const Nanoseconds now = clock_.monotonic();
  Nanoseconds due = Nanoseconds::max();
  if (tracked.state == State::kept) due = tracked.delete_at.value_or(now);
  if (tracked.state == State::changing || tracked.state == State::blocked) due = tracked.read_at;
  schedule_at(receipt, tracked, std::min(due, now + check_pause()));
}

void ClaimTracker::schedule_at(std::uint64_t receipt, Tracked& tracked, Nanoseconds time) {
  unschedule(tracked);
  tracked.check = checks_.emplace(time, receipt);
}

void ClaimTracker::unschedule(Tracked& tracked) {
  if (const auto check = std::exchange(tracked.check, std::nullopt)) checks_.erase(*check);
}

void ClaimTracker::erase(std::uint64_t receipt) {
  Tracked& tracked = files_.at(receipt);
  unschedule(tracked);
  unblock(tracked);
  set_state(tracked, State::unread);
  leave_queue(tracked);
  watched_.forget(tracked.file.location());
  files_.erase(receipt);
  if (files_.empty() && store_->is_recovered()) watched_.clear();
}

}  // namespace holdfast
