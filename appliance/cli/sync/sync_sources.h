// How long `holdfast sync` waits for each source, and what it reports about them. It is fed with responses to the
// control command `backlog`. Times count from the start of the sync. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "appliance/cli/sync/sync_backlog.h"
#include "spool/base/clock.h"

namespace holdfast {

// For a source's first response: enough for a TLS connection over a satellite link.
inline constexpr Nanoseconds kSourceResponseLimit = std::chrono::seconds(5);

class SyncSources {
 public:
  // Returns whether a source may have committed records of this sync's backlog since the previous response.
  // With `only_target`, a gateway source counts only if it uses that target.
  bool note(const SyncBacklog& backlog, Nanoseconds now, Nanoseconds time_left, const std::string& only_target = {});
  // Instead of note(), for each entry of a survey (source_survey.h) if no source is started.
  void note_survey(const Json& entry, bool is_absent_directory);

  // Whether to send `source catch-up`. Until it has succeeded, the responses are about an earlier sync.
  bool must_ask() const;
  void note_asked() { asked_ = true; }

  // `spool_drains`: a full spool may yet get space.
  bool worth_waiting_for(Nanoseconds now, bool spool_drains) const;
  // Whether nothing is left at any source, except perhaps in a directory that is absent.
  bool is_complete() const;
  // The field `sources` of `sync --json`.
  Json result() const;

 private:
  using State = SyncSourceState;
  struct TrackedSource {
    std::optional<State> state;  // empty before its first response
    std::string text;
    bool may_be_absent = false;
    Nanoseconds since{0};  // in this state
    bool was_reached = false;
    std::optional<Nanoseconds> lost_at{};  // a new connection that reads nothing does not end the loss
    bool is_too_late = false;              // the rest will be ready only after the timeout
    bool found_loss = false;
    std::uint64_t awaited_join = 0;

    // The wait for a join is a wait for its target.
    bool has_committed_all() const { return state == State::done || awaited_join != 0; }
    // A card may be absent, but a server keeps its messages. A directory that has reported no cause may hang.
    // The error must last, because it may be an old one.
    bool is_excused(Nanoseconds now) const;
  };

  std::map<std::string, TrackedSource> sources_;
  Nanoseconds noted_at_{0};
  bool asked_ = false;
};

}  // namespace holdfast
