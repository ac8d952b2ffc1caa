#include "forwarder/delivery/clock_file.h"

#include "spool/base/error_code.h"
#include "spool/fs/state_file.h"

namespace holdfast {

Result<std::optional<ClockState>> ClockFile::load() {
  for (const std::size_t offset : {std::size_t{0}, kClockCopyBytes}) {
    Bytes copy;
    const Result<void> read = read_range(files_, kClockFile, offset, kClockCopyBytes, copy);
    if (!read && read.error().kind == ErrorKind::unavailable) return read.error();
    auto state = read ? decode_clock_state(copy) : std::nullopt;
    if (!state) continue;
    // The previous run may have been killed before its sync.
    const Result<void> synced = overwrite_file(files_, kClockFile, {}, FileSync::content_and_name, 0);
    if (!synced && synced.error().kind == ErrorKind::io) return synced.error();
    valid_at_ = offset;
    return state;
  }
  return std::optional<ClockState>();
}

Result<void> ClockFile::write(Bytes copy) {
  constexpr std::size_t kBlockBytes = 4096;  // a whole block is written without being read, even if it is bad
  if (copy.size() > kClockCopyBytes) return Error{ErrorKind::full, "the clock state is too large"};
  if (!valid_at_) {
    Bytes both(2 * kClockCopyBytes);
    std::ranges::copy(copy, both.begin());
    std::ranges::copy(copy, both.begin() + kClockCopyBytes);
    return overwrite_file(files_, kClockFile, both, FileSync::content_and_name);
  }
  copy.resize((copy.size() + kBlockBytes - 1) / kBlockBytes * kBlockBytes);
  for (const std::size_t offset : {kClockCopyBytes - *valid_at_, *valid_at_}) {
    HOLDFAST_TRY(overwrite_file(files_, kClockFile, copy, FileSync::content, offset));
    valid_at_ = offset;
  }
  return {};
}

Result<void> ClockFile::save(Bytes copy) {
  const Result<void> written = write(std::move(copy));
  if (written) {
    valid_at_ = 0;
    return {};
  }
  if (!valid_at_ && written.error().kind != ErrorKind::io) HOLDFAST_TRY(remove());  // it may be half created
  return written.error();
}

Result<void> ClockFile::remove() {
  Result<void> removed = files_.remove(kClockFile);
  if (removed) removed = files_.sync_directory("");
  const bool was_valid = std::exchange(valid_at_, std::nullopt).has_value();
  if (removed || removed.error().kind == ErrorKind::not_found) return {};
  if (!was_valid && removed.error().kind != ErrorKind::io) return {};
  return within("cannot write or remove clock.state in the state directory", with_kind(ErrorKind::io, removed.error()));
}

}  // namespace holdfast
