#include "appliance/intake/sources/directory/follow/followed_file.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/follow/rotated_names.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kRetryFollowedFile = std::chrono::seconds(30);
constexpr std::uint64_t kCopyGrowthBytes = std::uint64_t{1} << 20;  // between two scans; no logger writes so much
constexpr Nanoseconds kKeepOpenWhileIdle = std::chrono::hours(24);
// Each pass over a file that is edited in place reads all its rows, and writes a digest for each.
constexpr Nanoseconds kRereadPausePerRow = std::chrono::milliseconds(1);

// Whether a rotation may have put the next copy at its path. That may get the same inode, and begin alike.
bool may_be_overwritten_by_rotation(FileSystem& fs, const FilePosition& position) {
  const std::optional<std::string> original = without_rotation_suffix(position.path);
  return position.is_rotated || (original && rotation_number(position.path) && times_of(fs).stamp(*original).ok());
}

}  // namespace

FollowedFile::FollowedFile(FollowContext& context, FilePosition position)
    : context_(context), position_(std::move(position)), changed_at_(now()) {
  if (!context_.options.csv) position_.lacks_csv_state = false;
  if (position_.lacks_csv_state && position_.heading == 0) upgrade_ = std::make_unique<PositionUpgrade>(position_);
}

void FollowedFile::enter(State state) {
  state_ = state;
  position_.is_missing = state == State::detached || state == State::missing;
}

void FollowedFile::end_detachment() {
  if (state_ == State::compressed) enter(State::present);
  if (state_ == State::compressed_and_displaced) enter(State::displaced);
  if (state_ == State::detached) enter(State::missing);
}

// The unfinished line of a deleted file may be that of a failed upload.
bool FollowedFile::may_end() const {
  if (state_ == State::detached) return position_.has_moved_away || awaits_row_ || has_successor_;
  return is_detached() || position_.is_rotated || has_successor_;
}

bool FollowedFile::awaits_successor(std::uint64_t new_files) const {
  return has_fragment_ && waiting_line_.is_full_row() && state_ == State::present && !position_.is_rotated &&
         sought_successor_at_ != new_files;
}

void FollowedFile::note_successor(bool exists, std::uint64_t new_files) {
  has_successor_ = exists;
  if (!exists) sought_successor_at_ = new_files;
}

bool FollowedFile::has_unstored() const {
  const bool has_read_ahead = batch_ && !batch_->is_of_former_content;
  return position_.size > (has_read_ahead ? batch_->examined : position_.examined) || (has_fragment_ && may_end());
}

bool FollowedFile::begins_like(std::span<const FileRow> rows) const {
  const std::size_t common = std::min(rows.size(), position_.leading.size());
  for (std::size_t n = 0; n < common; ++n) {
    if (row_digest(position_, rows[n]) != position_.leading[n]) return false;
  }
  return common > 0;
}

void FollowedFile::observe(FileSystem& fs) {
  if (!is_at_path()) return;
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
  enter(is_detached() ? State::compressed_and_displaced : State::displaced);
  displaced_at_ = now();
  upload_size_ = 0;
}

