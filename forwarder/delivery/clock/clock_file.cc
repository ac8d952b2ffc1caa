#include "forwarder/delivery/clock/clock_file.h"

#include "spool/base/error_code.h"

namespace holdfast {

Result<std::optional<ClockState>> ClockFile::load() {
  const auto [copy, read] = slots_.load([](ByteView slot) { return decode_clock_state(slot) ? 1U : 0U; });
  if (!read && read.error().kind == ErrorKind::unavailable) return read.error();
  const Result<void> synced = slots_.sync_loaded();
  if (!synced && synced.error().kind == ErrorKind::io) return synced.error();
  return decode_clock_state(copy);
}

Result<void> ClockFile::save(Bytes copy) {
  constexpr std::size_t kBlockBytes = 4096;  // a whole block is written without being read, even if it is bad
  if (copy.size() > kClockCopyBytes) return Error{ErrorKind::full, "the clock state is too large"};
  copy.resize((copy.size() + kBlockBytes - 1) / kBlockBytes * kBlockBytes);
  if (slots_.has_valid_slot()) {
    for (int slot = 0; slot < 2; ++slot) HOLDFAST_TRY(slots_.save(copy, FileSync::content));
    return {};
  }
  Result<void> created = slots_.save(std::move(copy), FileSync::content_and_name);
  if (!created && created.error().kind != ErrorKind::io) HOLDFAST_TRY(remove());  // it may be half created
  return created;
}

Result<void> ClockFile::remove() {
  const bool was_valid = slots_.has_valid_slot();
  const Result<void> removed = slots_.remove();
  if (removed || removed.error().kind == ErrorKind::not_found) return {};
  if (!was_valid && removed.error().kind != ErrorKind::io) return {};
  return within("cannot write or remove clock.state in the state directory", with_kind(ErrorKind::io, removed.error()));
}

}  // namespace holdfast
