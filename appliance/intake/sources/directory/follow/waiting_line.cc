#include "appliance/intake/sources/directory/follow/waiting_line.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/follow/known_rows.h"

namespace holdfast {
namespace {

constexpr std::string_view kLineEndBytes = "\r\n", kBytesAfterALine{"\r\n\0\x1a", 4};

// `tail` ends at the offset `end`.
FileAnchor last_line_in(const FilePosition& position, ByteView tail, std::uint64_t end) {
  const std::string_view text = as_text(tail).substr(0, as_text(tail).find_last_not_of(kBytesAfterALine) + 1);
  const std::size_t start = text.find_last_of(kLineEndBytes) + 1;
  return {end - tail.size() + start, text.size() - start, position.digest(as_bytes(text.substr(start)))};
}

// Whether a line that starts between the offsets begins with the waiting one.
Result<bool> has_waiting_line(File& file, const FilePosition& position, std::uint64_t from, std::uint64_t to) {
  constexpr std::size_t kSearchedTogether = std::size_t{64} << 10;
  constexpr std::uint64_t kEndingBytes = 2;  // in UTF-16
  const auto size = static_cast<std::size_t>(position.waiting.size);
  for (std::uint64_t at = from - std::min(from, kEndingBytes); size > 0 && at < to; at += kSearchedTogether) {
    const auto starts = static_cast<std::size_t>(std::min<std::uint64_t>(to - at, kSearchedTogether));
    const auto bytes = read_bytes_at(file, at, starts + size);
    if (!bytes) return bytes.error();
    const std::string_view text = as_text(*bytes);
    for (std::size_t start = 0; start + size <= text.size(); ++start) {
      const bool is_start = start == 0 ? at == 0 : text[start - 1] == '\n' || text[start - 1] == '\r';
      if (is_start && position.digest(as_bytes(text.substr(start, size))) == position.waiting.digest) return true;
    }
  }
  return false;
}

}  // namespace

Result<void> WaitingLine::examine(File& file, const RowReader& reader, const RowCursor& from, const RowChunk& chunk) {
  const RowCursor& end = chunk.rows.empty() ? from : chunk.rows.back().end;
  const auto found = has_waiting_line(file, position_, from.offset, chunk.is_last ? chunk.file_size : end.offset);
  if (!found) return found.error();
  was_found_ = *found;
  last_row_.reset();
  is_full_row_ = false;
  if (!chunk.has_fragment || chunk.not_text) return {};
  // A footer or a header is no loss.
  auto ended = RowReader(reader).read(file, chunk.file_size, end, SIZE_MAX, true);
  if (!ended) return ended.error();
  if (ended->rows.empty()) return {};
  last_row_ = std::move(ended->rows.back());
  is_full_row_ = !last_row_->is_bad && (!context_.options.csv || !as_text(last_row_->payload).ends_with(":null}"));
  last_line_ = last_line_in(position_, ended->tail, last_row_->end.offset);
  return {};
}

void WaitingLine::note_taken(const RowChunk& chunk, bool has_new_rows, bool repeats_beginning) {
  const FileAnchor line = position_.waiting;
  const std::optional<FileRow> row = std::exchange(last_row_, std::nullopt);
  if (was_found_ && std::exchange(position_.is_waiting_reported, false)) {
    saver_.save_next();
    if (saver_.save_if_due(true)) context_.lost.withdraw(kFollowedLossPrefix + position_.path);  // F7
  }
  if (has_new_rows && !std::exchange(has_new_rows_, true)) was_pushed_down_ = has_rows_above(line);
  if (!chunk.is_last || chunk.not_text) {
    if (was_found_) forget();
    return;
  }
  const bool waits = row && !repeats_beginning && !is_stored(*row);
  if (!was_found_ && line.size > 0) {
    const bool may_be_upload = !has_new_rows_ && !position_.is_rotated && chunk.file_size < line.offset + line.size;
    if (may_be_upload && !(waits && last_line_.offset == line.offset)) return;
    const bool is_footer =
        was_pushed_down_ && row && !is_dated(*row, context_.options);  // like "Total,10", and now "Total,12"
    if (!may_be_upload && !is_footer && is_unreported()) report();
  }
  remember(waits ? last_line_ : FileAnchor());
}

// Whether the file, up to its first new row, has all the rows that were above the line. A single one may be a title.
bool WaitingLine::has_rows_above(const FileAnchor& line) const {
  return position_.run_length > 1 && position_.cursor.offset <= line.offset &&
         (!position_.is_matching || position_.run_length == position_.former_end - position_.former_start);
}

// As in a file with the newest row first. The history may lack the row after an error, which only adds an alert.
bool WaitingLine::is_stored(const FileRow& row) const {
  if (!position_.is_matching || !is_known_by_text(row, context_.options)) return false;
  const std::uint64_t digest = row_digest(position_, row);
  KnownRows known;
  for (std::uint64_t index = position_.former_start; index < position_.former_end; ++index) {
    const auto stored = known.digest_at(context_.store, position_, index);
    if (!stored || *stored == digest) return stored.ok();
  }
  return false;
}

void WaitingLine::note_unread_end(File& file, std::uint64_t size) {
  const std::uint64_t length = std::min<std::uint64_t>(size, kAnchorBytes);
  const auto tail = read_bytes_at(file, size - length, length);
  if (!tail) return;
  const FileAnchor line = last_line_in(position_, *tail, size);
  const auto end_in_tail = static_cast<std::size_t>(line.offset + line.size - (size - tail->size()));
  const bool has_ending = as_text(*tail).find_first_of(kLineEndBytes, end_in_tail) != std::string_view::npos;
  remember(has_ending ? FileAnchor() : line);
}

void WaitingLine::forget_if_in(FileSystem& fs, const std::string& path) {
  if (!is_unreported()) return;
  const auto content = context_.contents.open(fs, path);
  const auto seen = content ? content->sighting() : content.error();
  const auto found = seen ? has_waiting_line(*content->file, position_, 0, seen->size) : seen.error();
  if (found.ok() && *found) forget();
}

void WaitingLine::judge_removal(FileSystem& fs) {
  forget_if_in(fs, position_.path);
  if (is_unreported()) report();
}

void WaitingLine::remember(const FileAnchor& line) {
  const FileAnchor former = std::exchange(position_.waiting, line.size > 0 ? line : FileAnchor());
  if (former.digest != position_.waiting.digest) saver_.save_within_a_minute();
  position_.is_waiting_reported = has_new_rows_ = was_pushed_down_ = false;
}

void WaitingLine::report() {
  context_.note_loss(context_.lost, kFollowedLossPrefix + position_.path);  // F7
  position_.is_waiting_reported = true;
  saver_.save_next();
}

}  // namespace holdfast
