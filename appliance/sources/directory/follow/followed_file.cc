#include "appliance/sources/directory/follow/followed_file.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/source_type.h"
#include "appliance/sources/directory/files/file_messages.h"
#include "appliance/sources/directory/files/lost_files.h"
#include "appliance/sources/directory/follow/run_matcher.h"
#include "forwarder/encoding/dropped_file.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSavePositionWithin = std::chrono::seconds(55);
constexpr std::size_t kMostUnsavedRows = 4096;
// A crash leaves at most those rows unsaved, and one batch of the largest size that the configuration allows.
constexpr std::size_t kMostRepeatedRows = kMostUnsavedRows + kLargestSourceBatch;
constexpr Nanoseconds kRetryPosition = std::chrono::seconds(5);
constexpr Nanoseconds kRetryFollowedFile = std::chrono::seconds(30);
constexpr std::uint64_t kCopyGrowthBytes = std::uint64_t{1} << 20;  // between two scans; no logger writes so much

}  // namespace

FollowedFile::FollowedFile(FollowContext& context, FilePosition position)
    : context_(context), position_(std::move(position)), changed_at_(now()) {
  if (may_repeat_) new_from_count_ = position_.count + kMostRepeatedRows;
}

bool FollowedFile::has_unstored() const {
  const bool has_read_ahead = batch_ && !batch_->is_of_former_content;
  return position_.size > (has_read_ahead ? batch_->examined : position_.examined) ||
         (has_fragment_ && position_.is_rotated);
}

bool FollowedFile::begins_like(std::span<const FileRow> rows) const {
  const std::size_t common = std::min(rows.size(), position_.leading.size());
  for (std::size_t n = 0; n < common; ++n) {
    if (position_.digest(rows[n].content()) != position_.leading[n]) return false;
  }
  return common > 0;
}

void FollowedFile::observe(FileSystem& fs) {
  if (position_.is_missing || displaced_at_) return;
  const auto in_place = is_in_place(fs);
  if (!in_place && in_place.error().kind != ErrorKind::not_found) return block(in_place.error());
  if (!in_place.ok() || !*in_place) {
    displace();
  } else if (has_fragment_ && has_ended()) {
    wants_read_ = true;
  }
}

void FollowedFile::displace() {
  displaced_at_ = now();
  upload_size_ = 0;
}

Result<bool> FollowedFile::is_in_place(FileSystem& fs) {
  const auto stamp = times_of(fs).stamp(path());
  if (!stamp) return stamp.error();
  if (stamp->type != NameType::file || stamp->inode != position_.inode) return false;
  if (stamp_ == *stamp && now() < recheck_at_) return true;
  was_written_unseen_ = !stamp_ && is_blank() && stamp->modified_ns != position_.modified_ns;
  if (was_written_unseen_ || (stamp->size < position_.size && has_unstored())) return false;
  const auto file = fs.open(path(), OpenMode::read);
  if (!file) return file.error();
  auto holds = anchors_hold(**file, position_);
  if (!holds.ok() || !*holds) return holds;
  recheck_at_ = Nanoseconds::max();
  if (stamp_ == *stamp) return true;
  // A write that added nothing has changed something between the anchors.
  if (stamp->size == position_.cursor.offset && stamp->size == position_.size &&
      stamp->modified_ns != position_.modified_ns)
    rewind();
  note_stamp(*stamp);
  return true;
}

void FollowedFile::note_stamp(const PathStamp& stamp) {
  if (stamp.size != position_.size || stamp.modified_ns != position_.modified_ns || stamp.inode != position_.inode)
    save_within(kSavePositionWithin);
  if (is_waiting() && stamp.size > position_.size + kCopyGrowthBytes) copy_wait_until_ = now() + context_.options.quiet;
  position_.size = stamp.size;
  position_.examined = is_waiting() ? stamp.size : std::min(position_.examined, stamp.size);
  position_.modified_ns = stamp.modified_ns;
  position_.inode = stamp.inode;
  has_changed_ = has_changed_ || (stamp_ && *stamp_ != stamp);
  stamp_ = stamp;
  changed_at_ = now();
  recheck_at_ = changed_at_ + kCoarsestFileTime;  // a second write within that time may leave the stamp as it is
  wants_read_ = true;
}

bool FollowedFile::awaits_upload(const PathStamp& stamp) {
  if (stamp.size > std::exchange(upload_size_, stamp.size) && stamp.size >= position_.head.size) displaced_at_ = now();
  return displaced_at_ && now() < *displaced_at_ + context_.options.quiet;
}

void FollowedFile::move_to(const std::string& path, const PathStamp& stamp) {
  unblock();
  if (path != position_.path || position_.is_missing) save_within({});
  if (path != position_.path) position_.is_rotated = path != position_.first_path;
  position_.path = path;
  position_.is_missing = was_written_unseen_ = false;
  displaced_at_.reset();
  note_stamp(stamp);
}

