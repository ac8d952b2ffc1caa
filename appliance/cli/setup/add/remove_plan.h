// Works out what `holdfast remove` takes out of a configuration's text. Pure.
#pragma once

#include <string>

#include "appliance/cli/setup/add/config_document.h"
#include "appliance/service/config/config.h"

namespace holdfast {

struct RemoveOptions {
  std::string name;
  bool is_source = false, is_target = false;  // needed only if a source and a target have that name
  bool force = false;                         // although records or files wait
  bool dry_run = false;
};

// One of the two parts is set, and points into the configuration.
struct Removal {
  const SourceConfig* source = nullptr;
  const TargetConfig* target = nullptr;
  std::string draining{};                   // a text in which the target still exists, but gets no new messages
  std::string summary{};                    // whole sentences
  std::vector<std::string> idle_targets{};  // only the source could reach them
  // Tables that only the source could reach are removed too. They must stay while their targets have records.
  std::string with_tables{}, tables_summary{};
  std::vector<std::string> targets_of_tables{};
};

// Makes its edits in `document`, which has the text of `config`. `invalid`: the name is wrong. `exists`: messages would
// be left without a target, or the file needs an edit by hand.
Result<Removal> plan_removal(const RemoveOptions& options, const Config& config, bool is_gateway,
                             ConfigDocument& document);

}  // namespace holdfast
