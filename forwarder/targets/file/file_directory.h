// Checks of the destination directory that the file and archive targets share.
#pragma once

#include "forwarder/targets/file/file_target.h"

namespace holdfast {

// Implements Target::contact(). The error's text begins with the code that a delivery would be held with.
Result<void> contact_directory(const OpenDirectory& open);

// Reports a file system whose syncs do not make files durable. Never holds records.
void check_file_system(FileSystem& directory, RetentionCheck& retention);

}  // namespace holdfast
