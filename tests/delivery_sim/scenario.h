// Everything that a seed chooses: configuration, workload, link, faults and commands. Times count from the start.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/uplink/target_link.h"

namespace holdfast::sim {

using namespace std::chrono_literals;

inline constexpr Nanoseconds kNever = Nanoseconds::max();
inline constexpr Nanoseconds kWallAtStart = std::chrono::days(20'000);  // a midnight; see Scenario::time_of_day
inline constexpr std::array kSubjects = {"reading.a", "reading.b", "reading.c", "alarm", "photo"};
inline constexpr std::size_t kAlarms = 3, kPhotos = 4;
inline constexpr std::size_t kOtlpMetrics = 1'000'000, kOtlpLogs = kOtlpMetrics + 1;  // only in scripts

inline double to_seconds(Nanoseconds time) {
  return std::chrono::duration<double>(time).count();
}
inline Nanoseconds from_seconds(double seconds) {
  return std::chrono::ceil<Nanoseconds>(std::chrono::duration<double>(seconds));
}

// Goes to every target. All records of a subject have the same priority, and only photos are large.
struct Record {
  Sequence sequence = 0;
  Nanoseconds at{0};
  std::size_t subject = 0;
  Priority priority = 0;
  std::size_t bytes = 0;
  Nanoseconds expire_after{0};  // zero: never
  std::size_t site = 0;         // zero: the appliance's own
  bool has_new_token = false;   // behind a relay
  struct {
    std::size_t file = 0;
    std::uint32_t number = 0, count = 0;  // zero: it is no piece; the closing piece is count + 1
  } piece{};

  bool large() const { return bytes >= std::size_t{16} << 10; }
  bool urgent() const { return priority <= kUrgentPriority; }
};

enum class Scope : std::uint8_t { link, target, lane, record, large_records };
enum class Effect : std::uint8_t {
  unreachable,  // no connection can be made
  slow,
  errors,  // 5xx
  throttles,
  refuses_login,
  holds_lane,
  rejects,
  hangs,   // no response until the timeout
  closes,  // the server closes the connection
};

struct Fault {
  Scope scope = Scope::target;
  Effect effect = Effect::errors;
  std::size_t target = 0;
  std::size_t subject = 0;
  Sequence sequence = 0;
  double response_bytes = 0;
  Nanoseconds retry_after{0};
  bool interface_down = false;  // of the link: the device can see the outage

  bool is_total() const { return scope == Scope::link || scope == Scope::target; }
  bool hits(const Record& record) const;
  std::string text() const;
};

enum class EventKind : std::uint8_t {
  arrival,       // value: sequence
  expiry,        // value: sequence
  fault_begins,  // value: index
  fault_ends,    // value: index
  cut,
  speed,    // value: bytes a second
  restart,  // value: seconds of downtime
  reload,
  kick,  // value: target
  hold,  // value: target
  resume,
  close_uplink,
  sync,         // opens the uplink and kicks every target
  clock_trust,  // value: 0 or 1
  clock_step,   // value: seconds
  healthy,      // no more faults or records follow
  lift_budget,  // a reload without the budget, for records that it could never carry
  deadline,     // everything must have drained
  hurry,        // what a sync does after its first kick
};
const char* event_text(EventKind kind);

struct Event {
  Nanoseconds at{0};
  EventKind kind = EventKind::arrival;
  std::int64_t value = 0;
};

struct TargetSetup {
  std::string name;
  bool parallel = false;  // requests like HTTP's; otherwise one ordered connection
  bool has_probe = false;
  bool contact_at_start = false;
  double compression = 1;  // wire bytes per stored byte of a small record
  Drain order = Drain::fifo;
  bool keep_order = false;
  std::size_t ordered_site = 0;  // at a hub: its device has keep_order; zero if none has
  bool joins_subjects = false;   // see Target::keep_subjects_in_order
  bool sends_parts = false;      // of large records, as a gateway target does
  double fresh_share = 0;
  std::size_t window = 0, window_bytes = 0;

  bool keeps_order_of(const Record& record) const {
    return keep_order || (ordered_site != 0 && record.site == ordered_site);
  }
  bool goes_in_parts(std::size_t bytes) const { return sends_parts && bytes > std::size_t{32} << 10; }
  bool sends_requests() const { return parallel || joins_subjects; }
};

struct Scenario {
  std::uint64_t seed = 0;
  Nanoseconds duration{0};  // until the healthy period
  Nanoseconds time_of_day{0};
  double speed = 0;  // bytes a second
  Nanoseconds round_trip{0};
  Nanoseconds queue_delay{0};  // added to a round trip while other requests keep the link busy
  std::optional<UplinkConfig> uplink;
  std::string hours;
  bool loses_clock = false;
  bool is_paced = false;  // only in scripts: the target is a broker (D15)
  bool is_relay = false;  // only in scripts: the subjects are the paths of one API
  std::vector<TargetSetup> targets;
  std::vector<Record> records;  // by sequence, from 1
  std::vector<Fault> faults;
  std::vector<Event> events;  // by time

  const Record& record(Sequence sequence) const { return records.at(sequence - 1); }
  std::optional<double> rate() const { return uplink ? uplink->rate : std::nullopt; }
  std::string text() const;
};

Scenario make_scenario(std::uint64_t seed);
// The same at a hub, with the subjects spread over three sites.
Scenario make_hub_scenario(std::uint64_t seed);

}  // namespace holdfast::sim
