// A directory as a target: one file per record, under a name made of its key (file_name.h says in which directory),
// with its content (file_content.h), compressed or not (compression.h).
//
// A file under a final name is whole and was on the medium before it had that name. A record is reported delivered when
// a sync of the directory has covered its name too, and those of the directories above it, whoever made them. So who
// reads the directory never sees half a record, and a power cut at any point costs a file that nobody was told of,
// nothing else.
//
// A name that is there already: with this record in it, a duplicate, and written anew all the same, for what an earlier
// sync failed to write may look well in memory; with anything else, `rejected` (exists_otherwise), and not touched,
// unless `on_existing` says otherwise. With `keeps_both`, the record gets its second name instead.
// What is compressed is compared by what is in it. A name that one of our directories should have, and that is no
// directory: hold_lane, `directory_taken`. No room: retry, `disk_full`. A directory that is not there or may not be
// written: hold_target, `directory_missing` or `directory_refused`. Whatever else the disk says is an error, and what
// was not reported is written again.
//
// The directory is opened for each window, so that a medium can be taken out between two. Temporary names begin with a
// dot and the writer's name; this writer's leftovers go with the first window. Two that write to one directory need two
// names.
//
// Threads: as Target.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "forwarder/clients/on_existing.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/target.h"
#include "forwarder/targets/file/file_name.h"

namespace holdfast {

struct FileTargetOptions {
  FileFormat format = FileFormat::raw;
  std::string writer = "holdfast";  // site and target, so that it is nobody else's
  FileLayout layout = FileLayout::flat;
  Compression compression = Compression::none;
  OnExisting on_existing = OnExisting::fail;
  bool keep_case = false;  // see record_directory()
  std::string site{};      // see DueRecord::site
  // These two are for the layout `path`, which needs a file system with FileTimes.
  bool keeps_both = false;  // of two different files with one path
  NameBytes name_bytes = NameBytes::any;
  bool keep_file_names = false;  // whole files and their pieces get the layout `path`
  bool keep_query = false;  // see query_directory()
  bool keep_origin = false;  // see logger_directories()
};

inline bool uses_paths(const FileTargetOptions& options) {
  return options.layout == FileLayout::path || options.keep_file_names;
}
inline bool goes_by_path(const Envelope& envelope, const FileTargetOptions& options) {
  return options.layout == FileLayout::path || (options.keep_file_names && is_whole_file(envelope));
}

inline bool joins_pieces(const FileTargetOptions& options) {
  return uses_paths(options) && options.format == FileFormat::raw && options.compression == Compression::none;
}

using OpenDirectory = std::function<Result<std::unique_ptr<FileSystem>>()>;
// The directory of a path. `invalid` also when it is on a medium that can only be read, or is so for this process alone
// (a sandbox): what is written there would be told that there is no room.
OpenDirectory directory_at(std::string path);

// The options to use for these records in this directory. `keep_case` is turned off if the file system ignores case,
// because two subjects would share a directory there. `name_bytes` is narrowed if it refuses names as FAT does. Finding
// either out creates and removes one of the writer's temporary files.
Result<FileTargetOptions> options_for_directory(FileSystem& directory, FileTargetOptions options,
                                                std::span<const Delivery> records);

// Where a record's file is, beneath the directory, unless it has its second name. Empty if its path is refused.
std::string record_path(const Delivery& delivery, const FileTargetOptions& options);

// What the targets that write to a directory share.
class DirectoryTarget : public Target {
 public:
  explicit DirectoryTarget(OpenDirectory open) : open_(std::move(open)) {}

  // The error has the code that a delivery would be held with.
  Result<void> contact() override;
  // Makes a contact fail with `directory_refused` if the permissions of `path` forbid writing. A delivery does not
  // check them, because the prediction can be wrong: before Linux 5.8 it ignores capabilities.
  void check_permissions_at_contact(std::string path) { checked_path_ = std::move(path); }
  // Ends the delivery in progress before its next file or record, or the next delivery if there is none.
  void interrupt() override { interrupted_ = true; }

 protected:
  const OpenDirectory open_;
  std::atomic<bool> interrupted_ = false;

 private:
  std::string checked_path_;  // empty: none
};

class FileTarget : public DirectoryTarget {
 public:
  FileTarget(OpenDirectory open, FileTargetOptions options)
      : DirectoryTarget(std::move(open)), options_(std::move(options)) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;

 private:
  const FileTargetOptions options_;
  bool swept_ = false;  // of our leftovers, in this life
};

}  // namespace holdfast
