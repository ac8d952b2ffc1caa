// What `holdfast notify test` does. It uses neither the service, nor its state, nor uplinks.
#pragma once

#include <functional>
#include <string>

#include "appliance/service/config/config.h"

namespace holdfast {

// `config` has [notify]. `print` gets whole lines that are safe for a terminal. Returns the exit code.
int try_notifications(const Config& config, const std::function<void(const std::string&)>& print);

}  // namespace holdfast
