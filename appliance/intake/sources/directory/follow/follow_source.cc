#include "appliance/intake/sources/directory/follow/follow_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/base/progress.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Nothing if the file has moved, or cannot be read.
std::optional<std::uint64_t> count_rows_after(const DirectoryOptions& options, FileSystem& fs, const std::string& path,
                                              const FilePosition& position, const std::stop_token& stop) {
  FileContents contents;
  const auto content = contents.open(fs, path);
  if (!content) return std::nullopt;
  if (content->is_archive && content->stamp.size == position.archive_size && position.examined >= position.size)
    return 0;
  File& file = *content->file;
  if (const auto holds = anchors_hold(file, position); !holds.ok() || !*holds) return std::nullopt;
  RowReader reader(options);
  std::uint64_t count = 0;
  for (RowCursor cursor = position.cursor; !stop.stop_requested();) {
    const auto chunk = reader.read(file, cursor, SIZE_MAX, position.is_rotated || content->is_archive);
    if (!chunk || chunk->not_text || chunk->missing_header || chunk->is_too_large) break;
    count += chunk->rows.size();
    if (chunk->is_last) return count;
    cursor = chunk->rows.back().end;
  }
  return std::nullopt;
}

}  // namespace

Result<SourceBacklog> count_unread_lines(const DirectoryOptions& options, const std::stop_token& stop) {
  const SourceBacklog unknown{.noun = "line"};
  const auto fs = open_posix_file_system(options.directory);
  if (!fs) return Error{fs.error().kind, printable_path(fs.error().text)};
  std::map<std::string, FilePosition> positions;
  bool has_run = false;
  if (const auto state = open_state_directory(options.state_dir)) {
    const PositionStore store(**state, options.id_or_name());
    const auto stored = store.load();
    if (!stored) return unknown;
    has_run = !stored->positions.empty() || store.load_baseline().ok();
    for (const FilePosition& position : stored->positions) {
      if (!position.is_missing) positions.emplace(position.path, position);
    }
  }
  DirectoryTree tree(options, system_clock());
  tree.begin_scan(**fs, true);
  while (const std::optional<std::string> directory = tree.next()) {
    const auto listed = tree.list(**fs, *directory, [&](std::string path, NameType type) {
      if (type == NameType::file && takes_file(options, path)) positions.try_emplace(std::move(path));
      return DirectoryTree::Interest::none;
    });
    if (!listed || stop.stop_requested()) return unknown;
  }
  std::uint64_t count = 0;
  for (const auto& [path, position] : positions) {
    const std::optional<std::uint64_t> rows = count_rows_after(options, **fs, path, position, stop);
    if (!rows) return unknown;
    count += *rows;
  }
  // A source must see its directory once to know later which rotated copies are new.
  if (count == 0 && !has_run) return unknown;
  return SourceBacklog{count, count > 0, "line"};  // after a crash, some of them are stored
}

FollowSource::FollowSource(const DirectoryOptions& options)
    : FollowSource(
          options, [this] { return open_posix_file_system(options_.directory); },
          [this] { return open_state_directory(options_.state_dir); },
          LossNotice(options.state_dir, options.id_or_name()),
          LossNotice(options.state_dir, replaced_files_notice(options.id_or_name())), system_clock()) {}

FollowSource::FollowSource(DirectoryOptions options, Open open_directory, Open open_state, LossNotice lost,
                           LossNotice replaced, const Clock& clock)
    : options_(std::move(options)),
      open_directory_(std::move(open_directory)),
      open_state_(std::move(open_state)),
      clock_(clock),
      lost_(std::move(lost)),
      replaced_(std::move(replaced)) {
  if (const auto opened = open_directory_(); !opened) hold(options_.directory, opened.error());
  publish_status();
}

FollowSource::~FollowSource() {
  if (files_) files_->save(true);
}

Result<std::vector<Incoming>> FollowSource::pull(std::size_t max, Nanoseconds wait) {
  const Nanoseconds deadline = Progress::now() + wait;
  for (;;) {
    std::vector<Incoming> batch = step(max);
    const Nanoseconds left = deadline - Progress::now(), now = clock_.monotonic();
    if (!batch.empty() || left.count() <= 0) return batch;
    const Nanoseconds pause =
        std::min({left, std::max(next_work(max), now) - now, 2 * kShortestScanPause});  // for saves
    if (!rest(pause)) return batch;
  }
}

Result<void> FollowSource::acknowledge(std::span<const Incoming> committed) {
  acknowledged_ += committed.size();
  if (files_) files_->acknowledge(committed);
  publish_status();
  return {};
}

