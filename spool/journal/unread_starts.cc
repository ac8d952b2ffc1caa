#include "spool/journal/unread_starts.h"

#include <array>

namespace holdfast {
namespace {

constexpr const char* kPath = "journal/unread";

}  // namespace

Result<std::uint64_t> unread_starts(FileSystem& fs) {
  const auto there = fs.inspect(kPath);
  if (there) return there->size;
  if (there.error().kind == ErrorKind::not_found) return std::uint64_t{0};
  return there.error();
}

Result<void> add_unread_start(FileSystem& fs, std::uint64_t earlier) {
  const auto file = fs.open(kPath, OpenMode::create);
  if (!file) return unless_full(file);
  constexpr std::array<std::uint8_t, 1> kOne{};
  const auto written = (*file)->write_at(earlier, kOne);
  if (!written) return unless_full(written);
  HOLDFAST_TRY((*file)->sync());
  return fs.sync_directory("journal");
}

Result<void> forget_unread_starts(FileSystem& fs) {
  return fs.remove(kPath);
}

}  // namespace holdfast
