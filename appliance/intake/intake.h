// From a source into the spool: pull, name, route, commit, and only then acknowledge (I1).
//
// What the spool refuses to take now (`full`, `unavailable`) is kept and offered again; the source keeps it alive
// meanwhile. So are single messages that are shut out by a full quarantine, while the others go their way; with many of
// them in hand nothing more is pulled from this source (I9). A message that cannot be delivered (no identity, no
// route, unreadable) is committed too, as one to set aside, and acknowledged like the rest: it blocks nothing (I6).
// Where the source has a dead-letter subject, it is published there instead, and acknowledged once that is stored.
// The appliance's own output is acknowledged and not committed (own_output.h).
// A message that a route ignores is not committed either. It is acknowledged with its batch, which keeps the order.
// A source whose producers are waiting takes refused messages back instead of having them kept (Source::decline).
//
// Threads: one calls step; status may be asked by any.
#pragma once

#include <array>
#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "appliance/base/activity.h"
#include "appliance/base/progress.h"
#include "appliance/intake/dead_letters.h"
#include "appliance/intake/intake_observer.h"
#include "appliance/intake/own_output.h"
#include "appliance/intake/reading_marker.h"
#include "appliance/intake/router.h"
#include "appliance/intake/source.h"
#include "appliance/intake/spool_gate.h"
#include "crypto/frame.h"
#include "spool/spool.h"

namespace holdfast {

struct IntakeRules {
  std::string site;       // the one in keys
  IdentityRule identity;  // where the route has none of its own
  std::size_t batch = 256;
  OnConflict on_conflict = OnConflict::quarantine;
  OnDuplicate on_duplicate = OnDuplicate::skip;
  std::uint64_t max_record_bytes = kMaxFrameBody;
  const OwnOutput* own_output = nullptr;  // none: no target can send to this source
  Activity* activity = nullptr;           // told when messages have been pulled
  std::string source_id{};                // in keys, in place of the source's name; empty: the name
  std::string source_name{};              // in envelopes, because a running source may have been renamed
  bool is_from_hub = false;               // see Incoming::key
  ReadingRules readings{};
  IntakeObservers observers{};
};

// What became of a source's messages that one strategy named: how many, and which was the last of those that somebody
// may ask about. Refused are also those that were published aside: of them there is no id.
struct VerdictTally {
  VerdictCounts counts;
  RecordId last_duplicate, last_conflict, last_refused;
  Reason last_reason = Reason::none;  // of the last that was refused
  std::map<Reason, std::uint64_t> refused_by_reason;
};
using VerdictTallies = std::array<VerdictTally, kStrategies>;  // by strategy

// How a message arrives under these rules: its identity and route, or why it is set aside. Its identity's strategy is
// the one that named it, or that was to.
Arrival make_arrival(const IntakeRules& rules, const Router& router, Envelope envelope, Reason unreadable,
                     std::string routed_as = {});
// Likewise for an envelope with a provenance. It keeps its key and priority, even if it is quarantined.
Arrival make_relayed_arrival(const IntakeRules& rules, const Router& router, Envelope envelope, std::string key,
                             Priority priority);

enum class IntakeRound : std::uint8_t {
  took,    // a batch was committed
  idle,    // nothing came, or nothing that there is room for
  paused,  // the spool takes nothing now; come again in a moment
};

class Intake {
 public:
  // All must outlive it. `progress` is told of every call that could hang.
  Intake(Source& source, SpoolGate& gate, DeadLetters& dead_letters, Progress& progress);
  // For a spool that stays open.
  Intake(Source& source, Spool& spool, const Router& router, DeadLetters& dead_letters, IntakeRules rules,
         Progress& progress);

  // One round; `now` is monotonic. `io`: this life is over. Nothing else comes out: a source without a connection is a
  // round without messages.
  Result<IntakeRound> step(Nanoseconds now, Nanoseconds wait);

  // After the last step(), on its thread. It saves what the next run should know of the readings.
  void close() { marker_.close(); }

  // Whether routes ignored every message of the last round. Only for the thread of step().
  bool has_only_ignored() const { return has_only_ignored_; }
  // False while it pauses the source, pulls or acknowledges a batch.
  bool holds_spool() const { return holds_spool_; }
  // Messages pulled that the spool has not taken yet.
  std::size_t in_hand() const { return in_hand_.load(std::memory_order_relaxed); }
  // Of those: that a full quarantine has no room for.
  std::size_t shut_out() const { return shut_out_count_.load(std::memory_order_relaxed); }
  // They are so many that nothing more is pulled.
  bool held() const { return held_.load(std::memory_order_relaxed); }
  // Whether a producer was turned away shortly before `now` because the quarantine was full.
  bool declined_recently(Nanoseconds now) const { return now < declined_alert_until_.load(); }
  VerdictTallies tallies() const;
  // Adds the counts of own output and ignored messages, and an alert if there was a loop shortly before `now`.
  void report_loop(SourceStatus& status, Nanoseconds now) const;

 private:
  Spool& spool() const { return *access_.spool; }
  SpoolGate::Lease enter();
  void leave(SpoolGate::Lease& lease);
  void adopt(const SpoolGate::Access& access);
  Result<IntakeRound> store(std::vector<Incoming> pulled, Nanoseconds now, SpoolGate::Lease& lease);
  void receive(std::vector<Incoming> pulled);
  Result<void> skip_own_output(Nanoseconds now);
  bool is_own_output(const Envelope& message, Nanoseconds now);
  Result<void> publish_dead_letters();
  Result<IntakeRound> commit(Nanoseconds now, SpoolGate::Lease& lease);
  Result<std::vector<Verdict>> put_unless_ignored();
  void tally(std::span<const Verdict> verdicts);
  void find_fates(std::span<const Verdict> verdicts);
  void tally_published(std::span<const Arrival* const> published);
  std::size_t acknowledge(std::span<const Verdict> verdicts, Nanoseconds now, SpoolGate::Lease& lease);
  void keep(Incoming message);
  void count_hand();

  Source& source_;
  SpoolGate own_gate_;
  SpoolGate& gate_ = own_gate_;
  DeadLetters& dead_letters_;
  Progress& progress_;
  SpoolGate::Access access_;  // of the latest lease; its spool and router may be used only during one
  IntakeRules rules_;         // likewise, for own_output
  std::atomic<bool> holds_spool_{false};
  std::vector<Incoming> incoming_;  // their envelopes are in arrivals_ until these are committed
  std::vector<Arrival> arrivals_;
  std::vector<Incoming> shut_out_;
  ReadingMarker marker_;
  bool has_only_ignored_ = false;
  Nanoseconds offer_again_at_{0};  // these
  std::atomic<std::size_t> in_hand_{0}, shut_out_count_{0};
  std::atomic<bool> held_{false};
  std::atomic<std::uint64_t> own_output_{0}, ignored_{0};
  std::atomic<Nanoseconds> loop_alert_until_{Nanoseconds::min()}, declined_alert_until_{Nanoseconds::min()};
  mutable std::mutex tallies_mutex_;
  VerdictTallies tallies_;
  std::string loop_remedy_;  // also under tallies_mutex_; empty: no target can send to this source
};

}  // namespace holdfast
