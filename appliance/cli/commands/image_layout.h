// Where a configuration keeps a device's identity. `image prepare` removes these files, and `image first-boot` creates
// them.
#pragma once

#include <string>
#include <utility>

#include "appliance/cli/setup/device_identity.h"
#include "appliance/service/config/config.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

struct ImageLayout {
  IdentityFiles identity;
  FilePlace settings;      // "image", beside the configuration; holdfast-first-boot.service runs only if it exists
  FilePlace state_marker;  // see state_marker.h
  Descriptor lock;         // keeps out another image command
  Result<void> key_is_unsealed;  // otherwise no spool key may be removed or created
};

// Follows symbolic links, also those whose target does not exist yet. `invalid` if the configuration does not suit an
// image. `unavailable` if another image command is running.
Result<ImageLayout> open_image_layout(const Config& config, const std::string& config_file);

// An empty `user` means "holdfast" if root calls and that user exists, and otherwise the caller.
Result<std::pair<uid_t, gid_t>> service_account(const std::string& user);
// Gives that user what it must read.
Result<SetAccess> access_for_service(const Config& config, const std::string& user);

}  // namespace holdfast
