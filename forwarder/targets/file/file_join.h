// Joins the pieces of a large file in a directory (forwarder/clients/pieces/RULES.md).
//
// The pieces are copied into a temporary file beside them, which is synced and then renamed. So a join needs as much
// free space as the file has bytes, and memory for one piece.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "forwarder/targets/file/file_target.h"

namespace holdfast {

// Opens the target's directory for a writer of temporary files with this name.
using OpenForWriter = std::function<OpenDirectory(const std::string& writer)>;

// `target` is the FileTarget with these options.
std::unique_ptr<Target> with_file_joins(std::unique_ptr<Target> target, OpenForWriter open,
                                        const FileTargetOptions& options);

// See CertifiedTarget::take_joined_file.
Result<std::optional<Bytes>> take_joined_file(const OpenDirectory& open, const FileTargetOptions& options,
                                              const Delivery& end);

}  // namespace holdfast