void FollowedFile::continue_at(const std::string& path, const PathStamp& stamp) {
  // A replacement may differ between the anchors. On FAT, only the inode changes with each mount.
  if (path == position_.path && stamp.modified_ns != position_.modified_ns) rewind();
  move_to(path, stamp);
}

void FollowedFile::restart_at(const std::string& path, const PathStamp& stamp) {
  if (path == position_.path) position_.is_rotated = false;  // someone writes it again
  rewind();
  position_.head = position_.tail = {};
  position_.leading.clear();
  position_.examined = 0;
  copy_wait_ = CopyWait::none;
  move_to(path, stamp);
}

void FollowedFile::rewind() {
  if (batch_) batch_->is_of_former_content = true;
  reader_ = RowReader(context_.options);
  position_.cursor = {};
  position_.run_start = position_.first;
  position_.run_length = 0;
  position_.is_matching = must_save_first_ = true;
  has_fragment_ = false;
  save_within(kSavePositionWithin);
}

void FollowedFile::note_replaced() {
  // An upload that is interrupted and repeated counts once.
  if (std::exchange(position_.may_be_upload, true)) context_.replaced.withdraw(kFollowedLossPrefix + path());
  context_.replaced.add(kFollowedLossPrefix + path());
  (void)context_.replaced.sync();  // F7
  save_within({});
}

void FollowedFile::withdraw_replacement() {
  position_.may_be_upload = false;
  if (!save()) return;  // F7
  context_.replaced.withdraw(kFollowedLossPrefix + path());
  (void)context_.replaced.sync();
}

void FollowedFile::note_missing() {
  unblock();
  // The caller has reported any loss. Only the batch remains to be stored.
  position_.size = batch_ && !batch_->is_of_former_content ? batch_->examined : position_.examined;
  position_.is_missing = true;
  position_.missing_since_ns = context_.clock.wall().since_1970.count();
  changed_at_ = now();
  has_fragment_ = false;
  copy_wait_ = CopyWait::none;
  displaced_at_.reset();
  save_within({});
}

bool FollowedFile::check_expiry() {
  if (!position_.is_missing || batch_) return false;
  const Nanoseconds window = context_.options.ledger_window, wall = context_.clock.wall().since_1970;
  if (is_blank() || now() - changed_at_ >= window) return true;
  const Nanoseconds since(position_.missing_since_ns);
  if (wall < kEarliestTrueTime) return false;
  if (since >= kEarliestTrueTime) return wall - since >= window;
  position_.missing_since_ns = wall.count();
  save_within(kSavePositionWithin);
  return false;
}

void FollowedFile::block(const Error& error) {
  context_.blocked.note_unreadable(path(), error);
  if (now() >= retry_at_) retry_at_ = now() + kRetryPosition;
  is_blocked_ = wants_read_ = true;
}

void FollowedFile::unblock() {
  if (std::exchange(is_blocked_, false)) context_.blocked.clear(path());
  retry_at_ = Nanoseconds::min();
}

bool FollowedFile::is_readable() const {
  return wants_read_ && stamp_ && !batch_ && !position_.is_missing && !displaced_at_ && !is_waiting() &&
         now() >= retry_at_;
}

Result<std::optional<RowChunk>> FollowedFile::read_unless_changed(FileSystem& fs, std::size_t max) {
  const auto file = fs.open(path(), OpenMode::read);
  if (!file) return file.error();
  const auto stamp = times_of(fs).stamp(path());
  if (!stamp) return stamp.error();
  if (stamp->inode != position_.inode || stamp->size < position_.size) return std::optional<RowChunk>();
  const bool ended = has_ended() && stamp_ == *stamp;
  auto chunk = reader_.read(**file, position_.cursor, keeps_former_subject() ? 1 : max, ended);
  if (!chunk) return chunk.error();
  if (ended) chunk->has_fragment = false;
  const auto holds = anchors_hold(**file, position_);  // F4
  if (!holds) return holds.error();
  return *holds ? std::optional(*std::move(chunk)) : std::nullopt;
}

std::optional<RowChunk> FollowedFile::read(FileSystem& fs, std::size_t max) {
  auto chunk = read_unless_changed(fs, max);
  if (chunk.ok() && chunk->has_value()) return *std::move(chunk);
  if (chunk.ok() || chunk.error().kind == ErrorKind::not_found) {
    displace();
    context_.wants_scan = true;
  } else {
    block(chunk.error());
  }
  return std::nullopt;
}