Result<bool> FollowedFile::is_in_place(FileSystem& fs) {
  const auto stamp = times_of(fs).stamp(path());
  if (!stamp) return stamp.error();
  // A crash interrupted the reading of a rewrite. The next one may differ only after the anchors.
  if (!stamp_ && position_.is_matching && has_unstored() && stamp->modified_ns != position_.modified_ns)
    saver_.note_overwritten();
  if (stamp->type != NameType::file || stamp->inode != position_.inode) return false;
  if (is_unread() && !position_.has_inode_of(*stamp)) return false;  // there are no anchors to show that
  if (stamp_ == *stamp && now() < recheck_at_) return true;
  const auto content = context_.contents.open(fs, path());
  if (!content) return content.error();
  if (content->stamp.inode != position_.inode) return false;
  const PathStamp& current = content->stamp;
  const bool is_touched = current.modified_ns != position_.modified_ns;
  const bool was_idle = !is_open() && (!stamp_ || now() >= quiet_at());
  if (is_touched && !is_unread() &&
      (content->is_archive ? current.born_ns == 0 || !position_.has_inode_of(current) : was_idle) &&
      may_be_overwritten_by_rotation(fs, position_))
    return false;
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
  // Before its first row, only a waiting line shows that the file was rotated.
  auto holds = is_unread() && (is_touched || current.size != position_.size)
                   ? anchor_holds(*content->file, position_, position_.waiting)
                   : anchors_hold(*content->file, position_);
  if (!holds.ok() || !*holds) return holds;
  recheck_at_ = Nanoseconds::max();
  if (stamp_ == current) return true;
  // A write that added nothing has changed something between the anchors, unless it filled reserved space.
  if (is_touched && current.size == position_.size && current.size > 0 && !is_unread()) {
    const auto end = read_bytes_at(*content->file, current.size - std::min<std::uint64_t>(current.size, 2), 2);
    if (!end) return end.error();
    if (as_text(*end).find_first_not_of('\0') != std::string_view::npos) position_.was_edited = true;
  }
  if (current.size > position_.size && current.modified_ns - context_.options.quiet.count() > position_.modified_ns)
    matcher_.note_late_growth();
  note_stamp({current});
  if (position_.was_edited && now() >= reread_at_ && position_.examined >= position_.size) rewind();
  return true;
}

void FollowedFile::note_stamp(const Sighting& seen) {
  const PathStamp& stamp = seen.stamp;
  if (stamp.modified_ns != position_.modified_ns || stamp.inode != position_.inode) saver_.save_within_a_minute();
  position_.modified_ns = stamp.modified_ns;
  position_.inode = stamp.inode;
  position_.born_ns = stamp.born_ns;
  position_.archive_size = seen.is_archive ? stamp.size : 0;
  has_changed_ = has_changed_ || (stamp_ && *stamp_ != stamp);
  stamp_ = stamp;
  recheck_at_ = now() + kCoarsestFileTime;  // a second write within that time may leave the stamp as it is
  if (position_.leading.size() < kLeadingRows) context_.seeks_copies_until = recheck_at_;
  if (is_detached()) return;
  note_size(seen.size);
  if (seen.is_archive && !is_unread() && !has_unstored() && !batch_) wants_read_ = false;
}

void FollowedFile::note_size(std::uint64_t size) {
  if (size != position_.size) {
    saver_.save_within_a_minute();
    has_successor_ = false;
    sought_successor_at_.reset();
  }
  if (is_waiting() && size > position_.size + kCopyGrowthBytes) copy_wait_until_ = now() + context_.options.quiet;
  if (marked_size_ && position_.archive_size != 0) marked_size_ = size;
  position_.size = size;
  position_.examined = is_waiting() ? size : std::min(position_.examined, size);
  changed_at_ = now();
  wants_read_ = true;
}

bool FollowedFile::awaits_upload(const PathStamp& stamp) {
  if (stamp.size > std::exchange(upload_size_, stamp.size) && stamp.size >= position_.head.size) displaced_at_ = now();
  return now() < displaced_at_ + context_.options.quiet;
}

void FollowedFile::move_to(const std::string& path, const Sighting& seen, State state) {
  unblock();
  if (path != position_.path || position_.is_missing) saver_.save_next();
  if (path != position_.path) position_.is_rotated = path != position_.first_path;
  position_.path = path;
  position_.has_moved_away = is_rest_ = was_out_of_reach_ = false;
  enter(state);
  note_stamp(seen);
}

