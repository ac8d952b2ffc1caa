// Finds a planned source, target or table in a configuration, so that repeating `holdfast add` changes nothing, and
// chooses the names of new ones and of their files. Reads files but changes nothing.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/add/config_document.h"
#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// Whether `section` has each key of the first section in `text` with the same value, and likewise for its tables. It
// may have more, because its owner may have edited it since. Names and generated secrets are not compared.
bool has_settings(const ConfigDocument& document, const ConfigDocument::Section& section, const std::string& text);
// Whether two targets deliver to the same server or directory, and there to the same topic or prefix.
bool has_same_destination(const ConfigDocument::Section& one, const ConfigDocument::Section& other);

// `wanted`, or else `wanted` with the lowest number that makes it differ from `taken`.
std::string unused_name(const std::string& wanted, const std::vector<std::string>& taken);

// Gives the plan file names that overwrite nothing. A file with the right content is used again, and so is a device's
// key, so that the device stays enrolled.
void choose_file_names(InitPlan& plan);
void choose_notify_file_names(InitPlan& plan);

}  // namespace holdfast
