// What the commands have in common: printing, exit codes, and loading the configuration.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/service/config/config_file.h"

namespace holdfast {

// Prints a line to standard error.
void say(const std::string& text);
// Prints data to standard output.
void put(const std::string& text);
// Prints the error and returns `code`.
int fail(const Error& error, int code);
int exit_code(const Error& error);

// Call before reading a secret: disables core dumps (I7) and initializes the random number generator. On failure,
// prints why and returns false.
bool guard_secrets();

void tell_errors(const std::string& file, const LoadedConfig& loaded);
void tell_unset_variables(const std::string& file, const std::vector<Finding>& warnings);
// Prints the configuration's errors and unset variables. Returns whether it can be used.
bool tell_findings(const std::string& file, const LoadedConfig& loaded);
// Prints the same. Returns nothing if it has errors.
std::optional<Config> good_config(const std::string& file, LoadedConfig loaded);

}  // namespace holdfast
