// Where a file target puts a record, and the directories on the way there. Threads: one.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "forwarder/targets/file/file_target.h"

namespace holdfast {

// Leaves room for a name and a tag below PATH_MAX.
inline constexpr std::size_t kLongestTaggedDirectory = 3820;

struct FileDestination {
  std::string directory;
  std::string name;
  std::string second_name{};  // empty: it has none
  std::optional<std::int64_t> modified_ns{};

  std::string path_of(const std::string& file) const { return directory.empty() ? file : directory + '/' + file; }
};

// Nothing if the record's path is refused.
std::optional<FileDestination> destination_of(const Delivery& delivery, const FileTargetOptions& options);

// Remembers what it has found, so use one only for a moment.
class FileTree {
 public:
  explicit FileTree(FileSystem& fs) : fs_(fs) {}

  // A file is about to get this name.
  void note_coming(const std::string& path) { coming_.insert(path); }
  // As it will be once those files have their names. Nothing if the name is free.
  Result<std::optional<NameType>> type_of(const std::string& path);
  // For the layout `path`: `wanted`, with a second name for each directory whose first one a file has.
  Result<std::string> choose_directory(const std::string& wanted);
  // Makes the directory and those above it, without a sync. False if something else is in the way.
  Result<bool> make_way(const std::string& directory);

 private:
  FileSystem& fs_;
  std::set<std::string> coming_;
  std::set<std::string> there_;  // directories that exist
};

}  // namespace holdfast
