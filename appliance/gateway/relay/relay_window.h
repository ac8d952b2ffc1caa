// Merges the bundles that wait for one target into a window that grows. Devices take turns, and none gets more of the
// window than it leaves free, so records that are slow to be confirmed cannot fill it. As on a device, no two
// records that await an outcome have the same key: a repeat waits for the first. A device's urgent records have a turn
// and a share of their own, and go first (D2). Other records that get no response cannot keep them out.
//
// Threads: one.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "appliance/gateway/relay/relay_job.h"
#include "crypto/key_pair.h"
#include "forwarder/outcome.h"

namespace holdfast {

// Pauses a device's subject after one of its records has run into a target's timeout. A window cannot close while a
// record is open, so each such attempt can delay all devices. Threads: one.
class LanePauses {
 public:
  // Starts a pause, twice as long as the previous one, if the target had to wait for this outcome.
  void note(const KeyId& device, std::string_view subject, const Outcome& outcome, Nanoseconds now);
  // During a pause: the outcome that started it, with the remaining time as retry_after.
  std::optional<Outcome> outcome_for(const KeyId& device, std::string_view subject, Nanoseconds now) const;

 private:
  struct Pause {
    Outcome outcome;
    Nanoseconds length{0}, until{0};
  };

  std::map<std::pair<KeyId, std::size_t>, Pause> pauses_;  // by device and the subject's hash
};

class RelayWindow {
 public:
  // Told each outcome before the job is, and may change it.
  using Observer = std::function<void(const RelayWork& work, const RelayWork::Item& item, Outcome& outcome)>;

  // The limits apply to records in the window that have no outcome yet.
  RelayWindow(std::size_t most_records, std::size_t most_bytes, Observer observer, const LanePauses& pauses);

  // From now on, the window has a copy without them of each record with credentials in its query.
  void withhold_query_credentials() { withholds_credentials_ = true; }
  void add(std::shared_ptr<const RelayWork> work);
  bool has_waiting() const { return !urgent_turns_.empty() || !turns_.empty(); }
  bool has_waiting(const KeyId& device) const;

  // Adds waiting records to the window, frees finished bundles, and returns the whole window. Records of a paused lane
  // get their outcome instead.
  std::span<const Delivery> grow(Nanoseconds now);
  void report(std::size_t place, Outcome outcome);
  // Empties the window. Its records without an outcome get `unreported`.
  void close(const Outcome& unreported);
  // Gives `outcome` to the waiting records of one device, or of all. Only while the window is empty.
  void fail_waiting(const KeyId& device, const Outcome& outcome);
  void fail_waiting(const Outcome& outcome);

 private:
  struct Sender {
    KeyId device{};
    bool urgent = false;
    std::deque<std::shared_ptr<const RelayWork>> waiting{};
    std::size_t next_item = 0;           // of the first in `waiting`
    std::size_t records = 0, bytes = 0;  // in the window without an outcome
    std::size_t runs = 0;                // that point to it
  };
  // Consecutive places of the window that come from one bundle.
  struct Run {
    std::shared_ptr<const RelayWork> work;  // null once it is released
    Sender* sender = nullptr;
    std::size_t first_place = 0, first_item = 0;
    std::size_t size = 0, open = 0;
    Nanoseconds began{0};
    std::vector<std::shared_ptr<const DueRecord>> copies{};
  };
  static constexpr std::size_t kReported = SIZE_MAX;

  std::deque<Sender*>& turns_of(const Sender& sender) { return sender.urgent ? urgent_turns_ : turns_; }
  void take_turns(std::deque<Sender*>& turns, Nanoseconds now);
  void forget(const Sender& sender) { senders_.erase({sender.device, sender.urgent}); }
  void fail_waiting(Sender& sender, const Outcome& outcome);
  bool has_room(bool urgent, std::size_t own_records, std::size_t own_bytes) const;
  bool may_admit_next(const Sender& sender) const;
  void admit(Sender& sender, Nanoseconds now);
  void release_finished();
  void tell(const RelayWork& work, std::size_t item, Outcome outcome);

  const std::size_t most_records_, most_bytes_;
  const Observer observer_;
  const LanePauses& pauses_;
  std::map<std::pair<KeyId, bool>, Sender> senders_;  // by device and urgency
  std::deque<Sender*> urgent_turns_, turns_;          // those with waiting records

  std::vector<Delivery> deliveries_;  // never reallocated
  std::vector<std::size_t> run_of_;   // by place, or kReported
  std::vector<Run> runs_;
  std::vector<std::size_t> finished_;  // runs that are still to be released
  std::size_t oldest_open_ = 0;        // no earlier run is open
  std::size_t records_ = 0, bytes_ = 0;
  std::size_t urgent_records_ = 0, urgent_bytes_ = 0;  // among those
  bool has_slow_record_ = false;
  std::unordered_set<std::string_view> open_keys_;
  bool may_grow_ = true;
  bool withholds_credentials_ = false;
};

}  // namespace holdfast
