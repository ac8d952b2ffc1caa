// `holdfast image prepare`: removes a system's site, keys and empty spool, so that it can be copied to many devices.
//
// It holds the spool's lock from counting the records until the spool is gone. The keys are removed only after the
// spool, and the settings that enable the first boot are written last. After an interruption, the service therefore
// either runs as before or refuses to start, and the command can be repeated.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/commands/image_layout.h"

namespace holdfast {

struct PrepareOptions {
  ImageSettings settings;
  bool dry_run = false;
  bool ask = false;  // on the terminal, before anything is removed
};

// Returns the paths that were removed, or would be. `exists` if the spool holds records or the operator declines.
// `unavailable` if the service is running.
Result<std::vector<std::string>> prepare_image(Config config, const ImageLayout& layout, const PrepareOptions& options);

}  // namespace holdfast
