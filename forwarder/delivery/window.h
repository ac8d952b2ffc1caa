// What one target is given, when, and what is made of its answers. Pure: no spool, no target, no clock; the forwarder
// is the glue between this and those.
//
// The window holds the records that were read for the target and are not settled, bounded in number and bytes (one
// record more may be in it, and one larger than the bound goes all the same). A round: what was read is offered, what
// waits outside and whose time has come is recalled, what is to go now is taken as a flight, reported on one by one,
// and landed; then the spool is told the settlements.
//
// What an outcome does:
// - delivered, duplicate: settled.
// - retry: waits with its own backoff, in the window; those that would fill more than half of it wait outside.
// - hold_lane: its lane waits outside, with all that is read of it later. One record at a time finds out; when it is
//   accepted, or refused for itself, reading goes back to the lane's first. Where another of the lane was accepted in
//   the same flight the lane is well, and it is a retry. A lane is a subject; with kSiteRefused it is all the records
//   that were accepted under the same site.
// - hold_target, and an error: nothing goes until a probe has succeeded, and then one record. One that went alone and
//   was not answered for itself waits with its own backoff: should it be what cuts the target off, others go before it,
//   however many there are of its kind.
// - rejected: never final at first. The record waits outside, its lane goes on. When the target has accepted another
//   record since, it is tried once more, and is settled as rejected if it is rejected again. One that is the only
//   record for ever is held, and can be seen, for ever.
// Nothing is given up after some number of tries. Several failures and no success put a target in doubt (standing.h).
//
// Threads: one.
#pragma once

#include <functional>
#include <map>
#include <random>
#include <set>
#include <span>
#include <string_view>
#include <vector>

#include "forwarder/delivery/forwarder_status.h"
#include "forwarder/delivery/fresh_share.h"
#include "forwarder/delivery/outside.h"
#include "forwarder/delivery/standing.h"
#include "forwarder/target.h"

namespace holdfast {

struct WindowOptions {
  std::size_t records = 1024;
  std::size_t bytes = 16u << 20;
  std::size_t held = 1024;  // lanes on hold, and as many records set apart
  Drain drain = Drain::fifo;
  BackoffOptions backoff{};
  bool keep_order = false;
};

// A record in the window.
struct WindowRecord {
  DueRecord record;
  Wait wait;
  bool refused = false;  // tried, and to be tried again
  bool probe = false;    // of its lane
  bool suspect = false;  // it went alone, and nothing was heard: it may be what cuts the target off
  bool flying = false;
  std::string lane;  // that it probes
};

// One record of a flight (the records that are with the target), and its outcome.
struct Flown {
  WindowRecord* entry = nullptr;
  std::optional<Outcome> outcome;
  std::uint64_t accepted = 0;  // records that the target had accepted by then
  bool settled = false;
};

// A flight's outcomes taken together.
struct Answers {
  bool accepted = false;  // a record
  bool answered = false;  // something about a record
  bool scouted = false;   // one flew that had failed before
  bool lane_refused = false;
  bool unreported = false;
  const Outcome* hold = nullptr;  // the first that stops everything for longest; lives in the flight
};

enum class Admission : std::uint8_t {
  yes,
  skip,  // not this record, but perhaps another
  stop,  // no record for now
};
// Asked before a record joins a flight. `scout`: it tests whether a failing target is back, so it must not be delayed.
using Admit = std::function<Admission(const DueRecord& record, bool scout)>;

class Window {
 public:
  Window(const WindowOptions& options, std::uint64_t seed);

  struct Room {
    std::size_t records = 0;
    std::size_t bytes = 0;
  };
  Room room() const;
  DueCursor& cursor() { return cursor_; }
  void offer(DueRecord record);
  // Reading goes back to it, at least: for when it is not known whether the spool has taken a settlement.
  void read_again(Sequence sequence);

  // Makes way for records that can go: those for which `must_wait` is true leave the window, and come back with
  // read_again(). One that has failed before stays, behind the other failed ones. Not during a flight.
  void defer(const std::function<bool(const WindowRecord&)>& must_wait, Nanoseconds now);
  // A cursor that reads only urgent records; hand it back after the read.
  DueCursor urgent_cursor() const;
  void urgent_was_read(const DueCursor& cursor);

  // Before anything is offered. `next` is the sequence that the spool assigns next.
  void share_with_fresh(double share, Sequence next) { fresh_.emplace(share, next); }
  // Call before reading with fresh_cursor(). Fresh records, too, may be read into a full window.
  Room room_for_fresh(Sequence next, bool outage);
  DueCursor& fresh_cursor() { return fresh_.value().cursor(); }

  template <typename Visit>
  void for_each_unsent(Visit visit) const {
    for (const auto& [place, entry] : entries_) {
      if (!entry.flying) visit(entry);
    }
  }
  // Whether a record that has failed may be tried again now.
  bool is_retry_due(Nanoseconds now) const;

  // The records that are remembered, in the window and outside it, in order.
  std::vector<Sequence> sequences() const;
  // Forgets records that no longer wait for the target, and the failures that only they caused. `gone` is in order.
  // Not during a flight.
  void remove(std::span<const Sequence> gone);

  // At most one more than there is room for.
  std::optional<Recall> recall(Nanoseconds now) const;
  // Reads it, and only it, given to due().
  DueCursor recall_cursor(const Recall& recall) const;
  // What was found there, if anything: another one means that it has left by an operator's hand.
  void recalled(const Recall& recall, std::optional<DueRecord> found);

