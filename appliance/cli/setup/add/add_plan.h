// Works out what `holdfast add` puts into an existing configuration. Looks at the disk, and may ask a NATS server about
// its streams, but changes nothing.
#pragma once

#include <string>

#include "appliance/cli/setup/add/config_document.h"
#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/init_streams.h"
#include "appliance/service/config/config.h"

namespace holdfast {

struct AddOptions {
  InitOptions init;  // its `directory` is that of the configuration file
  std::string name;
  std::string replace;       // a target's name
  bool new_form = false;     // the new target need not send records as that one did
  std::string divided_file;  // a large file of which that target has some pieces, and the spool the rest
  bool dry_run = false;
};

struct ExistingConfig {
  const Config& config;  // without errors
  bool is_gateway = false;
  std::filesystem::path directory;  // absolute
  bool is_service = false;          // a packaged unit runs it
};

struct Addition {
  InitPlan plan;
  StreamSurvey streams;
  WrittenParts written;  // without those that the file has already
  std::string summary;   // a sentence for each change
  // If this is not empty, the edits are incomplete. It says why, and `lines` are for the operator to add.
  std::string obstacle;
  std::string lines;
};

// Makes its edits in `document`, which has the text of `existing`. It makes none if the file has all that is asked for.
// An `invalid` error names the option that is wrong. `exists`: the file has something else in that place.
Result<Addition> plan_addition(const AddOptions& options, const ExistingConfig& existing, ConfigDocument& document,
                               const Ask& ask);

}  // namespace holdfast