void FollowedFile::remember_content(const RowChunk& chunk) {
  if (chunk.rows.empty()) return;
  if (is_unread()) {
    position_.examined = 0;
    save_within(kSavePositionWithin);
  }
  position_.head = {0, chunk.head.size(), position_.digest(chunk.head)};
  position_.tail = {chunk.rows.back().end.offset - chunk.tail.size(), chunk.tail.size(), position_.digest(chunk.tail)};
  if (position_.run_length >= kLeadingRows) return;
  position_.leading.resize(static_cast<std::size_t>(position_.run_length));
  for (const FileRow& row : chunk.rows) {
    if (position_.leading.size() < kLeadingRows) position_.leading.push_back(position_.digest(row.content()));
  }
}

Result<std::size_t> FollowedFile::skip_known(const RowChunk& chunk) {
  RunMatcher matcher(context_.store, position_);
  std::size_t skipped = 0;
  while (position_.is_matching && skipped < chunk.rows.size()) {
    const auto known = matcher.is_known(position_.digest(chunk.rows[skipped].content()));
    if (!known) return known.error();
    save_within(kSavePositionWithin);
    if (*known) {
      position_.cursor = chunk.rows[skipped++].end;
      // Only an overlap with the last known row rules out a gap. Earlier rows may be titles that every file has.
      if (position_.may_be_upload && position_.run_start + position_.run_length == position_.history_end())
        withdraw_replacement();
    } else {
      must_save_first_ = true;
      position_.may_be_upload = false;
    }
  }
  return skipped;
}

void FollowedFile::start_anew() {
  context_.damage_at = now();
  context_.store.remove(position_);
  FilePosition fresh = new_file_position(position_.first_path, context_.clock.wall().since_1970.count());
  fresh.path = position_.path;
  fresh.is_rotated = position_.is_rotated;
  position_ = std::move(fresh);
  may_repeat_ = false;
  rewind();
  note_stamp(stamp());
}

void FollowedFile::take(RowChunk chunk, std::vector<Incoming>* messages) {
  unblock();
  if (chunk.saw_carriage_return) context_.carriage_return_at = now();
  has_fragment_ = chunk.has_fragment && !chunk.not_text;
  is_blocked_ = chunk.is_too_large || chunk.not_text;
  if (chunk.not_text) context_.blocked.note_not_text(path(), *chunk.not_text);
  if (chunk.is_too_large) {
    context_.blocked.note_long_line(path());
    retry_at_ = now() + kRetryFollowedFile;
  }
  remember_content(chunk);
  const auto skipped = skip_known(chunk);
  if (!skipped) {
    if (skipped.error().kind == ErrorKind::corrupt) return start_anew();
    state_error_ = skipped.error().text;
    retry_at_ = now() + kRetryPosition;
    return;
  }
  if (*skipped == chunk.rows.size()) {
    if (chunk.is_last) set_examined(chunk.file_size);
    wants_read_ = !chunk.is_last && !is_blocked_;
    if (!wants_read_ && is_blank() && !has_saved_ && save_at_ != Nanoseconds::max()) save_within({});  // for its inode
    return;
  }
  if (messages == nullptr) return;
  if (!may_repeat_ && std::exchange(position_.subject, context_.options.subject) != context_.options.subject)
    must_save_first_ = true;
  if ((must_save_first_ || unsaved_rows_ >= kMostUnsavedRows) && !save()) {
    retry_at_ = retry_save_at_;
    return;
  }
  must_save_first_ = false;
  wants_read_ = !chunk.is_last;

  Incoming common;
  common.receipt = to_hex(position_.id);
  common.has_new_id = has_accepted_row_ && position_.count >= new_from_count_;  // F6
  common.envelope.source = context_.options.name;
  common.envelope.subject = position_.subject;
  if (keeps_former_subject()) common.routed_as = context_.options.subject;
  // Without the file's time, the timestamp counts as a time of receipt, and is corrected if the clock was wrong.
  common.envelope.headers = {dropped_file_headers(position_.first_path, 0).front()};
  common.envelope.origin.timestamp_ns = context_.clock.wall().since_1970.count();
  const RowCursor end = chunk.rows.back().end;
  Batch batch{{}, chunk.rows.size() - *skipped, end, chunk.is_last ? chunk.file_size : end.offset};
  for (FileRow& row : std::span(chunk.rows).subspan(*skipped)) {
    batch.digests.push_back(position_.digest(row.content()));
    messages->push_back(
        message_of(std::move(row), batch.digests.back(), position_.count + batch.digests.size(), common));
  }
  batch_ = std::move(batch);
}

