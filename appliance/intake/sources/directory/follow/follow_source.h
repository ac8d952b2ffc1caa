// A directory source with `follow = true` (docs/guides/follow.md). It only reads the directory. On a local disk it
// keeps growing files open. A failure of that disk or of the state directory puts the source on hold and never ends the
// process. While the intake is paused, positions still move with their files.
#pragma once

#include <memory>
#include <stop_token>

#include "appliance/intake/source_type.h"
#include "appliance/intake/sources/directory/files/marked_disk.h"
#include "appliance/intake/sources/directory/files/polled_source.h"
#include "appliance/intake/sources/directory/follow/followed_files.h"

namespace holdfast {

// The lines after the saved positions. Changes nothing (rule S2).
Result<SourceBacklog> count_unread_lines(const DirectoryOptions& options, const std::stop_token& stop);

class FollowSource final : public PolledSource {
 public:
  explicit FollowSource(const DirectoryOptions& options);
  // The followed directory must offer FileTimes. `clock` outlives it.
  FollowSource(DirectoryOptions options, Open open_directory, Open open_state, LossNotice lost, LossNotice replaced,
               const Clock& clock);
  // Saves the positions.
  ~FollowSource() override;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  void pause(bool paused) override;

 private:
  std::vector<Incoming> step(std::size_t max);
  Result<void> load_positions();
  Result<std::vector<Incoming>> scan_and_read(std::size_t max);
  void hold(const std::string& directory, const Error& error);
  Nanoseconds next_work(std::size_t max) const;
  CatchUp assess_catch_up();
  void publish_status();

  const DirectoryOptions options_;
  const Open open_directory_, open_state_;
  const Clock& clock_;

  // Only for the thread that pulls.
  LossNotice lost_, replaced_;
  std::unique_ptr<FileSystem> state_;
  std::unique_ptr<FollowedFiles> files_;
  std::optional<CatchUp> hold_;
  Nanoseconds retry_at_ = Nanoseconds::min();
  std::uint64_t pulled_ = 0, acknowledged_ = 0;
  bool catches_up_ = false, next_scan_marks_ = false;
  MarkedDisk marked_disk_{options_.directory, open_directory_};
};

}  // namespace holdfast
