// A source's notice that data was lost. It outlasts reloads and restarts, and ends when an operator deletes its file.
// The device's LossStore shows its alert, and keeps the loss if this file cannot be written.
//
// The file is <state_dir>/source-<name>+loss.state, in the format of source_state.h. No source's name has a '+'. The
// first entry is the number of losses in decimal. The others are the details of the latest ones, oldest first, and only
// the source knows their meaning. A file that cannot be read counts as one loss without details. A source can keep a
// second notice by adding '+' and a word to its name.
//
// Threads: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/intake/state/source_state.h"
#include "spool/base/clock.h"

namespace holdfast {

inline constexpr const char* kLossNoticeKind = "loss notice";

// The file's name in the state directory.
std::string loss_notice_name(std::string_view source);

class LossNotice {
 public:
  static constexpr std::size_t kMaxDetails = 512;  // the file is read about once a second while it has a loss

  // Both read the file. The second is for a simulated disk: `files` is the state directory, and outlives this.
  LossNotice(const std::string& state_dir, std::string_view source);
  LossNotice(FileSystem& files, std::string_view source);

  std::uint64_t count() const { return count_; }
  const std::vector<std::string>& details() const { return details_; }
  // The last sentence of the alert's action.
  std::string how_to_clear() const;
  // For the alert.
  LossTally tally() const { return tally_; }

  void add(std::string detail);
  // For data that was not lost after all. Returns whether the notice had that detail.
  bool withdraw(const std::string& detail);
  // Saves any change durably, or else looks whether the file was deleted. Call it after a change, and regularly.
  Result<void> sync();

 private:
  void load();

  SourceStateFile file_;
  std::string path_;
  std::uint64_t count_ = 0;
  std::vector<std::string> details_;
  bool unsaved_ = false;
  LossTally tally_;  // counts the unsaved losses
};

}  // namespace holdfast
