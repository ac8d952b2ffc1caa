#include "appliance/intake/sources/directory/follow/position_upgrade.h"

#include <algorithm>
#include <vector>

#include "appliance/intake/sources/directory/follow/row_matcher.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kMostUpgradedBytes = std::uint64_t{8} << 20;  // they are read at once, while other files wait

}  // namespace

PositionUpgrade::PositionUpgrade(const FilePosition& loaded)
    : head_(loaded.head),
      tail_(loaded.tail),
      end_(loaded.cursor),
      run_start_(loaded.run_start),
      run_end_(loaded.run_start + loaded.run_length) {}

bool PositionUpgrade::apply(FollowContext& context, File& file, FilePosition& position) const {
  if (position.heading != 0 || position.archive_size != 0 || head_.size == 0) return false;
  const auto holds = [&](const FileAnchor& anchor) {
    const auto result = anchor_holds(file, position, anchor);
    return result.ok() && *result;
  };
  const auto first = RowReader(context.options).read(file, {}, 1, false);
  if (!first || first->rows.empty() || !holds(head_)) return false;
  position.heading = heading_digest(position, *first);
  const FileRow& row = first->rows.front();
  const bool has_other_lines = end_.line - row.line > run_end_ - run_start_;
  if (has_other_lines && !is_dated(row, context.options) && end_.offset <= kMostUpgradedBytes)
    add_skipped_rows(context, file, position, holds(tail_) ? end_.offset : std::min(head_.size, end_.offset));
  return true;
}

// Of the rows in the unchanged part, those that the history lacks were skipped. Beyond that part, a skipped line may
// have had another day's name, so it is not added, and the rows below it repeat.
void PositionUpgrade::add_skipped_rows(FollowContext& context, File& file, FilePosition& position,
                                       std::uint64_t unchanged_bytes) const {
  if (position.run_start != run_start_ || position.history_end() != run_end_) return;
  RowReader reader(context.options);
  KnownRows history;
  std::vector<std::uint64_t> digests;
  std::uint64_t next = run_start_;
  RowCursor cursor;
  while (cursor.offset < unchanged_bytes) {
    const auto chunk = reader.read(file, unchanged_bytes, cursor, SIZE_MAX, false);
    if (!chunk) return;
    if (chunk->rows.empty()) break;
    for (const FileRow& row : chunk->rows) {
      if (next == run_end_) return;
      const auto stored = history.digest_at(context.store, position, next);
      if (!stored) return;
      if (digests.emplace_back(position.digest(row.content())) == *stored) ++next;
    }
    cursor = chunk->rows.back().end;
  }
  if (unchanged_bytes == end_.offset && (next != run_end_ || cursor.line != end_.line)) return;
  if (digests.size() == next - run_start_) return;
  for (; next < run_end_; ++next) {
    const auto stored = history.digest_at(context.store, position, next);
    if (!stored) return;
    digests.push_back(*stored);
  }
  position.recent.insert(position.recent.end(), digests.begin(), digests.end());
  position.run_start = position.former_start = run_end_;
  position.former_end = position.history_end();
  if (position.run_length == 0) return;  // it is being read from its start again
  position.run_length = digests.size();
  position.leading.assign(digests.begin(),
                          digests.begin() + static_cast<std::ptrdiff_t>(std::min(digests.size(), kLeadingRows)));
}

}  // namespace holdfast
