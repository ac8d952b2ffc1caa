#include "appliance/sources/directory/follow/followed_file.h"

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "appliance/intake/source_type.h"
#include "appliance/sources/directory/files/file_messages.h"
#include "appliance/sources/directory/files/lost_files.h"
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
constexpr Nanoseconds kKeepOpenWhileIdle = std::chrono::hours(24);
// Each pass over a file that is edited in place reads all its rows, and writes a digest for each.
constexpr Nanoseconds kRereadPausePerRow = std::chrono::milliseconds(1);
constexpr std::uint64_t kSearchedForEqualRows = std::uint64_t{1} << 20;
constexpr std::size_t kRowsInSearch = 4096;

// Whether a row that a replacement shares with the former content is a reading, rather than a title or a footer.
bool shows_overlap(const FileRow& row, bool is_in_beginning) {
  if (has_only_time_of_day(row)) return false;
  if (!row.text.empty()) return true;  // a CSV row
  return has_date_and_time(row) ||
         (!is_in_beginning && as_text(row.payload).find_first_of("0123456789") != std::string_view::npos);
}

}  // namespace

void FollowContext::note_loss(LossNotice& notice, std::string detail) {
  ++losses;
  notice.add(std::move(detail));
  (void)notice.sync();  // the device's LossStore keeps a loss that cannot be saved here
}

FollowedFile::FollowedFile(FollowContext& context, FilePosition position)
    : context_(context), position_(std::move(position)), changed_at_(now()) {
  if (!context_.options.csv) position_.lacks_csv_state = false;
  if (may_repeat_) new_from_count_ = position_.count + kMostRepeatedRows;
}

bool FollowedFile::has_unstored() const {
  const bool has_read_ahead = batch_ && !batch_->is_of_former_content;
  return position_.size > (has_read_ahead ? batch_->examined : position_.examined) || (has_fragment_ && may_end());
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
  if (!in_place.ok() || !*in_place) return displace();
  was_out_of_reach_ = false;
  if (position_.was_edited && !wants_read_ && now() >= reread_at_) {
    rewind();
  } else if (now() >= quiet_at() && ((has_fragment_ && may_end()) || is_unfinished_archive_)) {
    wants_read_ = true;
  }
  if (awaits_header() && now() >= header_due_at_) wants_read_ = true;
}

void FollowedFile::displace() {
  displaced_at_ = now();
  upload_size_ = 0;
}

Result<bool> FollowedFile::is_in_place(FileSystem& fs) {
  const auto stamp = times_of(fs).stamp(path());
  if (!stamp) return stamp.error();
  if (stamp->type != NameType::file || stamp->inode != position_.inode) return false;
  if (is_unread() && !position_.has_inode_of(*stamp)) return false;  // there are no anchors to show that
  if (stamp_ == *stamp && now() < recheck_at_) return true;
  const auto content = context_.contents.open(fs, path());
  if (!content) return content.error();
  if (content->stamp.inode != position_.inode) return false;
  const PathStamp& current = content->stamp;
  const bool is_touched = current.modified_ns != position_.modified_ns;
  if (content->is_archive) {
    // An unchanged archive is not expanded again. It may lack lines that were read through the descriptor.
    const bool is_unchanged = current.size == position_.archive_size && !is_touched;
    auto holds = is_unchanged && current.inode != 0 ? true : anchor_holds(*content->file, position_, position_.head);
    if (!holds.ok() || !*holds) return holds;
    recheck_at_ = Nanoseconds::max();
    if (stamp_ == current) return true;
    note_stamp({current, is_unchanged || !is_unread() ? position_.size : current.size, is_unchanged});
    return true;
  }
  if (current.size < position_.size && has_unstored()) return false;
  auto holds = anchors_hold(*content->file, position_);
  if (!holds.ok() || !*holds) return holds;
  recheck_at_ = Nanoseconds::max();
  if (stamp_ == current) return true;
  // A write that added nothing has changed something between the anchors, unless it filled reserved space.
  if (is_touched && current.size == position_.size && current.size > 0 && !is_unread()) {
    const auto end = read_bytes_at(*content->file, current.size - std::min<std::uint64_t>(current.size, 2), 2);
    if (!end) return end.error();
    if (as_text(*end).find_first_not_of('\0') != std::string_view::npos) position_.was_edited = true;
  }
  note_stamp({current});
  if (position_.was_edited && now() >= reread_at_ && position_.examined >= position_.size) rewind();
  return true;
}

