#include "appliance/intake/sources/directory/follow/row_matcher.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

bool has_time_of_day(std::string_view text) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  for (std::size_t at = 1; at + 1 < text.size(); ++at) {
    if (text[at] == ':' && is_digit(text[at - 1]) && is_digit(text[at + 1])) return true;
  }
  return false;
}

// A growing export instead ends with footers, or with the empty rows of the hours to come.
bool may_end_with_reading(const RowChunk& chunk) {
  const std::string_view last = as_text(chunk.rows.back().content());
  return !chunk.is_last || (has_time_of_day(last) && last.find_last_of(",;\t") != last.size() - 1);
}

// Whether a row that a replacement shares with the former content shows that no rows lie between the two. A title, a
// footer or a time of day returns anyway. This decides only about the alert, never whether a row is sent.
bool shows_overlap(const FileRow& row, const DirectoryOptions& options, bool is_in_beginning) {
  if (is_dated(row, options)) return true;
  const std::string_view text = as_text(row.content());
  if (!options.has_unique_rows() && has_time_of_day(text)) return false;
  const bool is_csv_row = !row.text.empty();
  return is_csv_row || (!is_in_beginning && text.find_first_of("0123456789") != std::string_view::npos);
}

}  // namespace

std::uint64_t heading_digest(const FilePosition& position, const RowChunk& chunk) {
  const std::uint64_t size = std::min<std::uint64_t>(chunk.rows.front().end.offset, chunk.head.size());
  return position.digest(ByteView(chunk.head).first(static_cast<std::size_t>(size)));
}

void RowMatcher::begin() {
  position_.former_start = position_.run_start;
  position_.former_end = position_.history_end();
  position_.run_length = 0;
  position_.is_matching = true;
  known_ = {};
  matched_at_ = context_.clock.monotonic();
  growth_ = Growth::none;
  is_before_new_row_ = ends_with_new_row_ = has_saved_rewrite_ = is_other_file_ = repeats_days_ = false;
  saver_.save_before_rows();
}

void RowMatcher::forget_beginning() {
  position_.run_start = position_.history_end();
  if (context_.options.has_unique_rows()) position_.first = position_.run_start;  // the key is about one file's rows
}

void RowMatcher::take_over(RowMatcher& original) {
  if (!original.position_.is_matching || position_.size <= position_.cursor.offset ||
      !original.known_.load(context_.store, original.position_).ok())
    return;
  known_ = std::exchange(original.known_, {});
  is_other_file_ = original.is_other_file_;
  repeats_days_ = original.repeats_days_;
  position_.is_matching = true;
}

void RowMatcher::note_late_growth() {
  if (position_.is_matching && is_inside_former_content()) growth_ = Growth::late;
}

void RowMatcher::compare_heading(const RowChunk& chunk) {
  if (!context_.options.csv || chunk.rows.empty() || position_.cursor.offset > 0 || position_.run_length > 0) return;
  const FileRow& first = chunk.rows.front();
  const std::uint64_t former = std::exchange(position_.heading, heading_digest(position_, chunk));
  if (is_known_by_text(first, context_.options)) return;
  // Releases up to 0.5.0 kept no digest. Then a title counts as changed, unless the file still had its anchors.
  if (former != 0 ? former != position_.heading : chunk.has_title && position_.head.size == 0) {
    forget_beginning();
    saver_.save_before_rows();
  }
}

Result<std::size_t> RowMatcher::skip_known(const RowChunk& chunk) {
  std::size_t skipped = 0;
  for (; position_.is_matching && skipped < chunk.rows.size(); ++skipped) {
    const FileRow& row = chunk.rows[skipped];
    if (growth_ == Growth::late && is_known_by_text(row, context_.options)) growth_ = Growth::none;
    // The former last row alone may have been a footer, or a reading that was still being updated.
    const bool has_former_rows_left =
        position_.run_length > 0 && position_.run_start + position_.run_length + 1 < position_.former_end;
    const auto is_known = skip_if_known(row, chunk);
    if (!is_known) return is_known.error();
    if (!*is_known) {
      if (has_former_rows_left && !is_known_by_text(row, context_.options) && has_time_of_day(as_text(row.content())) &&
          may_end_with_reading(chunk))
        growth_ = Growth::by_logger;
      break;
    }
    if (!is_inside_former_content()) growth_ = Growth::none;
    position_.cursor = row.end;
    ends_with_new_row_ = false;
  }
  is_before_new_row_ = skipped < chunk.rows.size();
  if (growth_ == Growth::late && !chunk.rows.empty() && (chunk.is_last || is_before_new_row_))
    growth_ = Growth::by_logger;
  if (skipped == 0) return skipped;
  matched_at_ = context_.clock.monotonic();
  saver_.save_within_a_minute();
  return skipped;
}

