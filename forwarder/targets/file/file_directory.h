// Checks and errors of the destination directory that the file and archive targets share.
#pragma once

#include "forwarder/targets/file/file_target.h"

namespace holdfast {

// Of everything that is still to be written: no room, no directory, not ours to write. Nothing: it says nothing of any
// record.
std::optional<Outcome> outcome_of_disk(const Error& error);

// `unavailable`, and without the name of a file, which may be made of a key (I7).
Error disk_failed(const char* verb, const Error& error);

// Fails for a directory that is emptied when this service stops. outcome_of_disk() makes that `directory_transient`.
Result<void> refuse_transient(const std::string& path);

// Implements Target::contact(). The error has the code that a delivery would be held with.
Result<void> contact_directory(const OpenDirectory& open);

// Reports a file system whose syncs do not make files durable. Never holds records.
void check_file_system(FileSystem& directory, RetentionCheck& retention);

}  // namespace holdfast