void FollowedFile::note_stamp(const Sighting& seen) {
  const PathStamp& stamp = seen.stamp;
  if (stamp.modified_ns != position_.modified_ns || stamp.inode != position_.inode) save_within(kSavePositionWithin);
  position_.modified_ns = stamp.modified_ns;
  position_.inode = stamp.inode;
  position_.born_ns = stamp.born_ns;
  position_.archive_size = seen.is_archive ? stamp.size : 0;
  has_changed_ = has_changed_ || (stamp_ && *stamp_ != stamp);
  stamp_ = stamp;
  recheck_at_ = now() + kCoarsestFileTime;  // a second write within that time may leave the stamp as it is
  if (position_.leading.size() < kLeadingRows) context_.seeks_copies_until = recheck_at_;
  if (is_detached_) return;
  note_size(seen.size);
  if (seen.is_archive && !is_unread() && !has_unstored() && !batch_) wants_read_ = false;
}

void FollowedFile::note_size(std::uint64_t size) {
  if (size != position_.size) save_within(kSavePositionWithin);
  if (is_waiting() && size > position_.size + kCopyGrowthBytes) copy_wait_until_ = now() + context_.options.quiet;
  if (position_.size < kSearchedForEqualRows) has_sought_equal_rows_ = false;
  if (marked_size_ && position_.archive_size != 0) marked_size_ = size;
  position_.size = size;
  position_.examined = is_waiting() ? size : std::min(position_.examined, size);
  changed_at_ = now();
  wants_read_ = true;
}

bool FollowedFile::awaits_upload(const PathStamp& stamp) {
  if (stamp.size > std::exchange(upload_size_, stamp.size) && stamp.size >= position_.head.size) displaced_at_ = now();
  return displaced_at_ && now() < *displaced_at_ + context_.options.quiet;
}

void FollowedFile::move_to(const std::string& path, const Sighting& seen) {
  unblock();
  if (path != position_.path || position_.is_missing) save_within({});
  if (path != position_.path) position_.is_rotated = path != position_.first_path;
  position_.path = path;
  position_.is_missing = position_.has_moved_away = is_rest_ = was_out_of_reach_ = false;
  displaced_at_.reset();
  note_stamp(seen);
}

void FollowedFile::continue_at(const std::string& path, const Sighting& seen) {
  // The compressed file may still get a line from a writer that has it open.
  const std::optional<PathStamp> open = open_stamp();
  const bool is_compressed = open && seen.is_archive && open->links == 0 && open->size >= seen.size;
  if (is_compressed && !is_detached_) note_size(open->size);
  is_detached_ = ends_when_quiet_ = is_compressed;
  if (!is_compressed && (!open || open->inode != seen.stamp.inode)) close();
  // A replacement may differ between the anchors. On FAT, only the inode changes with each mount.
  if (path == position_.path && seen.stamp.modified_ns != position_.modified_ns && !is_compressed) rewind();
  // An archive also ends an unfinished line.
  if (seen.is_archive && (position_.archive_size == 0 || position_.cursor.offset == 0))
    position_.examined = std::min(position_.examined, position_.cursor.offset);
  move_to(path, seen);
}

void FollowedFile::restart_at(const std::string& path, const Sighting& seen) {
  if (path == position_.path) position_.is_rotated = false;  // someone writes it again
  is_detached_ = false;
  close();
  rewind();
  position_.head = position_.tail = {};
  position_.leading.clear();
  position_.examined = 0;
  copy_wait_ = CopyWait::none;
  move_to(path, seen);
}

void FollowedFile::rewind() {
  if (batch_) batch_->is_of_former_content = true;
  reader_ = RowReader(context_.options);
  reread_at_ =
      now() + kRereadPausePerRow * static_cast<std::int64_t>(std::min<std::uint64_t>(position_.run_length, UINT32_MAX));
  position_.cursor = replayed_ = {};
  position_.former_start = position_.run_start;
  position_.former_end = position_.history_end();
  position_.run_length = skipped_lines_ = 0;
  position_.is_matching = must_save_first_ = wants_read_ = true;
  position_.was_edited = position_.lacks_csv_state = false;
  has_fragment_ = has_sought_equal_rows_ = ends_with_new_row_ = has_saved_rewrite_ = false;
  known_ = {};
  matched_at_ = now();
  save_within(kSavePositionWithin);
}