bool RowMatcher::is_known_row(const FileRow& row) const {
  return is_known_by_text(row, context_.options) ||
         (repeats_days_ && date_of(row, context_.options).type == RowDate::Type::day);
}

bool RowMatcher::repeats_days(const RowChunk& chunk) const {
  const auto was_stored = [&](const FileRow& row) { return known_.was_stored(row_digest(position_, row)); };
  return std::ranges::any_of(day_changes(chunk.rows, context_.options), [&](std::size_t n) {
    return std::ranges::all_of(std::span(chunk.rows).subspan(n - 2, 4), was_stored);
  });
}

Result<bool> RowMatcher::skip_if_known(const FileRow& row, const RowChunk& chunk) {
  const std::uint64_t digest = row_digest(position_, row), run_start = position_.run_start;
  const auto is_unchanged = known_.extend_beginning(context_.store, position_, digest);
  if (!is_unchanged) return is_unchanged.error();
  if (position_.run_start != run_start) saver_.save_before_rows();
  if (*is_unchanged) {
    if (position_.was_replaced && (!is_inside_former_content() || position_.run_length >= kLeadingRows ||
                                   shows_overlap(row, context_.options, true)))
      position_.was_replaced = false;
    return true;
  }
  if (position_.run_start == position_.first && position_.run_length >= position_.former_end - position_.first &&
      !known_.is_loaded()) {
    finish();  // no other row is stored
    return false;
  }
  HOLDFAST_TRY(context_.store.limit_recent(position_));
  HOLDFAST_TRY(known_.load(context_.store, position_));
  if (!is_known_row(row)) repeats_days_ = repeats_days_ || repeats_days(chunk);
  if (!is_known_row(row) || !match(row, digest)) return false;
  position_.recent.push_back(digest);
  ++position_.run_length;
  return true;
}

// Returns whether the row is known. One that is sent again may still show an overlap.
bool RowMatcher::match(const FileRow& row, std::uint64_t digest) {
  if (!position_.is_matching || !known_.has_copy(digest)) return false;
  known_.match(digest);
  const bool is_known = is_known_row(row);
  if (position_.was_replaced && (is_known || !known_.has_equal_rows()) &&
      (known_.has_matched_former_content() || shows_overlap(row, context_.options, false)))
    position_.was_replaced = false;
  if (!is_known && !is_other_file_) context_.repeat.emplace(position_.path, context_.clock.monotonic());
  return is_known;
}

bool RowMatcher::is_new(const FileRow& row, std::uint64_t digest) {
  is_before_new_row_ = false;
  ends_with_new_row_ = !match(row, digest);
  if (!ends_with_new_row_) matched_at_ = context_.clock.monotonic();
  return ends_with_new_row_;
}

// The next rewrite may change the order of the rows, and after a crash that would change their keys.
void RowMatcher::note_committed_to_end() {
  if (position_.is_matching && !std::exchange(has_saved_rewrite_, true)) saver_.save_next();
}

// Until then, the rest of an upload may bring more known rows. Afterwards, each appended row is new.
void RowMatcher::finish_if_quiet(bool at_once) {
  if (!position_.is_matching || (!at_once && context_.clock.monotonic() < matched_at_ + context_.options.quiet)) return;
  known_ = {};
  if (ends_with_new_row_) finish();
}

void RowMatcher::finish() {
  position_.is_matching = false;
  saver_.save_before_rows();
}

}  // namespace holdfast
