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
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/config/config.h"
#include "appliance/control/record_filter.h"
#include "appliance/intake/router.h"
#include "appliance/status/appliance_status.h"
#include "spool/spool.h"

namespace holdfast {

// Who may: whoever can reach the socket; or only root and the service's own user, for what opens, moves, destroys, or
// holds up records.
enum class Right : std::uint8_t { read, change };

class Rejections;
class SentRecords;
class Uplinks;

enum class TargetOrder : std::uint8_t { hold, resume, kick, hurry };

// Where a command is carried out.
struct Premises {
  Spool& spool;
  const Router& router;
  const std::vector<SourceConfig>& sources;
  std::function<ApplianceStatus()> status;
  std::function<Result<void>(const std::string& target, TargetOrder order)> order;
  Uplinks* uplinks = nullptr;
  // Runs the commands that begin with "carry " (appliance/carry/carry_service.h).
  std::function<Result<Json>(const Premises&, std::string_view command, const Json& arguments)> carry{};
  std::vector<std::shared_ptr<SentRecords>> sent{};  // of each target
  // As in SourceLoop, for the source at this index of `sources`. Never called for a listener.
  std::function<void(std::size_t source)> begin_catch_up{};
  std::function<std::optional<CatchUp>(std::size_t source)> catch_up{};
  Rejections* rejections = nullptr;
};

inline constexpr std::size_t kMaxPage = 1000;  // records in one answer; the caller asks again with "after"

// Nothing: there is no such command ("spool list").
std::optional<Right> right_of(std::string_view command);

// Which target or records a command was about, for the log once it has been carried out: without the subject of a
// filter (I7).
std::string about(const Json& arguments);

// Whether a user may; `own` is the service's.
bool may(Right right, unsigned uid, unsigned own);

Result<Json> run_command(const Premises& premises, std::string_view command, const Json& arguments);

// The rule that identifies this message now: its route's, or else its source's. Null if neither is configured.
const IdentityRule* identity_rule_for(const Premises& premises, const Envelope& envelope);

}  // namespace holdfast
