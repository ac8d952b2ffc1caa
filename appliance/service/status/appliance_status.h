// How the whole appliance stands, as one value: the spool, the sources, the targets, and what is measured between two
// looks.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/large_file.h"
#include "appliance/intake/source.h"
#include "forwarder/delivery/state/forwarder_status.h"
#include "forwarder/refill.h"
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
  bool declined_recently = false;              // it has turned producers away because the quarantine was full
  std::optional<Nanoseconds> last_received{};  // monotonic
  std::string type{}, address{};               // as configured, without a login
  bool has_stopped = false;
};

struct TargetView {
  ForwarderStatus status;
  double per_second = 0;  // delivered, lately
  bool hung = false;
  std::string type{}, address{};                     // as configured, without a login
  std::vector<std::string_view> rejectable_codes{};  // see TargetFactory
  std::vector<std::string> login_files{};
};

// One target's records that are on their way in parts.
struct TransfersView {
  std::string target;
  std::uint64_t records = 0, bytes = 0, arrived_bytes = 0;
};

// The oldest queued record that a target has rejected.
struct RejectionView {
  TargetNumber target{};
  std::string id, error;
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
  std::uint64_t min_free_bytes = 0;
  bool evicts = false;   // spool.evict lists a priority
  bool expires = false;  // a route has expire_after
  // Forecasts from recent rates; empty if the backlog is not shrinking, or not growing.
  std::optional<Nanoseconds> drained_in, full_in;
  bool config_changed = false;  // the file differs from the running configuration
  std::vector<SourceView> sources;
  std::vector<TargetView> targets;
  std::vector<UplinkStatus> uplinks;
  std::vector<Alert> carry_alerts{};  // about records that sticks cannot deliver
  std::optional<std::vector<Alert>> losses{};  // from the LossStore; without one, every counted loss is shown
  std::vector<Alert> earlier_alerts{};         // Watch::present()
  std::vector<TransfersView> transfers{};
  std::vector<RejectionView> rejections{};
  ClockStatus clock{};
  std::vector<Alert> saved_alerts{};  // of the targets, while they do not run
  bool is_gateway = false;
  std::vector<Alert> gateway_alerts{};
  std::vector<Alert> silent_sources{};
  std::vector<Alert> input_alerts{};    // of features, about what arrives
  std::vector<Alert> feature_faults{};  // their own, which come last
  std::vector<RefillStatus> refills{};  // of this spool, oldest first
  std::uint64_t source_bytes = 0;       // of large files, not yet in the spool; read before `spool`
  std::uint64_t large_file_bytes = 0;   // the whole size of those that are not confirmed
  // At which the backlog and source_bytes shrink together. Empty unless they consist of large records.
  std::optional<double> bytes_per_second{};
  std::map<std::string, std::vector<LargeFile>> large_files{};  // by target; read before `spool`
};

// The alerts, as `status --json` lists them under `attention`. Pure. assessment.h derives the overall state.
std::vector<Alert> attentions(const ApplianceStatus& status);

}  // namespace holdfast
