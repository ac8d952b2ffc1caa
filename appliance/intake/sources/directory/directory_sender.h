// `holdfast send` for a directory source: each message becomes a synced file in the directory.
#pragma once

#include <memory>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// The file's name is generated, or taken from the message's Holdfast-Path header. The service need not be running.
std::unique_ptr<Sender> make_directory_sender(DirectoryOptions options);

}  // namespace holdfast