void FollowedFile::forget_former_content() {
  position_.has_equal_rows = true;
  position_.run_start = position_.history_end();
  if (batch_) batch_->precedes_other_file = true;
}

void FollowedFile::note_replaced() {
  position_.was_replaced = true;
}

void FollowedFile::judge_replacement() {
  if (!position_.was_replaced) return;
  context_.note_loss(context_.replaced, kFollowedLossPrefix + path());  // F7
  position_.was_replaced = false;
  save_within({});
}

void FollowedFile::note_missing() {
  unblock();
  judge_replacement();
  const std::optional<PathStamp> open = open_stamp();
  is_detached_ = open.has_value();
  if (open) {
    position_.has_moved_away = open->links > 0;
    ends_when_quiet_ = open->links > 0;  // the unfinished line of a deleted file may be that of a failed upload
    note_size(open->size);
  } else {
    // Only the batch remains to be stored.
    position_.size = batch_ && !batch_->is_of_former_content ? batch_->examined : position_.examined;
  }
  position_.is_missing = true;
  position_.missing_since_ns = context_.clock.wall().since_1970.count();
  changed_at_ = now();
  has_fragment_ = is_unfinished_archive_ = false;
  copy_wait_ = CopyWait::none;
  displaced_at_.reset();
  save_within({});
}

bool FollowedFile::check_expiry() {
  if (!position_.is_missing || batch_ || is_detached_) return false;
  const Nanoseconds window = context_.options.ledger_window, wall = context_.clock.wall().since_1970;
  if (is_blank() || (is_rest_ && position_.count == 0) || now() - changed_at_ >= window) return true;
  const Nanoseconds since(position_.missing_since_ns);
  if (wall < kEarliestTrueTime) return false;
  if (since >= kEarliestTrueTime) return wall - since >= window;
  position_.missing_since_ns = wall.count();
  save_within(kSavePositionWithin);
  return false;
}

void FollowedFile::read_copies_from(std::int64_t modified_ns) {
  position_.copies_from_ns = std::max(position_.copies_from_ns, modified_ns);
}

void FollowedFile::continue_times_of(const FollowedFile& earlier) {
  const RowTimeOrder& order = (earlier.batch_ ? earlier.batch_->end : earlier.position_.cursor).csv.order;
  if (order.latest > position_.cursor.csv.order.latest) position_.cursor.csv.order = order;
}

std::optional<PathStamp> FollowedFile::open_stamp() const {
  return open_ ? stamp_of_open(*open_) : std::nullopt;
}

bool FollowedFile::has_inode(std::uint64_t inode) const {
  return (!position_.is_missing && position_.inode == inode) || open_stamp().value_or(PathStamp()).inode == inode;
}

void FollowedFile::offer(std::unique_ptr<File> file) {
  if (!open_) open_ = std::move(file);
}

void FollowedFile::read_departed(std::unique_ptr<File> file) {
  open_ = std::move(file);
  is_rest_ = true;
  note_missing();
  if (!has_unstored()) save_at_ = Nanoseconds::max();
}

void FollowedFile::keep_open(FileSystem& fs, bool may_open) {
  if (is_detached_) {
    const std::uint64_t size = open_stamp().value_or(PathStamp()).size;
    if (size < position_.size) return close();
    if (size > position_.size) note_size(size);
    if (now() >= quiet_at() && has_fragment_ && ends_when_quiet_) wants_read_ = true;
  }
  const bool is_done = !wants_read_ && !batch_ && !displaced_at_;
  const bool has_left = is_detached_ || position_.is_rotated;
  if (open_ && is_done && now() >= (has_left ? quiet_at() : changed_at_ + kKeepOpenWhileIdle)) close();
  if (open_ || !may_open || !wants_read_ || position_.is_missing || displaced_at_ || position_.archive_size != 0)
    return;
  if (!has_changed_ && context_.clock.wall().since_1970 - kKeepOpenWhileIdle > Nanoseconds(position_.modified_ns))
    return;
  auto content = context_.contents.open(fs, path());
  if (content.ok() && !content->is_archive && content->stamp.inode == position_.inode) open_ = std::move(content->file);
  if (!open_stamp()) open_.reset();
}

void FollowedFile::close() {
  open_.reset();
  if (!is_detached_) return;
  const bool has_lost_rows = position_.is_missing && has_unstored();
  is_detached_ = has_fragment_ = false;
  if (has_lost_rows) context_.note_loss(context_.lost, kFollowedLossPrefix + path());
  if (has_lost_rows) note_missing();
}