  bool is_cut_off() const { return standing_.kind() == StandingKind::cut_off; }
  // The target is to be asked whether it is back before anything is taken.
  bool wants_probe(Nanoseconds now) const;
  void probed(const Result<void>& result, Nanoseconds now);

  // Both the view and the records in it stay valid until land(), except the payloads of those that were settled: they
  // are gone, and have made room for others, which may be offered meanwhile. Empty: nothing to do now.
  std::span<const Delivery> take(Nanoseconds now, const Admit& admit = {});
  // The flight, what was offered since at its end; as it is when it is to land, or keeps a window of settled ones.
  // With `may_last`, a flight that `admit` limits grows for longer, so that a slow link does not idle between flights.
  std::span<const Delivery> grow(Nanoseconds now, const Admit& admit = {}, bool may_last = false);
  Sequence sequence_at(std::size_t place) const { return flight_.at(place).entry->record.sequence; }
  Mark mark_at(std::size_t place) const { return {sequence_at(place), flight_.at(place).entry->record.priority}; }
  // Before the target sees it: no earlier attempt, in any run, can have reached the target.
  void expect_new(std::size_t place) { flight_.at(place).entry->record.surely_unsent = true; }
  // Before its report: the record may have reached the target by another way.
  void expect_duplicate(std::size_t place) { flight_.at(place).entry->record.surely_unsent = false; }
  void report(std::size_t place, Outcome outcome);  // a second one for a place changes nothing
  // What was not reported is tried again, and counts against the target, whatever `result` says.
  void land(const Result<void>& result, Nanoseconds now);
  std::vector<Settlement> settlements() { return std::exchange(settlements_, {}); }  // not asked for yet
  std::size_t unsettled() const { return settlements_.size(); }

  // When something is to be tried, at the earliest; the far future when nothing waits for a time.
  Nanoseconds next() const;
  // The operator says: try now.
  void kick();
  // The link has changed: what failed may be tried now, unless the target asked for a wait.
  void end_backoff();
  // For later failures. Empty restores the configured cap.
  void set_backoff_cap(std::optional<Nanoseconds> cap);
  WindowStatus status() const;

 private:
  // Urgent first where the drain says so, then by age.
  struct Place {
    Priority rank = 0;
    Sequence sequence = 0;
    auto operator<=>(const Place&) const = default;
  };

  Place place_of(Mark mark) const;
  Place place_of(const DueRecord& record) const { return place_of(Mark{record.sequence, record.priority}); }
  WindowRecord& take_in(DueRecord record);
  void forget(const WindowRecord& entry);
  void set_refused(WindowRecord& entry);
  bool may_recall() const;
  bool may_try(const WindowRecord& entry, Nanoseconds now) const;
  const WindowRecord* oldest_refused(Nanoseconds now) const;
  const WindowRecord* scout(Nanoseconds now);
  void board(WindowRecord& entry);
  Admission try_board(WindowRecord& entry, const Admit& admit, bool scout);
  template <typename Goes>
  void board_all(const Admit& admit, std::size_t most, Goes goes);
  void board_by_share(const Admit& admit, std::size_t most, std::span<WindowRecord* const> candidates);
  FreshShare::Unsent count_unsent(const FreshShare& fresh) const;

  // Applying delivery outcomes.
  bool is_final(const Flown& flown) const;
  void settle(const Flown& flown);
  void make_room(WindowRecord& entry);
  void release_accepted();
  void judge_record(const Flown& flown, Nanoseconds now);
  void suspect_unheard(const Result<void>& result, Nanoseconds now);
  void judge_target(const Result<void>& result, const Answers& answers, Nanoseconds now);
  void charge(Wait& wait, const Outcome& outcome, Nanoseconds now);
  void blame(const WindowRecord& entry, const Outcome& outcome);
  void refuse(WindowRecord& entry, const Outcome& outcome, Nanoseconds now);
  void refuse_lane(WindowRecord& entry, const Outcome& outcome, Nanoseconds now);
  void reject(WindowRecord& entry, const Flown& flown, Nanoseconds now);
  void set_aside(Lane& lane, WindowRecord& entry);
  void set_aside_others(Lane& lane, const std::string& name);
  void release(const std::string& subject);
  void make_way();

  const WindowOptions options_;
  BackoffOptions backoff_ = options_.backoff;
  std::mt19937_64 random_;
  std::optional<FreshShare> fresh_;
  DueCursor cursor_;
  std::map<Place, WindowRecord> entries_;
  std::size_t bytes_ = 0, refused_ = 0;  // of the entries
  Outside outside_;
  Standing standing_;
  bool probe_passed_ = false;
  bool scouting_ = false;       // the flight is one record that finds out whether the target is back
  Nanoseconds grows_until_{0};  // the flight
  bool limited_ = false;        // the last attempt to add a record to it was stopped
  std::vector<Flown> flight_;
  std::vector<Delivery> deliveries_;
  std::vector<std::map<Place, WindowRecord>::node_type> landed_;  // of the flight: settled already
  std::size_t landed_bytes_ = 0;                                  // of those, what is kept
  std::set<std::string_view> accepted_lanes_;                     // of the flight that is landing, when it matters
  bool flight_accepted_ = false;                                  // likewise: it had an accepted record
  std::uint64_t flights_ = 0;
  std::uint32_t failed_flights_ = 0;
  std::uint64_t accepted_ = 0;  // records, in this life
  std::vector<Settlement> settlements_;
  FateCounts fates_;
};

}  // namespace holdfast
