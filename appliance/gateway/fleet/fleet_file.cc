#include "appliance/gateway/fleet/fleet_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <system_error>

#include "appliance/base/locked_file.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::string_view kFleetFileHeader = "holdfast-fleet 1\n";
constexpr std::size_t kFleetFileChunk = std::size_t{64} << 10;  // far more than any valid line
// Most devices have up to three keys, so half of the lines are obsolete beyond this.
constexpr std::uint64_t kLinesPerDevice = 6, kSpareLines = 1000;

Error fleet_file_errno() {
  const int code = errno;
  return {code == ENOENT ? ErrorKind::not_found : ErrorKind::unavailable, std::generic_category().message(code)};
}

bool is_same_file(const struct stat& one, const struct stat& other) {
  return one.st_dev == other.st_dev && one.st_ino == other.st_ino;
}

Result<void> write_fleet_text(int file, std::string_view text) {
  return write_to_descriptor(file, text) ? Result<void>() : fleet_file_errno();
}

std::string fleet_line(const std::string& key, const std::string& value) {
  return key + ' ' + value + '\n';
}

// No link is followed, because root may open a file in a directory that the gateway's user controls.
Descriptor open_fleet_file(const std::string& path) {
  return Descriptor(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
}

void apply_loss_lines(FleetEntries& entries, std::string_view text) {
  for (std::size_t end = 0; (end = text.find('\n')) != std::string_view::npos; text.remove_prefix(end + 1)) {
    if (text.starts_with(kLossesPrefix)) apply_fleet_lines(entries, text.substr(0, end + 1));
  }
}

}  // namespace

std::size_t apply_fleet_lines(FleetEntries& entries, std::string_view text) {
  std::size_t begin = 0;
  for (std::size_t end = 0; (end = text.find('\n', begin)) != std::string_view::npos; begin = end + 1) {
    const std::string_view line = text.substr(begin, end - begin);
    if (const std::size_t space = line.find(' '); space != std::string_view::npos)
      apply_fleet_value(entries, line.substr(0, space), line.substr(space + 1), UnreadableValue::is_skipped);
  }
  return begin;
}

Result<void> FleetFile::read() {
  const Descriptor file = open_fleet_file(path_);
  return file ? read_from(file.get()) : fleet_file_errno();
}

Result<void> FleetFile::read_from(int file) {
  struct stat current{};
  struct stat followed{};
  if (::fstat(file, &current) != 0) return fleet_file_errno();
  if (!S_ISREG(current.st_mode)) return Error{ErrorKind::invalid, "it is not a regular file"};
  const auto size = static_cast<std::uint64_t>(current.st_size);
  if (::fstat(followed_.get(), &followed) != 0 || !is_same_file(current, followed) || size < offset_) {
    // Not a duplicate of `file`, which would keep its lock.
    followed_ = open_fleet_file(path_);
    offset_ = lines_ = 0;
  }
  for (std::string chunk; offset_ < size;) {
    chunk.resize(kFleetFileChunk);
    const ssize_t got =
        uninterrupted([&] { return ::pread(file, chunk.data(), chunk.size(), static_cast<off_t>(offset_)); });
    if (got < 0) return fleet_file_errno();
    const std::string_view text(chunk.data(), static_cast<std::size_t>(got));
    std::size_t used = kFleetFileHeader.size();
    if (offset_ > 0) {
      apply_loss_lines(stored_losses_, text);
      const std::lock_guard lock(mutex_);
      used = apply_fleet_lines(entries_, text);
      lines_ += static_cast<std::uint64_t>(std::ranges::count(text, '\n'));
    } else if (!text.starts_with(kFleetFileHeader)) {
      // A crash can cut the first line short, or leave zeros in place of the first write.
      if (kFleetFileHeader.starts_with(text) || text.find_first_not_of('\0') == std::string_view::npos) break;
      return Error{ErrorKind::invalid, "it is not a fleet file"};
    }
    if (used == 0 && text.size() < kFleetFileChunk) break;  // the last line is incomplete
    offset_ += used > 0 ? used : text.size();
  }
  return {};
}

