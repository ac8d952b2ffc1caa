// An open record directory: finds out which pack a name leads to, and changes names. It never syncs the directory.
// It remembers file numbers, so keep it for one batch of work only. Errors as FileSystem. Threads: one.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "spool/files/pack_names.h"
#include "spool/fs/file_system.h"

namespace holdfast {

// The short names of a directory, by the file that they lead to. Each list is sorted.
struct GroupedNames {
  struct Pack {
    bool has_own_name = false;
    bool is_left_alone = false;  // it is not in the index, and cannot be adopted now
    std::vector<std::uint64_t> names;
  };
  std::map<std::uint64_t, Pack> packs;  // by id
  std::vector<std::uint64_t> blank;     // lead to an empty file or to zeros, as after a pack was truncated
  std::vector<std::uint64_t> others;    // lead to any other file
  bool has_unreadable_name = false;     // it may lead to any pack (R223)
};

class PackDirectory {
 public:
  static Result<PackDirectory> open(FileSystem& fs, const Namer& namer, Sequence directory);

  // From now on, every link to the file with this pack's own name counts as the pack, even if it is unreadable.
  Result<void> recognise(std::uint64_t pack_id);
  // Any other file is identified by its content, as in a copy without hard links. 0 if it is no pack.
  Result<std::uint64_t> pack_of(const std::string& name);
  Result<GroupedNames> group(const PackNames& names);
  // The short names that lead to the pack. Examines every name that can be listed. Empty only if there is none.
  Result<std::vector<std::string>> names_of(std::uint64_t pack_id);

  // Both write and sync a copy if the file system has no hard links. replace() is atomic.
  Result<void> link(const std::string& from, const std::string& to);
  Result<void> replace(const std::string& from, const std::string& to);
  Result<void> remove(const std::string& name);  // it may be missing

  std::string path(const std::string& name) const { return path_ + "/" + name; }

 private:
  PackDirectory(FileSystem& fs, const Namer& namer, std::string directory_path, std::unique_ptr<Directory> directory)
      : fs_(fs), namer_(namer), path_(std::move(directory_path)), directory_(std::move(directory)) {}

  Result<std::uint64_t> file_of(const std::string& name);  // as pack_of(), but tells a blank file

  FileSystem& fs_;
  const Namer& namer_;
  std::string path_;
  std::unique_ptr<Directory> directory_;
  std::map<std::uint64_t, std::uint64_t> packs_;  // by file number
};

}  // namespace holdfast