void FollowedFile::continue_at(const std::string& path, const Sighting& seen) {
  // The compressed file may still get a line from a writer that has it open.
  const std::optional<PathStamp> open = open_stamp();
  const bool is_compressed = open && seen.is_archive && open->links == 0 && open->size >= seen.size;
  if (is_compressed && !is_detached()) note_size(open->size);
  if (!is_compressed && (!open || open->inode != seen.stamp.inode)) open_.reset();
  // A replacement may differ between the anchors. On FAT, only the inode changes with each mount.
  if (path == position_.path && seen.stamp.modified_ns != position_.modified_ns && !is_compressed) rewind();
  // An archive also ends an unfinished line.
  if (seen.is_archive && (position_.archive_size == 0 || position_.cursor.offset == 0))
    position_.examined = std::min(position_.examined, position_.cursor.offset);
  move_to(path, seen, is_compressed ? State::compressed : State::present);
}

void FollowedFile::restart_at(const std::string& path, const Sighting& seen) {
  if (path == position_.path) position_.is_rotated = false;  // someone writes it again
  if (path == position_.path) saver_.note_overwritten();
  if (position_.is_missing) position_.created_ns = context_.clock.wall().since_1970.count();
  open_.reset();
  rewind();
  position_.head = position_.tail = {};
  position_.leading.clear();
  position_.examined = 0;
  copy_wait_ = CopyWait::none;
  move_to(path, seen, State::present);
}

void FollowedFile::rewind() {
  if (batch_) batch_->is_of_former_content = true;
  reader_ = RowReader(context_.options);
  reread_at_ =
      now() + kRereadPausePerRow * static_cast<std::int64_t>(std::min<std::uint64_t>(position_.run_length, UINT32_MAX));
  position_.cursor = replayed_ = {};
  position_.series = 0;
  position_.lacks_first_rows = false;
  context_.counted.erase(position_.id);
  skipped_lines_ = 0;
  wants_read_ = true;
  position_.was_edited = position_.lacks_csv_state = has_fragment_ = has_successor_ = false;
  sought_successor_at_.reset();
  is_inside_line_.reset();
  matcher_.begin();
}

void FollowedFile::forget_former_content(bool is_certain) {
  if (is_certain) matcher_.note_other_file();
  matcher_.forget_beginning();
  if (batch_) batch_->precedes_other_file = true;
}

void FollowedFile::judge_replacement() {
  if (!position_.was_replaced) return;
  context_.note_loss(context_.replaced, kFollowedLossPrefix + path());  // F7
  position_.was_replaced = false;
  saver_.save_next();
}

void FollowedFile::note_missing() {
  unblock();
  judge_replacement();
  const std::optional<PathStamp> open = open_stamp();
  enter(open ? State::detached : State::missing);
  if (open) {
    position_.has_moved_away = open->links > 0;
    note_size(open->size);
  } else {
    // Only the batch remains to be stored.
    position_.size = batch_ && !batch_->is_of_former_content ? batch_->examined : position_.examined;
  }
  position_.missing_since_ns = context_.clock.wall().since_1970.count();
  changed_at_ = now();
  has_fragment_ = is_unfinished_archive_ = false;
  copy_wait_ = CopyWait::none;
  saver_.save_next();
}

void FollowedFile::judge_waiting_line(FileSystem& fs) {
  if (state_ == State::missing && waiting_line_.is_unreported() && (!was_seen() || now() >= quiet_at()))
    waiting_line_.judge_removal(fs);
}

bool FollowedFile::check_expiry() {
  if (state_ != State::missing || batch_ || waiting_line_.is_unreported()) return false;
  const Nanoseconds window = context_.options.ledger_window, wall = context_.clock.wall().since_1970;
  if (is_blank() || (is_rest_ && position_.count == 0) || now() - changed_at_ >= window) return true;
  const Nanoseconds since(position_.missing_since_ns);
  if (wall < kEarliestTrueTime) return false;
  if (since >= kEarliestTrueTime) return wall - since >= window;
  position_.missing_since_ns = wall.count();
  saver_.save_within_a_minute();
  return false;
}

void FollowedFile::read_copies_from(std::int64_t modified_ns) {
  position_.copies_from_ns = std::max(position_.copies_from_ns, modified_ns);
}