std::optional<PathStamp> FollowedFile::departed_stamp(FileSystem& fs) const {
  const std::optional<PathStamp> open = open_stamp();
  if (!open || open->size < position_.size || is_waiting()) return std::nullopt;
  const auto at_path = times_of(fs).stamp(path());
  if (at_path.ok() && at_path->inode == open->inode) return std::nullopt;
  const auto holds = anchors_hold(*open_, position_);
  return holds.ok() && *holds ? open : std::nullopt;
}

bool FollowedFile::is_contained_in(File& other) const {
  const std::optional<PathStamp> open = open_stamp();
  return open && open->size > 0 && is_prefix_of(*open_, open->size, other);
}

bool FollowedFile::begins_with(File& other, std::uint64_t size) const {
  const std::optional<PathStamp> open = open_stamp();
  return open && open->links == 0 && size > 0 && is_prefix_of(other, size, *open_);
}

FilePosition FollowedFile::position_of_rest() const {
  FilePosition rest = new_file_position(position_.first_path, context_.clock.wall().since_1970.count());
  const bool has_read_ahead = batch_ && !batch_->is_of_former_content;
  rest.key = position_.key;
  rest.path = position_.path;
  rest.is_rotated = true;
  rest.has_equal_rows = position_.has_equal_rows;
  rest.lacks_csv_state = position_.lacks_csv_state;
  rest.modified_ns = position_.modified_ns;
  rest.copies_from_ns = position_.copies_from_ns;
  rest.size = position_.size;
  rest.examined = has_read_ahead ? batch_->examined : position_.examined;
  rest.cursor = has_read_ahead ? batch_->end : position_.cursor;
  rest.head = position_.head;
  rest.tail = position_.tail;
  rest.leading = position_.leading;
  return rest;
}

void FollowedFile::take_rest_of(FollowedFile& original) {
  read_departed(std::move(original.open_));
  original.is_detached_ = false;
  marked_size_ = original.marked_size_;
  // An editor that adds the header replaces the file, which is no loss.
  if (!position_.has_moved_away) header_due_at_ = original.header_due_at_;
  // It has no history of its own. If the original's cannot be read, known rows are repeated.
  if (original.position_.is_matching && position_.size > position_.cursor.offset &&
      original.known_.load(context_.store, original.position_).ok()) {
    known_ = std::exchange(original.known_, {});
    position_.is_matching = true;
    position_.has_equal_rows = original.position_.has_equal_rows;
  }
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
  return wants_read_ && (stamp_ || is_detached_) && !batch_ && is_present() && !displaced_at_ && !is_waiting() &&
         now() >= retry_at_;
}

Result<std::optional<RowChunk>> FollowedFile::read_unless_changed(FileSystem& fs, std::size_t max) {
  const bool ended = may_end() && now() >= quiet_at();
  if (is_detached_) {
    const std::uint64_t size = open_stamp().value_or(PathStamp()).size;
    if (size < position_.size) return std::optional<RowChunk>();
    return read_from(*open_, position_.size, max, ended && size == position_.size);
  }
  const auto content = context_.contents.open(fs, path());
  if (!content) return content.error();
  if (content->stamp.inode != position_.inode) return std::optional<RowChunk>();
  const auto seen = content->sighting();
  is_unfinished_archive_ = false;
  if (!seen && (seen.error().kind == ErrorKind::corrupt || seen.error().kind == ErrorKind::invalid))
    return refuse_archive(seen.error());
  if (!seen) return seen.error();
  if (seen->is_archive && position_.archive_size == 0) {
    open_.reset();
    position_.examined = std::min(position_.examined, position_.cursor.offset);
    note_stamp(*seen);
  }
  if (seen->size < position_.size) return std::optional<RowChunk>();
  return read_from(*content->file, seen->size, max, seen->is_archive || (ended && stamp_ == seen->stamp));
}

bool FollowedFile::was_quiet_when_found() const {
  return !has_changed_ &&
         context_.clock.wall().since_1970 - context_.options.quiet > Nanoseconds(position_.modified_ns);
}

