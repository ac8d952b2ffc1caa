// What the followed files of one source share. It outlives them. Threads: one.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/follow/file_contents.h"
#include "appliance/intake/sources/directory/follow/position_store.h"
#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

inline constexpr Nanoseconds kCoarsestFileTime = std::chrono::seconds(2);  // of FAT

// A file with the rows of `original`, which may be its copy or another logger's.
struct DoubtfulCopy {
  std::string path, original;
  Nanoseconds seen_at;
};

struct FollowContext {
  const DirectoryOptions& options;
  const Clock& clock;
  PositionStore store;
  LossNotice &lost, &replaced;
  FileContents contents{};
  BlockedFiles blocked{};
  std::optional<Nanoseconds> damage_at{}, carriage_return_at{};
  std::optional<std::pair<std::string, Nanoseconds>> repeat{};  // the latest file that sent a stored row again
  std::optional<DoubtfulCopy> skipped_copy{}, sent_copy{};      // the latest of each
  bool wants_scan = false;
  Nanoseconds seeks_copies_until = Nanoseconds::min();  // a file that is not yet known by its rows has changed

  // F7: call it before the position changes so that it no longer shows the loss.
  void note_loss(LossNotice& notice, std::string detail);
};

}  // namespace holdfast
