// The user as whom `holdfast sync` works without the service. Root must leave no file that the service cannot use, in
// the state directory or in a drop directory, and needs the service's groups to take files.
#pragma once

#include <string>

#include "appliance/cli/client/session.h"

namespace holdfast {

// survey_sources(), which root runs in a child process: a thread that is left in a hung share would block the switch
// of user. Call it before any thread is started.
Json survey_before_user_switch(const Config& config, Nanoseconds limit);

// Creates the state directory if it is missing. Root gives it to the user of the unit that runs this configuration, or
// else to the owner of its parent.
Result<void> prepare_state_directory(const CommandConfig& loaded);

// Reads the key, from `key_file` unless that is empty. Root then switches to the owner of the spool, or of the state
// directory if there is no spool yet.
Result<SecretKey> take_key_and_become_service_user(const CommandConfig& loaded, const std::string& key_file);

}  // namespace holdfast
