// `holdfast add --notify` and `--heartbeat`: sets or replaces their keys in [notify], and leaves the others.
#pragma once

#include "appliance/cli/setup/add/add_plan.h"

namespace holdfast {

// Makes no edit if the file has these settings, and its secret files have these URLs.
void add_notifications(const Config& config, ConfigDocument& document, Addition& addition);

}  // namespace holdfast
