#include "appliance/cli/replay/replay_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <utility>

#include "crypto/text.h"
#include "forwarder/targets/file/archive_segment.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostArchiveFiles = 1'000'000;  // their names are sorted in memory
constexpr std::streamoff kJsonTailBytes = 1024;       // has the timestamp, and the short fields after it

using DatedPath = std::pair<std::int64_t, std::string>;

// The timestamp in a json file. Its name and its modification time do not give the order. Otherwise 0.
std::int64_t timestamp_of_archive_file(const std::filesystem::path& path) {
  if (path.extension() != ".json") return 0;
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  file.seekg(std::max<std::streamoff>(file.tellg() - kJsonTailBytes, 0));
  std::string tail;
  std::getline(file, tail);
  constexpr std::string_view kField = "\"timestamp_ns\":";
  const std::size_t field = tail.rfind(kField);
  if (field == std::string::npos) return 0;
  const std::string_view value = std::string_view(tail).substr(field + kField.size());
  return parse_decimal<std::int64_t>(value.substr(0, value.find_first_of(",}"))).value_or(0);
}

// Adds the directory's files to `files`, and its subdirectories to `unread`.
Result<void> read_archive_directory(const std::string& directory, std::vector<DatedPath>& files,
                                    std::vector<std::string>& unread) {
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (name.starts_with('.') || name.ends_with(kKeysSuffix) || name == "lost+found") continue;
    std::error_code reported_when_opened;
    if (entry->is_directory(reported_when_opened)) {
      if (!entry->is_symlink(reported_when_opened)) unread.push_back(entry->path());
    } else if (!entry->is_other(reported_when_opened)) {
      files.emplace_back(timestamp_of_archive_file(entry->path()), entry->path());
    }
    if (files.size() > kMostArchiveFiles) break;
  }
  if (error) return Error{ErrorKind::invalid, "cannot read " + directory + ": " + error.message()};
  return {};
}

}  // namespace

Result<std::vector<std::string>> list_archive_files(const std::string& directory) {
  std::vector<DatedPath> files;
  for (std::vector<std::string> unread{directory}; !unread.empty();) {
    const std::string next = std::move(unread.back());
    unread.pop_back();
    HOLDFAST_TRY(read_archive_directory(next, files, unread));
    if (files.size() > kMostArchiveFiles)
      return Error{
          ErrorKind::invalid,
          fmt::format("{} has more than {} files; replay its subdirectories one at a time, or pipe the files in",
                      directory, kMostArchiveFiles)};
  }
  if (files.empty()) return Error{ErrorKind::invalid, directory + " has no files; check that the archive is mounted"};
  std::ranges::sort(files);
  std::vector<std::string> paths;
  paths.reserve(files.size());
  for (DatedPath& file : files) paths.push_back(std::move(file.second));
  return paths;
}

}  // namespace holdfast
