// Decides when a server's lasting answer to one request of an ordered relay counts as a rejection (D12). One for each
// target. Pure; times are monotonic.
#pragma once

#include <map>
#include <optional>
#include <string_view>

#include "forwarder/delivery/state/tracked_record.h"
#include "forwarder/outcome.h"

namespace holdfast {

// The others fall no further behind than this because of answers that have proved final.
inline constexpr Nanoseconds kLongestRelayLag = std::chrono::seconds(100);

// Whether the record is such a request, and the server may never take it although the outcome asks for a retry.
bool may_be_final(const DueRecord& record, const Outcome& outcome);
// No other request can change whether a request's credentials are accepted.
bool refuses_credentials(const Outcome& outcome);

class FinalAnswers {
 public:
  // Call with each outcome. Returns the rejection that takes its place, which keeps the outcome's code.
  // `follows_run`: the record is a successor of rejected records (D5).
  std::optional<Outcome> judge(TrackedRecord& pending, const Outcome& outcome, bool follows_run, Nanoseconds now);
  // The server has accepted a later request in place of one with this rejection.
  void note_proven(const Outcome& rejection, Nanoseconds now);

 private:
  struct Seen {
    Nanoseconds lasting_until{0}, proven_until{0};
    bool recurs = false;  // it has proved final twice, each time within the memory of the last
  };

  std::map<std::string_view, Seen> by_code_;
};

}  // namespace holdfast
