// What `--preset` knows about a protocol's clients and servers. It only selects the keys that a set-up command writes:
// the service knows no presets. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/cli/setup/server_url.h"
#include "spool/base/result.h"

namespace holdfast {

struct InitPlan;

struct PresetKey {
  const char* assignment;  // TOML
  const char* comment;
  const char* at_gateway = nullptr;  // the assignment there, if it differs
};

struct Preset {
  std::string_view name;
  ServerUrl::Protocol protocol = ServerUrl::Protocol::http;  // of the target
  const char* source_comment;                                // null if the protocol has no clients at the device
  std::vector<PresetKey> source_keys;                        // of an HTTP source
  const char* token_parameter;                               // where else its clients put their secret; may be null
  const char* clients_step;                                  // "{}" stands for the listener's URL
  const char* target_comment;
  std::vector<PresetKey> target_keys;
  bool keeps_order;
  const char* server_step;
  // Turns the URL in --to, which the plan has, into the target's.
  Result<void> (*plan_server)(InitPlan& plan);
};

std::span<const Preset> presets();
// Null if there is none of that name.
const Preset* find_preset(std::string_view name);

}  // namespace holdfast