void FollowedFile::continue_times_of(const FollowedFile& earlier) {
  if (earlier.position_.last_time != 0) position_.continued_time = earlier.position_.last_time;
  if (!is_blank()) return;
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
  if (!has_unstored()) saver_.cancel();
}

void FollowedFile::keep_open(FileSystem& fs, bool may_open) {
  if (is_detached()) {
    const std::uint64_t size = open_stamp().value_or(PathStamp()).size;
    if (size < position_.size) return close();
    if (size > position_.size) note_size(size);
    if (now() >= quiet_at() && has_fragment_ && may_end()) wants_read_ = true;
  }
  const bool is_done = !wants_read_ && !batch_ && !is_displaced();
  const bool has_left = is_detached() || position_.is_rotated;
  if (open_ && is_done && now() >= (has_left ? quiet_at() : changed_at_ + kKeepOpenWhileIdle)) close();
  if (open_ || !may_open || !wants_read_ || !is_at_path() || position_.archive_size != 0) return;
  if (!has_changed_ && context_.clock.wall().since_1970 - kKeepOpenWhileIdle > Nanoseconds(position_.modified_ns))
    return;
  auto content = context_.contents.open(fs, path());
  if (content.ok() && !content->is_archive && content->stamp.inode == position_.inode) open_ = std::move(content->file);
  if (!open_stamp()) open_.reset();
}

void FollowedFile::close() {
  open_.reset();
  if (!is_detached()) return;
  const bool has_lost_rows = position_.is_missing && has_unstored();
  end_detachment();
  has_fragment_ = false;
  if (!has_lost_rows) return;
  context_.note_loss(context_.lost, kFollowedLossPrefix + path());
  forget_waiting_line();
  note_missing();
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
  rest.lacks_csv_state = position_.lacks_csv_state;
  rest.modified_ns = position_.modified_ns;
  rest.copies_from_ns = position_.copies_from_ns;
  rest.size = position_.size;
  rest.examined = has_read_ahead ? batch_->examined : position_.examined;
  rest.cursor = has_read_ahead ? batch_->end : position_.cursor;
  rest.lacks_first_rows = rest.cursor.offset > 0;
  rest.head = position_.head;
  rest.tail = position_.tail;
  rest.leading = position_.leading;
  return rest;
}

void FollowedFile::take_rest_of(FollowedFile& original) {
  read_departed(std::move(original.open_));
  original.end_detachment();
  marked_size_ = original.marked_size_;
  // The next file at the path may bring a line that this one cannot end.
  if (may_end() || original.awaits_row_) {
    original.forget_waiting_line();
  } else if (has_unstored()) {
    original.waiting_line_.note_unread_end(*open_, position_.size);
  }
  // An editor that adds the header replaces the file, which is no loss.
  if (!position_.has_moved_away) header_due_at_ = original.header_due_at_;
  matcher_.take_over(original.matcher_);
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
  return wants_read_ && (stamp_ || is_detached()) && !batch_ && has_content() && !is_displaced() && !is_waiting() &&
         now() >= retry_at_;
}