// Changes do not extend the wait, because a logger may keep overwriting its only row.
void FollowedFile::judge_missing_header(RowChunk& chunk) {
  if (!chunk.missing_header) {
    header_due_at_ = Nanoseconds::max();
    return;
  }
  if (position_.is_missing && !lacks_header()) context_.note_loss(context_.lost, kFollowedLossPrefix + path());
  header_due_at_ = std::min(header_due_at_, was_quiet_when_found() ? now() : quiet_at());
  if (now() >= header_due_at_) chunk.not_text = chunk.missing_header;
  if (position_.is_missing) chunk.not_text.reset();  // no file is left to repair
}

// An archive that is still being written is no fault.
std::optional<RowChunk> FollowedFile::refuse_archive(const Error& error) {
  is_unfinished_archive_ = error.kind == ErrorKind::corrupt && now() < quiet_at() && !was_quiet_when_found();
  open_.reset();
  RowChunk chunk;
  chunk.file_size = position_.size;
  chunk.is_last = true;
  if (!is_unfinished_archive_) chunk.not_text = error;
  return chunk;
}

Result<std::optional<RowChunk>> FollowedFile::read_from(File& file, std::uint64_t size, std::size_t max, bool ended) {
  HOLDFAST_TRY(seek_equal_rows(file, size));
  const bool replays = position_.lacks_csv_state && size > position_.cursor.offset;
  auto chunk =
      reader_.read(file, size, replays ? replayed_ : position_.cursor, keeps_former_subject() ? 1 : max, ended);
  if (!chunk) return chunk.error();
  if (ended) chunk->has_fragment = false;
  // F4. An archive that changes is another one, and going back in it is slow.
  const auto holds = replays && position_.archive_size != 0 ? true : anchors_hold(file, position_);
  if (!holds) return holds.error();
  return *holds ? std::optional(*std::move(chunk)) : std::nullopt;
}

// This must be known before the first row is skipped.
Result<void> FollowedFile::seek_equal_rows(File& file, std::uint64_t size) {
  if (!position_.is_matching || position_.has_equal_rows || position_.history_end() == 0 || has_sought_equal_rows_)
    return {};
  RowReader reader(context_.options);
  std::unordered_set<std::uint64_t> digests;
  for (RowCursor cursor; cursor.offset < kSearchedForEqualRows && !has_found_equal_rows_;) {
    const auto chunk = reader.read(file, size, cursor, kRowsInSearch, false);
    if (!chunk) return chunk.error();
    for (const FileRow& row : chunk->rows) {
      if (!digests.insert(position_.digest(row.content())).second && !has_date_and_time(row))
        has_found_equal_rows_ = true;
    }
    if (chunk->is_last || chunk->rows.empty()) break;
    cursor = chunk->rows.back().end;
  }
  has_sought_equal_rows_ = true;
  return {};
}

std::optional<RowChunk> FollowedFile::read(FileSystem& fs, std::size_t max) {
  auto chunk = read_unless_changed(fs, max);
  if (chunk.ok() && chunk->has_value()) return *std::move(chunk);
  if (is_detached_ && (chunk.ok() || position_.is_missing)) {
    close();
  } else if (chunk.ok() || chunk.error().kind == ErrorKind::not_found) {
    displace();
    context_.wants_scan = true;
  } else {
    block(chunk.error());
  }
  return std::nullopt;
}

// Drops the rows before the cursor, which were read only for their headers and decimal marks.
void FollowedFile::replay(RowChunk& chunk) {
  if (!position_.lacks_csv_state || chunk.file_size <= position_.cursor.offset) return;
  const auto unread =
      std::ranges::find_if(chunk.rows, [this](const FileRow& row) { return row.end.offset > position_.cursor.offset; });
  if (unread != chunk.rows.begin()) replayed_ = std::prev(unread)->end;
  if (unread != chunk.rows.end() || (chunk.is_last && !chunk.not_text)) {
    position_.cursor = replayed_;
    position_.lacks_csv_state = false;
    save_within(kSavePositionWithin);
  }
  chunk.rows.erase(chunk.rows.begin(), unread);
}

void FollowedFile::remember_content(const RowChunk& chunk) {
  if (chunk.rows.empty()) return;
  if (is_unread()) {
    position_.examined = 0;
    save_within(kSavePositionWithin);
  }
  position_.head = {0, chunk.head.size(), position_.digest(chunk.head)};
  position_.tail = {chunk.rows.back().end.offset - chunk.tail.size(), chunk.tail.size(), position_.digest(chunk.tail)};
  if (position_.run_length >= kLeadingRows || (is_rest_ && !is_unread())) return;
  position_.leading.resize(static_cast<std::size_t>(position_.run_length));
  for (const FileRow& row : chunk.rows) {
    if (position_.leading.size() < kLeadingRows) position_.leading.push_back(position_.digest(row.content()));
  }
}

