// The source seam: where messages come in.
//
// pull() hands out messages in the order they came; each stays unacknowledged, and is kept alive, until acknowledge()
// names it. A message that is never acknowledged comes again: that is what makes an error harmless here. Nothing is
// asked of the server beyond what pull() will hand out soon, so not calling it is back-pressure.
//
// Threads: one thread calls pull, acknowledge, decline and pause; the others may come from any, unless they say so.
// status, interrupt and the calls of a catch-up must return even while another call hangs.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/intake/refused_requests.h"
#include "spool/arrival.h"
#include "spool/base/clock.h"
#include "spool/base/result.h"
#include "spool/record/envelope.h"
#include "spool/record/reason.h"
#include "spool/record/record_fate.h"

namespace holdfast {

struct Incoming {
  Envelope envelope;
  Reason unreadable = Reason::none;  // not none: what could be read is in the envelope, and why the rest could not
  std::string receipt;               // what acknowledging it takes; opaque
  std::uint64_t deliveries = 1;      // how often the server has handed it out
  bool has_new_id = false;           // no run has handed out a message with this `Idempotency-Key` before
  // Set by Intake for acknowledge(), if the message went to the spool.
  Verdict verdict{};
  std::string key{};
  std::string routed_as{};  // if set, this subject chooses the route instead of the message's own
  bool ignored = false;     // set by Intake: a route ignores it, so it has no verdict and no key
  // For an envelope with a provenance, the source sets this and `key`. No identity rule or route overrides them.
  // A source of messages from the hub sets `key` too. One that cannot be stored is `ignored`, and never quarantined.
  Priority priority = kNormalPriority;
  // If the source wants it, Intake sets for a duplicate what has become of the earlier record.
  bool wants_fate = false;
  RecordFate fate = RecordFate::unknown;
  Nanoseconds stamped_at{0};  // as in Arrival; the source sets it if the timestamp is the time of receipt
  std::optional<RouteNumber> copy_route{};  // for a copy with a provenance, in place of the route of its subject
  std::uint64_t earlier_rows = 0;           // of a followed file: those directly before it that have the same time
  bool is_replay = false;                   // a broker had retained it, so its producer may be long gone
  bool continues_file = false;              // the rows above it were sent earlier, perhaps under another file id
};

enum class SourceState : std::uint8_t {
  connecting,  // no connection; tries for ever
  no_stream,   // connected; the stream is not there (yet)
  flowing,
  held,  // something an operator must decide: `why` says it
};

struct SourceStatus {
  std::string name;
  SourceState state = SourceState::connecting;
  std::string why;  // one line of ours: what was tried, where, and why not; no peer's words
  std::uint64_t pulled = 0;
  std::uint64_t acknowledged = 0;
  std::uint64_t pending = 0;     // waiting at the source, as it last reported
  std::uint64_t own_output = 0;  // messages skipped because this appliance had published them; set by Intake
  std::uint64_t ignored = 0;     // messages that a route has ignored; set by Intake
  std::uint64_t finds = 0;       // events that the source recovered from, such as a rollback; each is logged
  std::string last_find;         // what was found then, and done; one line of ours
  // Problems that do not change `state`. The status adds the source's name. `on_hold`: messages are not accepted.
  std::vector<Alert> alerts;
  std::vector<RefusedRequests> refused_requests;  // one for each cause, the most recent first
  // Specific to the source's type. Each key is a string literal and becomes a field of the source in `status --json`.
  std::map<std::string_view, std::uint64_t> counters;
  std::map<std::string_view, std::string> labels;
  MissedInput missed{};
};

// Whether a source has committed all that was waiting at a given moment (rule S1 in appliance/intake/sources/RULES.md).
struct CatchUp {
  enum class State : std::uint8_t {
    done,
    connecting,  // the server responds, but it is not yet known whether it has messages
    reading,
    not_ready,    // the rest can be read only later, like a file that is not yet quiet
    spool_full,   // the rest waits for deliveries
    blocked,      // the rest needs an operator
    unreachable,  // also before the first response, so the caller must allow some time
    handshake,  // only the TCP connection was accepted, which also happens for a server that hangs
  };
  State state = State::done;
  std::string text{};  // the cause; for `done`, what was left because it is incomplete
  Nanoseconds ready_at{0};  // for `not_ready`: the monotonic time at which the next part can be read
  bool is_dated = false;    // only large files are left, and the device's report has their age (P6)
};

class Source {
 public:
  virtual ~Source() = default;
  // At most `max` messages; waits at most `wait` for the first. None: nothing came, or there is no connection (status
  // says which).
  virtual Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) = 0;
  // `unavailable`: the connection went; the messages will come again and be recognised.
  virtual Result<void> acknowledge(std::span<const Incoming> committed) = 0;
  // Offers back messages that the spool cannot accept now. A source whose producers are waiting tells them `why` and
  // returns true. Otherwise the caller keeps the messages and tries them again.
  virtual bool decline(std::span<const Incoming> /*messages*/, std::string_view /*why*/) { return false; }
  // Asks for nothing more while paused; what was pulled or is on its way is kept alive.
  virtual void pause(bool paused) = 0;
  // Tells the server that what is unacknowledged is still being worked on, when that is due. Called every second or so.
  virtual void keep_alive() = 0;
  // An earlier message, if the stream still has it and can be reached. Called by the thread that pulls.
  virtual std::optional<Envelope> stored(std::uint64_t /*sequence*/) { return std::nullopt; }
  // Sets the moment for catch_up() to now. The defaults of both suit a listener, which has nothing waiting.
  virtual void begin_catch_up() {}
  // Neither waits. A source asks its server only in response to these calls, so poll until it is done.
  virtual CatchUp catch_up() { return {}; }
  virtual SourceStatus status() const = 0;
  virtual void interrupt() = 0;  // a pull in progress returns soon
};

}  // namespace holdfast