Result<void> FleetFile::append(std::span<const BucketWrite> writes) {
  has_written_ = false;
  Result<void> appended = lock_and_append(writes);
  if (!appended) {
    const std::lock_guard lock(mutex_);
    for (const BucketWrite& write : writes) apply_fleet_lines(entries_, fleet_line(write.key, write.value()));
  }
  return appended;
}

std::string FleetFile::merged_value(const BucketWrite& write) const {
  if (!write.changes) return write.value();
  const std::vector<LossChange>& changes = *write.changes;
  const std::string fingerprint = write.key.substr(kLossesPrefix.size());
  const auto stored = stored_losses_.find(fingerprint);
  BalanceEntry balance = stored == stored_losses_.end() ? BalanceEntry() : stored->second.balance;
  const ClearedAt cleared = find(fingerprint).balance.cleared;
  for (const LossChange& change : changes) merge_losses(balance.losses, change, cleared);
  // Not earlier than either writer's cached copy, so that both adopt the result.
  balance.losses_at = std::max(write.changed_at, balance.losses_at + Nanoseconds(1));
  return losses_value(fingerprint, balance).text;
}

Result<void> FleetFile::lock_and_append(std::span<const BucketWrite> writes) {
  const auto locked = LockedFile::open(path_, FileKind::log);
  if (!locked) return Error{ErrorKind::unavailable, locked.error().text};
  const int file = locked->descriptor();
  HOLDFAST_TRY(read_from(file));
  // What follows the last complete line is left from a writer that crashed.
  if (::ftruncate(file, static_cast<off_t>(offset_)) != 0) return fleet_file_errno();
  std::string text;
  for (const BucketWrite& write : writes) text += fleet_line(write.key, merged_value(write));
  if (offset_ == 0) text.insert(0, kFleetFileHeader);
  HOLDFAST_TRY(write_fleet_text(file, text));
  has_written_ = true;
  const bool must_sync = std::ranges::any_of(writes, &BucketWrite::must_sync);
  if (must_sync && (::fdatasync(file) != 0 || !sync_directory_of_file(path_))) return fleet_file_errno();
  HOLDFAST_TRY(read_from(file));
  const std::uint64_t most_lines = std::max<std::uint64_t>(kLinesPerDevice * entries_.size(), 2 * compacted_lines_);
  return lines_ > most_lines + kSpareLines ? compact(file) : Result<void>();
}

Result<void> FleetFile::compact(int old_file) {
  const auto fill = [&](File& temporary) -> Result<void> {
    const int file = descriptor_of(temporary);
    (void)copy_file_access(old_file, file);
    std::string text(kFleetFileHeader);
    const auto add = [&](const std::string& key, const std::string& value) {
      text += fleet_line(key, value);
      ++compacted_lines_;
    };
    compacted_lines_ = 0;
    for (const auto& [fingerprint, entry] : entries_) {
      for (const BalanceValue& value : balance_values(fingerprint, entry.balance)) add(value.key, value.text);
      for (const std::optional<FleetContact>* value : {&entry.report, &entry.contact, &entry.refusal}) {
        if (value->has_value()) add(fleet_key(fingerprint, **value), fleet_value(**value));
      }
      if (text.size() >= kFleetFileChunk) HOLDFAST_TRY(write_fleet_text(file, std::exchange(text, {})));
    }
    return write_fleet_text(file, text);
  };
  const auto directory = open_directory_of_file(path_);
  return directory ? replace_file(**directory, last_name(path_), fill, FileSync::content_and_name) : directory.error();
}

FleetEntry FleetFile::find(const std::string& fingerprint) const {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(fingerprint);
  return found == entries_.end() ? FleetEntry() : found->second;
}

FleetView FleetFile::view(std::span<const FleetMember> members, Nanoseconds now) const {
  const std::lock_guard lock(mutex_);
  return make_fleet_view(members, entries_, now);
}

}  // namespace holdfast