Result<std::size_t> FollowedFile::skip_known(const RowChunk& chunk) {
  position_.has_equal_rows = position_.has_equal_rows || has_found_equal_rows_;
  std::size_t skipped = 0;
  for (; position_.is_matching && skipped < chunk.rows.size(); ++skipped) {
    const FileRow& row = chunk.rows[skipped];
    const std::uint64_t digest = position_.digest(row.content()), run_start = position_.run_start;
    const auto is_unchanged = known_.extend_beginning(context_.store, position_, digest);
    if (!is_unchanged) return is_unchanged.error();
    if (position_.run_start != run_start) must_save_first_ = true;
    if (*is_unchanged) {
      const bool is_whole = position_.run_start + position_.run_length == position_.former_end;
      if (position_.was_replaced && (is_whole || position_.run_length >= kLeadingRows || shows_overlap(row, true)))
        position_.was_replaced = false;
    } else if (position_.run_start == position_.first &&
               position_.run_length >= position_.former_end - position_.first && !known_.is_loaded()) {
      position_.is_matching = false;  // no other row is stored
      must_save_first_ = true;
      break;
    } else {
      HOLDFAST_TRY(context_.store.limit_recent(position_));
      HOLDFAST_TRY(known_.load(context_.store, position_));
      if (!match_stored_copy(row, digest)) break;
      position_.recent.push_back(digest);
      ++position_.run_length;
    }
    position_.cursor = row.end;
    ends_with_new_row_ = false;
  }
  if (skipped == 0) return skipped;
  matched_at_ = now();
  save_within(kSavePositionWithin);
  return skipped;
}

bool FollowedFile::match_stored_copy(const FileRow& row, std::uint64_t digest) {
  if (!position_.is_matching || !known_.has_copy(digest)) return false;
  if (position_.has_equal_rows ? !has_date_and_time(row) : has_only_time_of_day(row)) return false;
  known_.match(digest);
  if (position_.was_replaced && (known_.has_matched_former_content() || shows_overlap(row, false)))
    position_.was_replaced = false;
  return true;
}

// Until then, the rest of an upload may bring more known rows. Afterwards, each appended row is new.
void FollowedFile::finish_matching(bool at_once) {
  if (!position_.is_matching || wants_read_ || batch_ || (is_rest_ && is_detached_)) return;
  if (!at_once && now() < matched_at_ + context_.options.quiet) return;
  known_ = {};
  if (!ends_with_new_row_) return;
  position_.is_matching = false;
  must_save_first_ = true;
  save_within(kSavePositionWithin);
}

void FollowedFile::start_anew() {
  context_.damage_at = now();
  context_.store.remove(position_);
  FilePosition fresh = new_file_position(position_.first_path, context_.clock.wall().since_1970.count());
  fresh.path = position_.path;
  fresh.is_rotated = position_.is_rotated;
  fresh.is_missing = position_.is_missing;
  fresh.copies_from_ns = position_.copies_from_ns;
  fresh.size = position_.archive_size != 0 && !is_detached_ ? 0 : position_.size;
  position_ = std::move(fresh);
  may_repeat_ = false;
  rewind();
  note_stamp({stamp()});
}

void FollowedFile::take(RowChunk chunk, std::vector<Incoming>* messages) {
  unblock();
  if (chunk.saw_carriage_return) context_.carriage_return_at = now();
  judge_missing_header(chunk);
  has_fragment_ = chunk.has_fragment && !chunk.not_text;
  is_blocked_ = chunk.is_too_large || chunk.not_text;
  if (chunk.not_text) context_.blocked.note_not_text(path(), *chunk.not_text);
  if (chunk.is_too_large) {
    context_.blocked.note_long_line(path());
    retry_at_ = now() + kRetryFollowedFile;
  }
  skipped_lines_ = std::max(skipped_lines_, chunk.skipped);
  replay(chunk);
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
    if (chunk.is_last) judge_replacement();
    wants_read_ = !chunk.is_last && !is_blocked_;
    if (!wants_read_ && is_blank() && !has_saved_ && !is_rest_ && save_at_ != Nanoseconds::max())
      save_within({});  // for its inode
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
  hand_out(std::move(chunk), *skipped, *messages);
}

