// How the whole appliance stands, as one value: the spool, the sources, the targets, and what is measured between two
// looks.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/intake.h"
#include "appliance/intake/source.h"
#include "forwarder/delivery/forwarder_status.h"
#include "spool/base/clock.h"
#include "spool/spool_status.h"

namespace holdfast {

struct SourceView {
  SourceStatus status;
  std::size_t in_hand = 0;          // pulled, not taken by the spool yet
  std::size_t shut_out = 0;         // of those: by a full quarantine
  bool held_by_quarantine = false;  // they are so many that nothing more is pulled
  double per_second = 0;            // committed, lately
  bool hung = false;                // its loop is overdue
  VerdictTallies verdicts;
  DeadLetterCounts dead_letters;  // what was published is not in the spool
};

struct TargetView {
  ForwarderStatus status;
  double per_second = 0;  // delivered, lately
  bool hung = false;
};

struct ApplianceStatus {
  bool running = false;  // false: the spool was opened by a command because nobody has it
  std::string version;
  std::string site;             // the one in keys
  std::string configured_site;  // another when the configuration was changed
  WallTime wall;
  Nanoseconds monotonic{0};
  Nanoseconds uptime{0};
  SpoolStatus spool;
  std::string spool_directory;
  std::uint64_t max_bytes = 0;  // the limits of the configuration
  std::uint64_t max_records = 0;
  bool evicts = false;  // spool.evict lists a priority
  // Forecasts from recent rates; empty if the backlog is not shrinking, or not growing.
  std::optional<Nanoseconds> drained_in, full_in;
  bool config_changed = false;  // the file differs from the running configuration
  std::vector<SourceView> sources;
  std::vector<TargetView> targets;
  std::vector<UplinkStatus> uplinks;
};

// What somebody should look at.
struct Attention {
  const char* code = "";  // for a machine: "target_on_hold"
  std::string about;      // which source, target or uplink; empty: the appliance
  std::string text;       // for a human, one sentence
  bool on_hold = false;   // something waits until somebody, or a server, does something; or was lost
};

// The worst first. Pure.
std::vector<Attention> attentions(const ApplianceStatus& status);

}  // namespace holdfast
