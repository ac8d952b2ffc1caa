// Checks and errors of the destination directory that the file and archive targets share.
#pragma once

#include <string>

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

// Best effort: a leftover of this writer does no harm.
void remove_temporary_files(FileSystem& fs, const std::string& writer);

// Reports a file system whose syncs do not make files durable. Never holds records.
void check_file_system(FileSystem& directory, RetentionCheck& retention);

}  // namespace holdfast