void FollowSource::pause(bool paused) {
  if (paused) step(0);
}

std::vector<Incoming> FollowSource::step(std::size_t max) {
  if (std::unique_lock lock(mutex_); std::exchange(must_mark_, false)) {
    lock.unlock();  // the directory may hang
    marked_disk_.mark();
    catches_up_ = next_scan_marks_ = true;
    retry_at_ = Nanoseconds::min();
  }
  std::vector<Incoming> batch;
  if (clock_.monotonic() >= next_work(max)) {
    if (const auto loaded = load_positions(); !loaded) {
      hold(options_.state_dir, loaded.error());
    } else if (auto read = scan_and_read(max)) {
      batch = *std::move(read);
      hold_.reset();
    } else {
      files_->note_out_of_reach();
      hold(options_.directory, read.error());
    }
  }
  pulled_ += batch.size();
  if (files_) files_->save(false);
  publish_status();
  return batch;
}

Nanoseconds FollowSource::next_work(std::size_t max) const {
  if (hold_) return retry_at_;
  return !files_ || next_scan_marks_ || files_->can_read(max) ? Nanoseconds::min() : files_->next_scan();
}

Result<void> FollowSource::load_positions() {
  if (files_) return {};
  auto state = open_state_();
  if (!state) return state.error();
  state_ = *std::move(state);
  auto files = std::make_unique<FollowedFiles>(options_, clock_, *state_, lost_, replaced_);
  HOLDFAST_TRY(files->load());
  files_ = std::move(files);
  return {};
}

Result<std::vector<Incoming>> FollowSource::scan_and_read(std::size_t max) {
  const auto directory = open_directory_();
  if (!directory) return directory.error();
  if (const std::lock_guard lock(mutex_); interrupted_) {
    return std::vector<Incoming>();  // if that call hung, a reload may have replaced this source
  } else if (catches_up_ && !must_mark_ && !hold_ && catch_up_.state == CatchUp::State::unreachable) {
    catch_up_ = {CatchUp::State::reading};  // a slow disk's scan takes longer than a sync waits for a response
  }
  if (hold_ || next_scan_marks_ || clock_.monotonic() >= files_->next_scan()) {
    HOLDFAST_TRY(files_->scan(**directory, next_scan_marks_));
    next_scan_marks_ = false;
  }
  return files_->read(**directory, max);
}

void FollowSource::hold(const std::string& directory, const Error& error) {
  const char* remedy = "check its disk";
  if (error.kind == ErrorKind::not_found) remedy = "create the directory or mount its disk";
  if (error.kind == ErrorKind::invalid) remedy = "it must be a directory, not a link, that the service's user may read";
  const bool needs_operator = error.kind != ErrorKind::not_found || directory != options_.directory;
  hold_ = CatchUp{needs_operator ? CatchUp::State::blocked : CatchUp::State::unreachable,
                  fmt::format("cannot use {}: {}; {}", directory, printable_path(error.text), remedy)};
  retry_at_ = clock_.monotonic() + kShortestScanPause;
}

CatchUp FollowSource::assess_catch_up() {
  using enum CatchUp::State;
  if (hold_) return *hold_;
  if (next_scan_marks_) return {reading};
  const MarkedFiles marked = files_->marked_files();
  if (marked.has_unread) return {reading};
  if (marked.not_quiet > 0)
    return {not_ready,
            fmt::format("{} not yet quiet; allow more time than quiet, which is {}", count_text(marked.not_quiet),
                        duration_text(options_.quiet)),
            marked.first_quiet_at};
  catches_up_ = false;
  files_->save(true);  // the power may be cut next, for longer than the ledger remembers
  if (marked.blocked > 0) return {blocked, join_each(files_->obstacles(), ". Also, ", &Alert::text)};
  std::string text;
  if (marked.changing > 0)
    text = fmt::format("unfinished lines stay in {}: {}", options_.directory, count_text(marked.changing));
  return {.state = done, .text = text};
}

void FollowSource::publish_status() {
  std::optional<CatchUp> assessed;
  if (catches_up_) {
    assessed = assess_catch_up();
    if (std::optional<CatchUp> gone = marked_disk_.check()) {
      assessed = std::move(gone);
      catches_up_ = false;
    }
  }
  SourceStatus status;
  status.name = options_.name;
  status.state = hold_ ? SourceState::held : SourceState::flowing;
  if (hold_) status.why = hold_->text;
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;
  status.labels["directory"] = options_.directory;
  if (files_) files_->report(status);
  report_lost_files(lost_, status);
  report_replaced_files(replaced_, status);
  publish(std::move(status), std::move(assessed));
}

}  // namespace holdfast
