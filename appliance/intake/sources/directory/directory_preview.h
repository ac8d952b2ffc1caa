// The messages that a directory source would make of a complete file, for `holdfast preview`.
#pragma once

#include "appliance/intake/sender.h"
#include "appliance/intake/source_preview.h"
#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// The messages have the source's subject. The header Holdfast-Path names the file, as it does for `holdfast send`.
Result<void> preview_file(const DirectoryOptions& options, OutgoingMessage file, SourcePreview& preview);

}  // namespace holdfast
