#include "spool/sqlite/wal_renewal.h"

#include <algorithm>

#include "spool/fs/path.h"

namespace holdfast {

namespace {

constexpr std::size_t kPieceBytes = 256 << 10;

Result<void> copy_bytes(File& from, File& to) {
  Bytes piece(kPieceBytes);
  for (std::uint64_t offset = 0;;) {
    const auto got = from.read_at(offset, piece);
    if (!got.ok()) return got.error();
    if (*got == 0) return {};
    HOLDFAST_TRY(to.write_at(offset, ByteView(piece).first(*got)));
    offset += *got;
  }
}

Result<void> copy_file(FileSystem& fs, const std::string& from_path, const std::string& to_path) {
  const auto from = fs.open(from_path, OpenMode::read);
  if (!from.ok()) return from.error();
  const auto to = fs.open(to_path, OpenMode::create_new);
  if (!to.ok()) return to.error();
  HOLDFAST_TRY(copy_bytes(**from, **to));
  return (*to)->sync();
}

// Calls `visit` with the offset and the cached bytes of each block that the disk does not have. `unavailable` if the
// file system has no direct reads.
Result<void> visit_unsaved_blocks(FileSystem& fs, const std::string& path, std::size_t size,
                                  const std::function<Result<void>(std::size_t, ByteView)>& visit) {
  HOLDFAST_TRY(fs.open(path, OpenMode::read_direct));
  Bytes cached, saved;
  for (std::size_t piece = 0; piece < size; piece += kPieceBytes) {
    const std::size_t count = std::min(kPieceBytes, size - piece);
    HOLDFAST_TRY(read_range(fs, path, piece, count, cached));
    HOLDFAST_TRY(read_range_from_medium(fs, path, piece, count, saved));
    saved.resize(cached.size());
    for (std::size_t at = 0; at < cached.size(); at += kDirectAlignment) {
      const ByteView block = ByteView(cached).subspan(at, std::min(kDirectAlignment, cached.size() - at));
      if (!std::ranges::equal(block, ByteView(saved).subspan(at, block.size()))) HOLDFAST_TRY(visit(piece + at, block));
    }
  }
  return {};
}

// Only blocks that are not on the disk are written, so a power loss tears no durable transaction (R252).
Result<void> write_unsaved_blocks(FileSystem& fs, const std::string& path, std::size_t size) {
  const auto file = fs.open(path, OpenMode::write);
  if (!file.ok()) return file.error();
  const auto written = visit_unsaved_blocks(
      fs, path, size, [&](std::size_t offset, ByteView block) { return (*file)->write_at(offset, block); });
  if (!written.ok() && written.error().kind != ErrorKind::unavailable) return written;
  return (*file)->sync();
}

}  // namespace

Result<void> renew_wal(FileSystem& fs, const std::string& database) {
  const std::string wal = database + "-wal";
  const std::string copy = database + "-wal-copy";
  HOLDFAST_TRY(unless_missing(fs.remove(copy)));
  const auto info = fs.inspect(wal);
  if (!info.ok() && info.error().kind != ErrorKind::not_found) return info.error();
  if (!info.ok() || info->size == 0) return {};
  const auto size = static_cast<std::size_t>(info->size);
  HOLDFAST_TRY(sync_file(fs, wal));
  const auto refuse = [](std::size_t, ByteView) -> Result<void> { return Error{ErrorKind::corrupt, "not saved"}; };
  auto renewed = visit_unsaved_blocks(fs, wal, size, refuse);
  if (!renewed.ok() && renewed.error().kind != ErrorKind::io) {
    renewed = copy_file(fs, wal, copy);
    if (renewed.ok()) renewed = fs.rename(copy, wal, Rename::replace);
  }
  if (!renewed.ok() && renewed.error().kind == ErrorKind::full) {
    HOLDFAST_TRY(unless_missing(fs.remove(copy)));
    renewed = write_unsaved_blocks(fs, wal, size);
  }
  if (!renewed) return renewed.error();
  return fs.sync_directory(parent_path(database));
}

}  // namespace holdfast
