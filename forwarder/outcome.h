// What became of one record at one target. Sorted by what could make it succeed later: an answer that is not known is
// a hold, never a verdict on the record (docs/reference/targets.md has every answer of every target).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "forwarder/code.h"
#include "forwarder/hub_mark.h"
#include "spool/base/clock.h"
#include "spool/record/reason.h"

namespace holdfast {

enum class OutcomeKind : std::uint8_t {
  delivered,
  duplicate,    // the target had it already
  retry,        // not now; the record and the target are well (5xx, 429, 409 in progress)
  hold_lane,    // what refuses may lie with this subject (no stream), or is not known: its lane waits, others go on
  hold_target,  // what refuses cannot depend on the record (credentials, redirect, clock skew): all wait
  rejected,     // the record itself will never be taken (400, too large); quarantined once the target has proved it
                // accepts others
};

// A server's status or error number, in holdfast's own wording.
struct TargetResponse {
  int http_status = 0;  // zero for another protocol
  std::string error{};  // such as "SlowDown" beside a status, or "SQLSTATE 23505"

  bool empty() const { return http_status == 0 && error.empty(); }
  // Whether it is that status, and no error code gives it a narrower meaning.
  bool is_http(int status) const { return http_status == status && error.empty(); }
  std::string text() const;  // such as "HTTP 503 SlowDown"
  bool operator==(const TargetResponse&) const = default;
};

// Why one of a gateway's targets lacks a record.
struct HubFault {
  std::string target;
  const char* code = "";
  TargetResponse response{};

  bool operator==(const HubFault& other) const {
    return target == other.target && std::string_view(code) == other.code && response == other.response;
  }
};

struct Outcome {
  OutcomeKind kind = OutcomeKind::delivered;
  Reason reason = Reason::none;  // rejected
  const char* state = "";        // retry and holds: a fixed code of ours for status ("no_stream"), never a peer's words
  std::optional<Nanoseconds> retry_after;  // retry and holds: as the target asked, from now
  std::string words;                       // rejected or refused: the target's own, kept sealed beside the record
  // Retry and holds: shown in status and the log. The server's error number or SQLSTATE, or the setting at fault, in
  // holdfast's own wording. Never a server's message, which may quote the record (I7). It takes the place of the code's
  // text, so it ends in a remedy. It is only displayed.
  std::string detail = {};
  bool harmless = false;  // duplicate: see harmless_duplicate()
  // Retry and holds: this attempt has certainly not stored the record, so its times may still be corrected (D10).
  bool not_stored = false;

  FailureScope scope = FailureScope::unknown;  // unknown: that of the code
  bool relayed = false;                        // a receipt reports it for one of the gateway's targets
  bool partly_delivered = false;               // other required targets of the gateway have the record
  std::vector<HubFault> hub_faults = {};       // sorted by target
  TargetResponse response = {};                // if the detail adds only that to the code's text

  // Accepted by a hub's spool. The mark is only for a device that can read it.
  std::optional<HubMark> mark = {};
  bool is_repeat_at_hub = false;  // the hub knew the record, and does not pass it on again
  bool judges_record = false;     // rejected by a gateway's target with TargetTraits::judges_each_record
  bool forbids_repeat = false;    // Reason::rejected: the target has refused each item, and says so for good (D1)
  bool is_unchecked = false;      // duplicate: the upstream remembers the key, but may have lost the data
};

inline Outcome accepted(OutcomeKind kind = OutcomeKind::delivered) {
  return {kind, Reason::none, "", std::nullopt, {}};
}
// A duplicate that raises no alert even if the record was never sent before: the target has compared the content, or is
// configured to keep only the first of several records.
inline Outcome harmless_duplicate() {
  return {OutcomeKind::duplicate, Reason::none, "", std::nullopt, {}, {}, true};
}
inline Outcome retry(const char* state, std::optional<Nanoseconds> after = std::nullopt) {
  return {OutcomeKind::retry, Reason::none, state, after, {}};
}
inline Outcome hold_lane(const char* state, std::optional<Nanoseconds> after = std::nullopt) {
  return {OutcomeKind::hold_lane, Reason::none, state, after, {}};
}
inline Outcome hold_target(const char* state) {
  return {OutcomeKind::hold_target, Reason::none, state, std::nullopt, {}};
}
inline Outcome rejected(Reason reason, std::string words = {}) {
  return {OutcomeKind::rejected, reason, "", std::nullopt, std::move(words)};
}
inline Outcome with_detail(Outcome outcome, std::string detail) {
  outcome.detail = std::move(detail);
  outcome.response = {};
  return outcome;
}
// Puts the server's status or error number before the explanation.
Outcome with_response(Outcome outcome, TargetResponse response, std::string_view joint = ", ");
// For a gateway: names the target whose retry or hold it is, and adds those of another outcome of the same record.
Outcome at_hub_target(Outcome outcome, const std::string& target, FailureScope scope = FailureScope::unknown);
void add_hub_faults(Outcome& outcome, const Outcome& other);

// The cause and the remedy of a retry or hold. It may point into `outcome`.
inline std::string_view explanation(const Outcome& outcome) {
  return outcome.detail.empty() ? code_text(outcome.state) : outcome.detail;
}
inline FailureScope scope_of(const Outcome& outcome) {
  return outcome.scope != FailureScope::unknown ? outcome.scope : code_named(outcome.state).scope;
}

// Whether it is a rejection that needs no proof, because the target has judged the record's items (D1).
inline bool is_final_at_once(const Outcome& outcome) {
  return outcome.reason == Reason::partly_stored || outcome.forbids_repeat;
}

// Whether the target has the record.
inline bool is_accepted(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::delivered || outcome.kind == OutcomeKind::duplicate;
}
inline bool is_accepted(const std::optional<Outcome>& outcome) {
  return outcome && is_accepted(*outcome);
}

}  // namespace holdfast
