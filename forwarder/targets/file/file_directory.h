// Checks and errors of the destination directory that the file and archive targets share.
#pragma once

#include <string>
#include <utility>

#include "forwarder/targets/file/file_target.h"

namespace holdfast {

// Of everything that is still to be written: no room, no directory, not ours to write. Nothing: it says nothing of any
// record.
std::optional<Outcome> outcome_of_disk(const Error& error);

// `unavailable`, and without the name of a file, which may be made of a key (I7).
Error disk_failed(const char* verb, const Error& error);

// Fails for a directory that is emptied when this service stops. outcome_of_disk() makes that `directory_transient`.
Result<void> refuse_transient(const std::string& path);

// The errno that a write to `path` is expected to get, or 0. Unlike access(), it counts the process's capabilities.
int write_access_error(const std::string& path);

// Fails like a contact, with `directory_refused`, if the permissions of `path` forbid writing.
Result<void> check_write_permission(const std::string& path);

// A file or archive target whose contact also checks the permissions of `path`. A delivery does not, because the
// prediction can be wrong: before Linux 5.8 it ignores capabilities.
template <typename Base>
class WithWriteCheck final : public Base {
 public:
  template <typename Options>
  WithWriteCheck(std::string path, OpenDirectory open, Options options)
      : Base(std::move(open), std::move(options)), path_(std::move(path)) {}

  Result<void> contact() override {
    HOLDFAST_TRY(check_write_permission(path_));
    return Base::contact();
  }

 private:
  const std::string path_;
};

// Best effort: a leftover of this writer does no harm.
void remove_temporary_files(FileSystem& fs, const std::string& writer);

// Reports a file system whose syncs do not make files durable. Never holds records.
void check_file_system(FileSystem& directory, RetentionCheck& retention);

}  // namespace holdfast
