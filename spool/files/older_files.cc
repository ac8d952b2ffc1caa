#include "spool/files/older_files.h"

#include <fmt/format.h>

namespace holdfast {
namespace {

constexpr const char* kRecords = "records";

// As far as they can be read.
Result<std::vector<std::string>> names_in(FileSystem& fs, const std::string& directory, NameType of_type) {
  std::vector<std::string> names;
  const auto listed = fs.list(directory, [&](std::string_view name, NameType type) {
    if (type == of_type) names.emplace_back(name);
    return true;
  });
  if (!listed && listed.error().kind != ErrorKind::out_of_reach) return listed.error();
  return names;
}

bool is_older_directory(std::string_view name) {
  return name.size() == 2 && name.find_first_not_of("0123456789abcdef") == name.npos;
}

// Also what an earlier start has moved, and not synced.
Result<void> sync_all_directories(RecordFiles& files, bool whole_sync) {
  const auto all = files.directories();
  if (!all) return all.error();
  DirtyDirectories dirty{kRecords};
  for (const Sequence first : *all) dirty.insert(record_directory(first));
  return files.sync_lot(whole_sync, dirty);
}

}  // namespace

// The new names are on the medium before the old directories go (R85).
Result<void> move_older_files(FileSystem& fs, RecordFiles& files, bool whole_sync) {
  std::vector<std::string> directories;
  const auto names = names_in(fs, kRecords, NameType::directory);
  if (!names) return names.error();
  for (const std::string& name : *names) {
    if (is_older_directory(name)) directories.push_back(fmt::format("{}/{}", kRecords, name));
  }
  if (directories.empty()) return {};
  Result<void> moved;
  for (const std::string& directory : directories) {
    const auto there = names_in(fs, directory, NameType::file);
    if (!there) return there.error();
    for (auto file = there->begin(); file != there->end() && moved.ok(); ++file)
      moved = files.move_to_its_directory(fmt::format("{}/{}", directory, *file));
  }
  if (!moved && moved.error().kind != ErrorKind::full) return moved;
  HOLDFAST_TRY(sync_all_directories(files, whole_sync));
  for (const std::string& directory : directories) {
    HOLDFAST_TRY(remove_if_empty(fs, directory));
  }
  HOLDFAST_TRY(fs.sync_directory(kRecords));
  return moved;
}

}  // namespace holdfast
