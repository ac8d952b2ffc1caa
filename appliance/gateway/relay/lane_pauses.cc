#include "appliance/gateway/relay/lane_pauses.h"

#include <algorithm>
#include <functional>

namespace holdfast {
namespace {

constexpr Nanoseconds kFirstLanePause = std::chrono::seconds(5), kLongestLanePause = std::chrono::minutes(5);
// Not on success: other records of the subject may be accepted before each timeout.
constexpr Nanoseconds kLanePauseForgottenAfter = std::chrono::minutes(10);
constexpr std::size_t kMostLanePauses = 16384;

// A NATS target reports the last two only after it has waited for a better response.
bool follows_timeout(const Outcome& outcome) {
  if (outcome.kind == OutcomeKind::hold_target || outcome.retry_after) return false;
  const std::string_view code = outcome.state;
  return code == "no_answer" || code == "not_a_stream" || code == "wrong_stream";
}

}  // namespace

void LanePauses::note(const KeyId& device, std::string_view subject, const Outcome& outcome, Nanoseconds now) {
  if (!follows_timeout(outcome)) return;
  if (pauses_.size() >= kMostLanePauses) pauses_.clear();
  Pause& pause = pauses_[{device, std::hash<std::string_view>()(subject)}];
  if (now < pause.until) return;  // it was sent before the pause
  if (now - pause.until > kLanePauseForgottenAfter) pause.length = Nanoseconds(0);
  pause.length = std::clamp(2 * pause.length, kFirstLanePause, kLongestLanePause);
  pause.until = now + pause.length;
  pause.outcome = outcome;
}

std::optional<Outcome> LanePauses::outcome_for(const KeyId& device, std::string_view subject, Nanoseconds now) const {
  if (pauses_.empty()) return std::nullopt;
  const auto found = pauses_.find({device, std::hash<std::string_view>()(subject)});
  if (found == pauses_.end() || now >= found->second.until) return std::nullopt;
  Outcome outcome = found->second.outcome;
  outcome.retry_after = found->second.until - now;
  return outcome;
}

}  // namespace holdfast
