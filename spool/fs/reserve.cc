#include "spool/fs/reserve.h"

#include "spool/fs/path.h"

namespace holdfast {

namespace {
constexpr std::uint64_t kPieceBytes = 256 << 10;
constexpr std::uint64_t kRoomFactor = 2;
}  // namespace

Result<bool> Reserve::whole() {
  const auto info = fs_.inspect(path_);
  if (info.ok()) return info->size == kReserveBytes && info->allocated >= kReserveBytes;
  if (info.error().kind == ErrorKind::not_found) return false;
  return info.error();
}

Result<bool> Reserve::look() {
  const auto there = whole();
  if (!there.ok()) return there.error();
  const auto space = fs_.space();
  if (!space.ok()) return space.error();
  const bool much_room = space->free_bytes > kRoomFactor * kReserveBytes;
  // Where there is much, a quota may still leave nothing: only making it tells.
  if (*there || !much_room) spent_ = !*there && space->free_bytes < kReserveBytes;
  return !*there && much_room;
}

Result<void> Reserve::make(Nanoseconds now) {
  const auto worth_a_try = look();
  if (!worth_a_try.ok()) return worth_a_try.error();
  const auto space = fs_.space();
  if (!space.ok()) return space.error();
  if (!*worth_a_try || no_room_.still(*space, now)) return {};
  auto written = write();
  if (written.ok()) spent_ = false;
  if (written.ok() || written.error().kind != ErrorKind::full) return written;
  no_room_.found(*space, now);
  spent_ = true;
  const auto gone = give_back();
  return gone.ok() ? Result<void>{} : gone.error();
}

// Written, not merely promised (fallocate): blocks of which the file system knows that they were never written may cost
// more to write.
Result<void> Reserve::write() {
  const auto file = fs_.open(path_, OpenMode::create);
  if (!file.ok()) return file.error();
  const Bytes zeros(kPieceBytes);
  for (std::uint64_t offset = 0; offset < kReserveBytes; offset += kPieceBytes) {
    HOLDFAST_TRY((*file)->write_at(offset, zeros));
  }
  HOLDFAST_TRY((*file)->sync());
  return fs_.sync_directory(parent_path(path_));
}

Result<bool> Reserve::give_back() {
  const auto removed = fs_.remove(path_);
  if (removed.ok()) {
    spent_ = true;
    return true;
  }
  if (removed.error().kind == ErrorKind::not_found) return false;
  return removed.error();
}

}  // namespace holdfast
