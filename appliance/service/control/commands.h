// What an operator can ask of the appliance. A command is a function over the spool and what stands around it; it
// returns JSON. The running service calls it when the control socket asks, and where none runs the command line opens
// the spool and calls it itself: the same code, the same answer.
//
// Errors: `invalid` the request is wrong; `not_found` what it names is not there; `unavailable` not now, or only in a
// running appliance; `io` the spool's life is over.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/intake/router.h"
#include "appliance/service/config/config.h"
#include "appliance/service/control/feature.h"
#include "appliance/service/control/record_filter.h"
#include "appliance/service/status/appliance_status.h"
#include "spool/spool.h"

namespace holdfast {

// Who may: whoever can reach the socket; or only root and the service's own user, for what opens, moves, destroys, or
// holds up records.
enum class Right : std::uint8_t { read, change };

class LossStore;
class RefillService;
class Rejections;
class ReportMemo;
class SentRecords;
class Uplinks;

enum class TargetOrder : std::uint8_t { hold, resume, kick, hurry, report };

// Where a command is carried out.
struct Premises {
  Spool& spool;
  const Router& router;
  const std::vector<SourceConfig>& sources;
  std::function<ApplianceStatus()> status;
  std::function<Result<void>(const std::string& target, TargetOrder order)> order;
  Uplinks* uplinks = nullptr;
  std::vector<std::shared_ptr<SentRecords>> sent{};  // of each target
  // As in SourceLoop, for the source at this index of `sources`. Never called for a listener.
  std::function<void(std::size_t source)> begin_catch_up{};
  std::function<std::optional<CatchUp>(std::size_t source)> catch_up{};
  Rejections* rejections = nullptr;
  std::set<std::string> targets_on_sticks{};
  LossStore* losses = nullptr;
  std::function<void(const ApplianceStatus&, Json& answer)> add_status_fields{};  // of a gateway
  ReportMemo* reports = nullptr;
  RefillService* refills = nullptr;
  std::span<const std::shared_ptr<Feature>> features{};
  std::span<const TargetConfig> targets{};
  std::function<void(const std::string& target, Nanoseconds time)> finish_within{};  // see Deliveries
};

// In rising order. All but `reads` need Right::change. The first two only view a stopped spool. A deletion has a dry
// run, and asks for confirmation.
enum class CommandEffect : std::uint8_t { reads, decrypts, changes, deletes };

// What an answer holds. That decides how the command line fetches and prints it, and its exit code.
enum class AnswerForm : std::uint8_t {
  other, status, backlog, reloaded, audit, records, record, exported, verified, changed, targets, target, uplinks,
  uplink, opened_uplink, cleared, messages
};

// Type names for which the shell completes an argument.
inline constexpr const char* kTargetType = "TARGET";
inline constexpr const char* kUplinkType = "UPLINK";
inline constexpr const char* kFilterType = "FILTER";

// The command gets its text as `key`. It is required unless `option` begins with "--".
struct CommandArgument {
  const char *option = nullptr, *key = "", *type = "", *help = "";
};

// A row of the command table.
struct Command {
  std::string_view name{};
  CommandEffect effect = CommandEffect::reads;
  Result<Json> (*run)(const Premises&, const Json&) = nullptr;  // null: the caller builds the answer
  AnswerForm form = AnswerForm::other;
  std::optional<SpoolArea> area{};  // of the records that it acts on
  bool needs_service = false;       // otherwise it also runs on a stopped spool
  bool needs_spool = true;          // otherwise a gateway without one has it too
  bool needs_gateway = false;       // a device does not know it
  const char* progress = nullptr;   // the label of its progress bar
  const char* done = "";            // "discarded", for the forms `changed` and `target`
  const char* group = nullptr;      // the help of its group, in the group's first row
  const char *help = nullptr, *examples = "";  // null: the command line does not offer it from this row
  CommandArgument arguments[3]{};
  // In place of `run`, with the features that outlast reloads. It neither waits for a reload nor delays one.
  Result<Json> (*run_beside_reloads)(const Features&, const Json&) = nullptr;
};

// The rows of the core, and then those of the features.
std::span<const Command> command_table();
// A row without a name if there is no such command.
const Command& find_command(std::string_view name);

inline constexpr std::size_t kMaxPage = 1000;  // records in one answer; the caller asks again with "after"

// Nothing: there is no such command ("spool list").
std::optional<Right> right_of(std::string_view command);

// Which target or records a command was about, for the log once it has been carried out: without the subject of a
// filter (I7).
std::string about(const Json& arguments);

// Whether a user may; `own` is the service's.
bool may(Right right, unsigned uid, unsigned own);

Result<Json> run_command(const Premises& premises, std::string_view command, const Json& arguments);

// Spool::requeue with the current routes and identity rules. It uses `spool`, `router`, `sources` and `sent`.
Result<Requeued> requeue_records(const Premises& premises, const RecordFilter& filter, const OnProgress& progress,
                                 const Spool::AdmitRequeue& admit = {});

// The rule that identifies this message now: its route's, or else its source's. Null if neither is configured.
const IdentityRule* identity_rule_for(const Premises& premises, const Envelope& envelope);

}  // namespace holdfast
