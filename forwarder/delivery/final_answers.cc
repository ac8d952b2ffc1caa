#include "forwarder/delivery/final_answers.h"

#include <algorithm>
#include <array>

#include "forwarder/delivery/backlog/lane_key.h"

namespace holdfast {
namespace {

// Long enough for a lock or a restart, and short enough to leave time for the search within two minutes.
constexpr Nanoseconds kAnswerPatience = std::chrono::seconds(40);
constexpr Nanoseconds kAnswerMemory = std::chrono::hours(1);

// 408, 429 and 502 to 504 say that the server is busy or down, whichever request it gets.
bool is_about_request(std::string_view code, const TargetResponse& response) {
  constexpr auto kCodes =
      std::to_array<std::string_view>({"credentials_refused", "forbidden", "no_endpoint", "redirected", "too_early",
                                       "unexpected_answer", "unknown_status", "subject_forbidden", "gateway_no_route"});
  if (code == "in_progress") return response.is_http(409);
  if (code == "server_error") return response.is_http(500) || response.is_http(501);
  return std::ranges::count(kCodes, code) > 0;
}

// For `quarantine list`. A receipt has the status, but not the response's body.
std::string answer_text(const Outcome& outcome) {
  std::string text = (outcome.hub_faults.empty() ? outcome.response : outcome.hub_faults.front().response).text();
  if (text.empty()) text = refuses_credentials(outcome) ? "HTTP 401" : outcome.state;
  return outcome.words.empty() ? text : text + ": " + outcome.words;
}

}  // namespace

bool may_be_final(const DueRecord& record, const Outcome& outcome) {
  if (!is_relayed_request(record) || (outcome.kind != OutcomeKind::retry && outcome.kind != OutcomeKind::hold_lane))
    return false;
  if (outcome.hub_faults.empty()) return is_about_request(outcome.state, outcome.response);
  return std::ranges::all_of(outcome.hub_faults,
                             [](const HubFault& fault) { return is_about_request(fault.code, fault.response); });
}

bool refuses_credentials(const Outcome& outcome) {
  return outcome.state == std::string_view("credentials_refused");
}

std::optional<Outcome> FinalAnswers::judge(TrackedRecord& pending, const Outcome& outcome, bool follows_run,
                                           Nanoseconds now) {
  std::optional<Nanoseconds>& ends = pending.failures.patience_ends;
  if (!may_be_final(pending.record, outcome)) {
    // The answer has ended by itself, so the next such request gets its whole time again.
    if (ends && is_accepted(outcome)) by_code_[pending.failures.code].recurs = false;
    ends.reset();
    return std::nullopt;
  }
  Seen& seen = by_code_[outcome.state];
  if (!ends) {
    ends = now + kAnswerPatience;
    // After a lost response, the first attempt may still be in progress.
    if (pending.is_untried() && seen.recurs && now < seen.proven_until)
      ends = std::min(*ends, pending.accepted_at + kLongestRelayLag);
    if (pending.is_untried() && follows_run && now < seen.lasting_until) ends = now;
  }
  if (now < *ends) return std::nullopt;
  seen.lasting_until = now + kAnswerMemory;
  Outcome rejection = outcome;
  rejection.kind = OutcomeKind::rejected;
  rejection.reason = Reason::rejected;
  rejection.words = answer_text(outcome);
  return rejection;
}

void FinalAnswers::note_proven(const Outcome& rejection, Nanoseconds now) {
  Seen& seen = by_code_[rejection.state];
  if (seen.proven_until == now + kAnswerMemory) return;  // another request of the same run
  seen.recurs = now < seen.proven_until;
  seen.proven_until = now + kAnswerMemory;
}

}  // namespace holdfast
