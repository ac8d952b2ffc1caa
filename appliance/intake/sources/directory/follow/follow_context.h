// What the followed files of one source share. It outlives them. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/row_ids.h"
#include "appliance/intake/sources/directory/follow/file_contents.h"
#include "appliance/intake/sources/directory/follow/position_store.h"
#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

inline constexpr Nanoseconds kCoarsestFileTime = std::chrono::seconds(2);  // of FAT

// The equal rows of a file, as far as its history from `start` was counted.
struct CountedRows {
  std::uint64_t start = 0;
  EqualRows rows{};
};

struct FollowContext {
  const DirectoryOptions& options;
  const Clock& clock;
  PositionStore store;
  LossNotice &lost, &replaced;
  DaySeries days;
  FileContents contents{};
  BlockedFiles blocked{};
  std::optional<Nanoseconds> damage_at{}, carriage_return_at{};
  std::optional<std::pair<std::string, Nanoseconds>> repeat{};  // the latest file that sent a stored row again
  std::map<decltype(FilePosition::id), CountedRows> counted{};  // a cache for a few files
  bool wants_scan = false;
  Nanoseconds seeks_copies_until = Nanoseconds::min();  // a file that is not yet known by its rows has changed

  // F7: call it before the position changes so that it no longer shows the loss.
  void note_loss(LossNotice& notice, std::string detail);
};

}  // namespace holdfast
