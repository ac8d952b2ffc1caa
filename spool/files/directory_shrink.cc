#include "spool/files/directory_shrink.h"

#include "spool/files/record_files.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr const char* kTemporaryDirectory = "records/directory.tmp";
constexpr std::uint64_t kEntryOverheadBytes = 18;  // on ext4, with the free part of its block
constexpr std::uint64_t kLeastShrinkFactor = 4;

std::string in_temporary_directory(const std::string& name) {
  return std::string(kTemporaryDirectory) + '/' + name;
}

// Empty if the directory is to stay as it is.
Result<std::vector<std::string>> names_to_keep(FileSystem& fs, const std::string& path) {
  std::vector<std::string> names;
  const auto about = fs.inspect(path);
  if (!about) return about.error();
  if (about->allocated < kLeastShrunkDirectoryBytes) return names;
  PackNames ours;
  std::uint64_t bytes = 0;
  bool qualifies = true;
  HOLDFAST_TRY(fs.list(path, [&](std::string_view name, NameType type) {
    names.emplace_back(name);
    bytes += name.size() + kEntryOverheadBytes;
    qualifies = type == NameType::file && (ours.add(name) || id_of_record_name(name)) && !ours.has_temporary &&
                bytes * kLeastShrinkFactor <= about->allocated;
    return qualifies;
  }));
  if (!qualifies) names.clear();
  return names;
}

Result<void> exchange_with_copy(FileSystem& fs, const std::string& path, const std::vector<std::string>& names) {
  const auto directory = fs.open_directory(path);
  if (!directory) return directory.error();
  HOLDFAST_TRY(fs.make_directory(kTemporaryDirectory));
  for (const std::string& name : names) {
    HOLDFAST_TRY((*directory)->link(name, kTemporaryLink));
    auto moved = fs.rename(path + '/' + kTemporaryLink, in_temporary_directory(name), Rename::replace);
    if (!moved && moved.error().kind != ErrorKind::io) (void)(*directory)->remove(kTemporaryLink);
    if (!moved) return moved.error();
  }
  HOLDFAST_TRY(fs.sync_directory(kTemporaryDirectory));
  return fs.rename(kTemporaryDirectory, path, Rename::exchange);
}

}  // namespace

Result<void> remove_unfinished_directory(FileSystem& fs) {
  std::vector<std::string> names;
  auto done = fs.list(kTemporaryDirectory, [&](std::string_view name, NameType) {
    names.emplace_back(name);
    return true;
  });
  // Until the exchange is durable, a power loss can make this the record directory again.
  if (done) done = fs.sync_directory(parent_path(kTemporaryDirectory));
  for (const std::string& name : names) {
    if (done) done = fs.remove(in_temporary_directory(name));
  }
  if (done) done = fs.remove_directory(kTemporaryDirectory);
  return done || done.error().kind == ErrorKind::io ? done : Result<void>();
}

Result<bool> shrink_directory(FileSystem& fs, Sequence directory) {
  const std::string path = record_directory(directory);
  const auto names = names_to_keep(fs, path);
  if (names && names->empty()) return false;
  const auto exchanged = names ? exchange_with_copy(fs, path, *names) : names.error();
  if (!exchanged && exchanged.error().kind == ErrorKind::io) return exchanged.error();
  HOLDFAST_TRY(remove_unfinished_directory(fs));
  if (!exchanged && exchanged.error().kind == ErrorKind::full) return exchanged.error();
  return exchanged.ok();
}

}  // namespace holdfast