Result<std::optional<RowChunk>> FollowedFile::read_unless_changed(FileSystem& fs, std::size_t max) {
  const bool ended = may_end() && now() >= quiet_at();
  if (is_detached()) {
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

// The rest of a row that was read without its ending is no row. The new pass skips the rows above, and finds it whole.
Result<void> FollowedFile::rewind_if_row_continues(File& file) {
  constexpr std::size_t kUnit = 2;  // in UTF-16
  const std::uint64_t offset = position_.cursor.offset;
  if (offset == 0 || !is_inside_line_.value_or(true)) return {};
  const auto before = static_cast<std::size_t>(std::min<std::uint64_t>(offset, kUnit));
  const auto bytes = read_bytes_at(file, offset - before, before + kUnit);
  if (!bytes) return bytes.error();
  const std::string_view text = as_text(*bytes);
  is_inside_line_ = !ends_with_line_ending(text.substr(0, before));
  const std::size_t next = text.find_first_not_of('\0', before);
  if (!*is_inside_line_ || next == std::string_view::npos || text.find_first_of("\r\n\x1a", next) == next) return {};
  const auto holds = anchors_hold(file, position_);
  if (!holds) return holds.error();
  if (*holds) rewind();
  return {};
}

Result<std::optional<RowChunk>> FollowedFile::read_from(File& file, std::uint64_t size, std::size_t max, bool ended) {
  if (upgrade_ && upgrade_->apply(context_, file, position_)) saver_.save_within_a_minute();
  HOLDFAST_TRY(rewind_if_row_continues(file));
  const bool replays = position_.lacks_csv_state && size > position_.cursor.offset;
  const RowCursor& from = replays ? replayed_ : position_.cursor;
  auto chunk = reader_.read(file, size, from, saver_.keeps_former_subject() ? 1 : max, ended);
  if (!chunk) return chunk.error();
  if (ended) chunk->has_fragment = false;
  if (!is_rest_) HOLDFAST_TRY(waiting_line_.examine(file, reader_, from, *chunk));
  // F4. An archive that changes is another one, and going back in it is slow.
  const auto holds = replays && position_.archive_size != 0 ? true : anchors_hold(file, position_);
  if (!holds) return holds.error();
  if (*holds && !replays && !chunk->rows.empty()) is_inside_line_ = !ends_with_line_ending(as_text(chunk->tail));
  return *holds ? std::optional(*std::move(chunk)) : std::nullopt;
}

std::optional<RowChunk> FollowedFile::read(FileSystem& fs, std::size_t max) {
  auto chunk = read_unless_changed(fs, max);
  if (chunk.ok() && chunk->has_value()) return *std::move(chunk);
  if (is_detached() && (chunk.ok() || position_.is_missing)) {
    close();
  } else if (chunk.ok() || chunk.error().kind == ErrorKind::not_found) {
    displace();
    context_.wants_scan = true;
  } else {
    block(chunk.error());
  }
  return std::nullopt;
}

// Drops rows that were read only for their headers and decimal marks. Those after the cursor are read again.
void FollowedFile::replay(RowChunk& chunk) {
  if (!position_.lacks_csv_state || chunk.file_size <= position_.cursor.offset) return;
  const auto unread =
      std::ranges::find_if(chunk.rows, [this](const FileRow& row) { return row.end.offset > position_.cursor.offset; });
  if (unread != chunk.rows.begin()) replayed_ = std::prev(unread)->end;
  if (unread != chunk.rows.end() || (chunk.is_last && !chunk.not_text)) {
    // The saved order also knows the times of the file before this one.
    if (position_.cursor.csv.order.latest != 0) replayed_.csv.order = position_.cursor.csv.order;
    position_.cursor = replayed_;
    position_.lacks_csv_state = false;
    saver_.save_within_a_minute();
  }
  if (unread != chunk.rows.end()) chunk.is_last = false;
  chunk.rows.clear();
}

void FollowedFile::remember_content(const RowChunk& chunk) {
  if (chunk.rows.empty()) return;
  if (is_unread()) {
    position_.examined = 0;
    saver_.save_within_a_minute();
  }
  position_.head = {0, chunk.head.size(), position_.digest(chunk.head)};
  position_.tail = {chunk.rows.back().end.offset - chunk.tail.size(), chunk.tail.size(), position_.digest(chunk.tail)};
  if (position_.run_length >= kLeadingRows || (is_rest_ && !is_unread())) return;
  position_.leading.resize(static_cast<std::size_t>(position_.run_length));
  for (const FileRow& row : chunk.rows) {
    if (position_.leading.size() < kLeadingRows) position_.leading.push_back(row_digest(position_, row));
  }
}

void FollowedFile::start_anew() {
  context_.damage_at = now();
  context_.store.remove(position_);
  FilePosition fresh = new_file_position(position_.first_path, context_.clock.wall().since_1970.count());
  fresh.path = position_.path;
  fresh.is_rotated = position_.is_rotated;
  fresh.is_missing = position_.is_missing;
  fresh.copies_from_ns = position_.copies_from_ns;
  fresh.size = position_.archive_size != 0 && !is_detached() ? 0 : position_.size;
  position_ = std::move(fresh);
  saver_.note_new_id();
  rewind();
  note_stamp({stamp()});
}

void FollowedFile::take(RowChunk chunk, std::vector<Incoming>* messages) {
  unblock();
  if (chunk.saw_carriage_return) context_.carriage_return_at = now();
  judge_missing_header(chunk);
  has_fragment_ = chunk.has_fragment && !chunk.not_text;
  awaits_row_ = chunk.awaits_row;
  is_blocked_ = chunk.is_too_large || chunk.not_text;
  if (chunk.not_text) context_.blocked.note_not_text(path(), *chunk.not_text);
  if (chunk.is_too_large) {
    context_.blocked.note_long_line(path());
    retry_at_ = now() + kRetryFollowedFile;
  }
  skipped_lines_ = std::max(skipped_lines_, chunk.skipped);
  replay(chunk);
  matcher_.compare_heading(chunk);
  remember_content(chunk);
  if (position_.has_file_ids && position_.run_length == 0 && position_.series == 0) {
    position_.series = context_.days.of(context_.options, position_.first_path, chunk.rows);
    if (position_.series != 0) saver_.save_before_rows();
  }
  const auto skipped = matcher_.skip_known(chunk);
  if (!skipped) return note_history_error(skipped.error());
  if (matcher_.has_skipped_new_rows()) {
    rewind();
    return forget_former_content(false);
  }
  if (*skipped == chunk.rows.size()) {
    if (!is_unfinished_archive_) waiting_line_.note_taken(chunk, false, matcher_.repeats_beginning());
    if (chunk.is_last) set_examined(chunk.file_size);
    if (chunk.is_last) judge_replacement();
    wants_read_ = !chunk.is_last && !is_blocked_;
    if (!wants_read_ && is_blank() && !is_rest_) saver_.hasten_first_save();  // for its inode
    return;
  }
  if (messages == nullptr) return;
  if (!saver_.prepare_for(std::span(chunk.rows).subspan(*skipped))) {
    retry_at_ = saver_.retry_at();
    return;
  }
  FollowedIds ids(context_, position_);
  if (const auto counted = ids.prepare(std::span(chunk.rows).subspan(*skipped)); !counted)
    return note_history_error(counted.error());
  waiting_line_.note_taken(chunk, true, false);
  hand_out(std::move(chunk), *skipped, ids, *messages);
}

void FollowedFile::note_history_error(const Error& error) {
  if (error.kind == ErrorKind::corrupt) return start_anew();
  saver_.note_error(error);
  retry_at_ = now() + kRetryPosition;
}

// The first row after the skipped ones is new.
void FollowedFile::hand_out(RowChunk chunk, std::size_t skipped, FollowedIds& ids, std::vector<Incoming>& messages) {
  wants_read_ = !chunk.is_last;
  Incoming common = common_row_message(context_.options, position_, context_.clock);
  common.has_new_id = saver_.is_next_row_new();
  if (saver_.keeps_former_subject()) common.routed_as = context_.options.subject;
  const RowCursor end = chunk.rows.back().end;
  Batch batch{.digests = {}, .end = end, .examined = chunk.is_last ? chunk.file_size : end.offset};
  for (FileRow& row : std::span(chunk.rows).subspan(skipped)) {
    const std::uint64_t digest = batch.digests.emplace_back(row_digest(position_, row));
    std::string id = ids.next(row, digest);
    if (matcher_.is_new(row, digest))
      messages.push_back(
          followed_row_message(common, position_, std::move(row), std::move(id), position_.count + ++batch.messages));
  }
  batch.unacknowledged = batch.messages;
  batch_ = std::move(batch);
  if (chunk.is_last) judge_replacement();
}

// F2
void FollowedFile::acknowledge(const Incoming& message) {
  saver_.note_verdict(message);
  if (!batch_ || --batch_->unacknowledged > 0) return;
  const Batch batch = *std::exchange(batch_, std::nullopt);
  position_.recent.insert(position_.recent.end(), batch.digests.begin(), batch.digests.end());
  position_.count += batch.messages;
  saver_.note_committed(batch.messages);
  if (batch.precedes_other_file) matcher_.forget_beginning();
  if (batch.is_of_former_content) {
    position_.former_end = position_.history_end();
  } else {
    position_.run_length += batch.digests.size();
    position_.cursor = batch.end;
    set_examined(batch.examined);
  }
  if (!wants_read_) matcher_.note_committed_to_end();
  save_if_due(false);
}

void FollowedFile::set_examined(std::uint64_t examined) {
  if (std::exchange(position_.examined, examined) != examined) saver_.save_within_a_minute();
  saver_.note_examined();
}

bool FollowedFile::wait_as_copy() {
  if (copy_wait_ == CopyWait::over) return false;
  unblock();
  copy_wait_ = CopyWait::waiting;
  copy_wait_until_ = now() + context_.options.quiet;
  set_examined(position_.size);  // the deletion of a copy loses nothing
  if (is_blank()) forget_waiting_line();
  return true;
}

void FollowedFile::end_wait(Nanoseconds scanned_at) {
  if (is_waiting() && scanned_at >= copy_wait_until_) copy_wait_ = CopyWait::over;
}

bool FollowedFile::save_if_due(bool at_once) {
  if (!wants_read_ && !batch_ && !(is_rest_ && is_detached())) matcher_.finish_if_quiet(at_once);
  if (at_once && !batch_) saver_.note_idle();
  return saver_.save_if_due(at_once);
}

// The writer's clock may be wrong, so the file's time counts only until a change is seen.
Nanoseconds FollowedFile::fragment_age(Nanoseconds monotonic, Nanoseconds wall) const {
  if (!has_fragment_ || position_.is_rotated || is_detached() || wants_read_) return {};
  const Nanoseconds modified(position_.modified_ns), unchanged = monotonic - changed_at_;
  return has_changed_ || modified < kEarliestTrueTime ? unchanged : std::max(unchanged, wall - modified);
}

void FollowedFile::mark() {
  marked_size_ = position_.size;
  retry_at_ = Nanoseconds::min();
  saver_.retry_now();
  if (position_.was_edited && is_at_path()) rewind();
}

void FollowedFile::add_to(MarkedFiles& marked) const {
  if (!marked_size_) return;
  const auto waits_until = [&](Nanoseconds time) {
    ++marked.not_quiet;
    marked.first_quiet_at = std::min(marked.first_quiet_at, time);
  };
  const bool is_behind = position_.cursor.offset < *marked_size_ || position_.was_replaced;
  if (batch_ && (is_behind || batch_->is_of_former_content)) marked.has_unread = true;
  if (!has_content()) return;
  if (is_unfinished_archive_ && !wants_read_) return waits_until(quiet_at());
  if (is_displaced() && !is_blocked_) return waits_until(displaced_at_ + context_.options.quiet);
  if (is_waiting()) return waits_until(copy_wait_until_);
  if (awaits_header() && !wants_read_) return waits_until(header_due_at_);
  if (is_readable() && is_behind) {
    marked.has_unread = true;
  } else if (is_blocked_ || (wants_read_ && !batch_ && is_behind)) {
    ++marked.blocked;
  } else if (has_fragment_ && is_behind) {
    if (may_end()) return waits_until(quiet_at());
    if (!is_detached()) ++marked.changing;
  }
}

}  // namespace holdfast