Incoming FollowedFile::message_of(FileRow row, std::uint64_t digest, std::uint64_t count,
                                  const Incoming& common) const {
  Incoming message = common;
  Envelope& envelope = message.envelope;
  // With 62 bits and a count, the sequence stays a positive SQL integer.
  envelope.origin.sequence = ((row.is_bad ? digest : load_le<std::uint64_t>(position_.id.data())) >> 2U) + count;
  if (row.is_bad) {
    message.unreadable = Reason::bad_row;
    envelope.origin.timestamp_ns =
        position_.created_ns;  // its key is made of the origin, which a crash must not change
  }
  envelope.payload = std::move(row.payload);
  add_line_headers(envelope, common.receipt, row.line, count);
  return message;
}

// F2
void FollowedFile::acknowledge(const Incoming& message) {
  if (message.verdict.kind != VerdictKind::duplicate) may_repeat_ = false;
  if (message.verdict.kind == VerdictKind::accepted && !message.ignored) has_accepted_row_ = true;
  if (!batch_ || --batch_->unacknowledged > 0) return;
  const Batch batch = *std::exchange(batch_, std::nullopt);
  position_.recent.insert(position_.recent.end(), batch.digests.begin(), batch.digests.end());
  position_.count += batch.digests.size();
  unsaved_rows_ += batch.digests.size();
  if (!batch.is_of_former_content) {
    position_.run_length += batch.digests.size();
    position_.cursor = batch.end;
    set_examined(batch.examined);
  }
  save_within(unsaved_rows_ >= kMostUnsavedRows ? Nanoseconds(0) : kSavePositionWithin);
  save_if_due(false);
}

void FollowedFile::set_examined(std::uint64_t examined) {
  if (std::exchange(position_.examined, examined) != examined) save_within(kSavePositionWithin);
  if (examined >= position_.size && !position_.is_matching) may_repeat_ = false;
  // Otherwise a crash and a deletion would report rows as lost that are stored.
  if (is_saved_as_unstored_ && examined >= position_.size) save_within({});
}

bool FollowedFile::wait_as_copy() {
  if (copy_wait_ == CopyWait::over) return false;
  unblock();
  copy_wait_ = CopyWait::waiting;
  copy_wait_until_ = now() + context_.options.quiet;
  set_examined(position_.size);  // the deletion of a copy loses nothing
  return true;
}

void FollowedFile::end_wait(Nanoseconds scanned_at) {
  if (is_waiting() && scanned_at >= copy_wait_until_) copy_wait_ = CopyWait::over;
}

void FollowedFile::save_within(Nanoseconds time) {
  save_at_ = std::min(save_at_, now() + time);
}

bool FollowedFile::save_if_due(bool at_once) {
  if (at_once && !batch_ && !may_repeat_ && !std::exchange(position_.subject, "").empty()) save_within({});
  return save_at_ != Nanoseconds::max() && (at_once || now() >= save_at_) && save();
}

bool FollowedFile::save() {
  if (now() < retry_save_at_) return false;
  const Result<void> saved = context_.store.save(position_);
  state_error_ = saved ? "" : saved.error().text;
  if (!saved) {
    retry_save_at_ = now() + kRetryPosition;
    save_within({});
    return false;
  }
  has_saved_ = true;
  is_saved_as_unstored_ = position_.size > position_.examined;
  unsaved_rows_ = 0;
  save_at_ = Nanoseconds::max();
  return true;
}

// The writer's clock may be wrong, so the file's time counts only until a change is seen.
Nanoseconds FollowedFile::fragment_age(Nanoseconds monotonic, Nanoseconds wall) const {
  if (!has_fragment_ || position_.is_rotated || wants_read_) return {};
  const Nanoseconds modified(position_.modified_ns), unchanged = monotonic - changed_at_;
  return has_changed_ || modified < kEarliestTrueTime ? unchanged : std::max(unchanged, wall - modified);
}

void FollowedFile::mark() {
  marked_size_ = position_.size;
  retry_at_ = retry_save_at_ = Nanoseconds::min();
}

void FollowedFile::add_to(MarkedFiles& marked) const {
  if (!marked_size_) return;
  const auto waits_until = [&](Nanoseconds time) {
    ++marked.not_quiet;
    marked.first_quiet_at = std::min(marked.first_quiet_at, time);
  };
  const bool is_behind = position_.cursor.offset < *marked_size_;
  if (batch_ && (is_behind || batch_->is_of_former_content)) marked.has_unread = true;
  if (position_.is_missing) return;
  if (displaced_at_ && !is_blocked_) return waits_until(*displaced_at_ + context_.options.quiet);
  if (is_waiting()) return waits_until(copy_wait_until_);
  if (is_readable() && is_behind) {
    marked.has_unread = true;
  } else if (is_blocked_ || (wants_read_ && !batch_ && is_behind)) {
    ++marked.blocked;
  } else if (has_fragment_ && is_behind) {
    if (position_.is_rotated) return waits_until(changed_at_ + context_.options.quiet);
    ++marked.changing;
  }
}

}  // namespace holdfast
