// A problem of a device or a gateway, as `status`, the pages, the metrics and the log report it. Values only.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/alert_code.h"
#include "forwarder/code.h"

namespace holdfast {

// From best to worst.
enum class Health : std::uint8_t {
  ok,         // records move, or wait for a reason that the operator configured
  waiting,    // an outage, which ends without work on the device
  attention,  // a fault, which needs a person
};

// For JSON, metric labels and style classes.
inline const char* health_name(Health health) {
  if (health == Health::ok) return "ok";
  return health == Health::waiting ? "waiting" : "attention";
}

// For people.
inline const char* health_text(Health health) {
  return health == Health::attention ? "needs attention" : health_name(health);
}

// The severity of a failure with this target code.
inline Health severity_of(std::string_view code) {
  return is_outage(code) ? Health::waiting : Health::attention;
}

// Adds a capital letter and a full stop. A configuration key, a code, a site or the program's name keeps its case.
std::string as_sentence(std::string_view clause);

// The reading of a counter of losses. `series` changes whenever the counter starts again from zero. It is 0 for a loss
// that a source has saved in its LossNotice.
struct LossTally {
  std::uint64_t series = 0, count = 0;
  std::string notice{};     // the name with which that LossNotice is opened, if there is one
  std::string source_id{};  // set by the LossStore if it differs from the name of the source
};

// Each text is a clause without a full stop. It begins in lower case, and may go on with further sentences.
struct Alert {
  AlertCode code;
  std::string about;     // the subject: a source, target or uplink; empty for the whole process
  std::string problem;   // the cause: what failed, where and why
  std::string action{};  // the remedy; empty if the problem quotes an error with its own, or another alert has it
  Health severity = Health::attention;
  bool on_hold = false;  // something is blocked
  std::string safety{};  // whether the records are safe: "25 records are safe in the spool"
  // The start, on the monotonic clock. If the code that raises the alert leaves it empty, it is when it was first seen.
  std::optional<std::chrono::nanoseconds> since{};
  LossTally tally{};         // only for a loss
  std::string_view cause{};  // the target code that the problem explains, if any
  std::string hub_target{};  // the gateway's target that has that cause, if any
  // Set while it is only kept from before a reload; see AlertType::lasts.
  std::optional<std::chrono::nanoseconds> kept_until{};
  std::vector<std::string> sites{};  // of a gateway's alert about devices: all of them, though the text names few
  // Of an alert about subjects, whose names must not reach the disk or the log (I7): a number for each, and the problem
  // without the names.
  std::vector<std::uint32_t> subject_ids{};
  std::string logged_problem{};

  std::chrono::nanoseconds age(std::chrono::nanoseconds now) const { return now - std::min(since.value_or(now), now); }
  bool is_like(const Alert& other) const { return code == other.code && about == other.about; }
  bool is_loss() const { return code.type().effect == DataEffect::loss; }
  // Whether `status` exits with 1. Otherwise it is a warning.
  bool fails_status() const { return on_hold || is_loss(); }
  // The problem, the safety and the action as separate sentences. The first keeps its case, because it follows a label.
  std::string text() const;
  std::string logged_text() const;
};

}  // namespace holdfast
