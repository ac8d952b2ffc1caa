// The records of a followed file's rows (docs/guides/follow.md, "Records").
#pragma once

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/follow/follow_context.h"

namespace holdfast {

// What the rows of one batch share.
Incoming common_row_message(const DirectoryOptions& options, const FilePosition& position, const Clock& clock);

// Gives the ids of a batch. Rows are passed in their order, beginning at the position's cursor. Threads: one.
class FollowedIds {
 public:
  // Both outlive it.
  FollowedIds(FollowContext& context, FilePosition& position)
      : context_(context), position_(position), readings_(context.options, position.first_path, position.series) {}

  // Before the other calls. Reads the history if these rows need it. `corrupt` means that it is damaged.
  Result<void> prepare(std::span<const FileRow> rows);
  // For each of those rows, also a known one. Empty if it is known by its place.
  std::string next(const FileRow& row, std::uint64_t digest);

 private:
  FollowContext& context_;
  FilePosition& position_;
  ReadingIds readings_;
  std::vector<std::optional<std::uint64_t>> times_;
  std::size_t next_ = 0;
  EqualRows* equal_rows_ = nullptr;
};

// `id` is the result of FollowedIds. `count` is the number of the position's records, including this one.
Incoming followed_row_message(const Incoming& common, const FilePosition& position, FileRow row, std::string id,
                              std::uint64_t count);

}  // namespace holdfast