// The first row after the skipped ones is new.
void FollowedFile::hand_out(RowChunk chunk, std::size_t skipped, std::vector<Incoming>& messages) {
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
  common.stamped_at = now();
  const RowCursor end = chunk.rows.back().end;
  Batch batch{.digests = {}, .end = end, .examined = chunk.is_last ? chunk.file_size : end.offset};
  for (FileRow& row : std::span(chunk.rows).subspan(skipped)) {
    const std::uint64_t digest = batch.digests.emplace_back(position_.digest(row.content()));
    ends_with_new_row_ = batch.messages == 0 || !match_stored_copy(row, digest);
    if (ends_with_new_row_)
      messages.push_back(message_of(std::move(row), digest, position_.count + ++batch.messages, common));
  }
  if (batch.messages < batch.digests.size()) matched_at_ = now();
  batch.unacknowledged = batch.messages;
  batch_ = std::move(batch);
  if (chunk.is_last) judge_replacement();
}

Incoming FollowedFile::message_of(FileRow row, std::uint64_t digest, std::uint64_t count,
                                  const Incoming& common) const {
  Incoming message = common;
  Envelope& envelope = message.envelope;
  // With 62 bits and a count, the sequence stays a positive SQL integer.
  envelope.origin.sequence = ((row.is_bad ? digest : load_le<std::uint64_t>(position_.id.data())) >> 2U) + count;
  if (row.is_bad || row.time_ns) message.stamped_at = Nanoseconds(0);
  if (row.is_bad) {
    message.unreadable = Reason::bad_row;
    envelope.origin.timestamp_ns =
        position_.created_ns;  // its key is made of the origin, which a crash must not change
  }
  if (row.time_ns) {
    envelope.origin.timestamp_ns = *row.time_ns;
    envelope.headers = dropped_file_headers(position_.first_path, *row.time_ns);  // so that it is never corrected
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
  position_.count += batch.messages;
  unsaved_rows_ += batch.messages;
  if (batch.precedes_other_file) position_.run_start = position_.history_end();
  if (batch.is_of_former_content) {
    position_.former_end = position_.history_end();
  } else {
    position_.run_length += batch.digests.size();
    position_.cursor = batch.end;
    set_examined(batch.examined);
  }
  // The next rewrite may change the order of these rows, and after a crash that would change their keys.
  const bool ends_rewrite = position_.is_matching && !wants_read_ && !std::exchange(has_saved_rewrite_, true);
  save_within(unsaved_rows_ >= kMostUnsavedRows || ends_rewrite ? Nanoseconds(0) : kSavePositionWithin);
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
  finish_matching(at_once);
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
  if (!has_fragment_ || position_.is_rotated || is_detached_ || wants_read_) return {};
  const Nanoseconds modified(position_.modified_ns), unchanged = monotonic - changed_at_;
  return has_changed_ || modified < kEarliestTrueTime ? unchanged : std::max(unchanged, wall - modified);
}

void FollowedFile::mark() {
  marked_size_ = position_.size;
  retry_at_ = retry_save_at_ = Nanoseconds::min();
  if (position_.was_edited && !position_.is_missing && !displaced_at_) rewind();
}

void FollowedFile::add_to(MarkedFiles& marked) const {
  if (!marked_size_) return;
  const auto waits_until = [&](Nanoseconds time) {
    ++marked.not_quiet;
    marked.first_quiet_at = std::min(marked.first_quiet_at, time);
  };
  const bool is_behind = position_.cursor.offset < *marked_size_ || position_.was_replaced;
  if (batch_ && (is_behind || batch_->is_of_former_content)) marked.has_unread = true;
  if (!is_present()) return;
  if (is_unfinished_archive_ && !wants_read_) return waits_until(quiet_at());
  if (displaced_at_ && !is_blocked_) return waits_until(*displaced_at_ + context_.options.quiet);
  if (is_waiting()) return waits_until(copy_wait_until_);
  if (awaits_header() && !wants_read_) return waits_until(header_due_at_);
  if (is_readable() && is_behind) {
    marked.has_unread = true;
  } else if (is_blocked_ || (wants_read_ && !batch_ && is_behind)) {
    ++marked.blocked;
  } else if (has_fragment_ && is_behind) {
    if (may_end()) return waits_until(quiet_at());
    if (!is_detached_) ++marked.changing;
  }
}

}  // namespace holdfast
