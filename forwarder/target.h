// The target seam: one upstream destination.
//
// deliver() carries a window of records away and reports each record's fate as soon as it is known, one by one. It does
// not sleep, retry or give up: that is the forwarder's. When it returns ok every record was reported. An error
// (`unavailable`) says that nothing is known of those not reported: they are delivered again under the same keys, and
// the failure counts against the target, not the records. A record that was reported is the forwarder's again, and its
// payload is gone.
//
// A window may grow while it is delivered: who asks for more when he has nothing left to send keeps his upstream busy
// between two windows.
//
// What a `delivered` outcome promises: the upstream has confirmed that record itself, durably by its own rules.
//
// Threads: one thread at a time calls deliver and probe; interrupt() may come from any, at any time, and makes a call
// in progress return soon.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "forwarder/device_health.h"
#include "forwarder/downlink.h"
#include "forwarder/outcome.h"
#include "forwarder/refill_link.h"
#include "forwarder/retention.h"
#include "spool/spool.h"

namespace holdfast {

// Urgent, immediate and flash.
inline constexpr Priority kUrgentPriority = 2;
inline bool is_urgent(const DueRecord& record) {
  return record.priority <= kUrgentPriority;
}

// A record on its way, with what every target adds to it.
struct Delivery {
  const DueRecord* record = nullptr;
  std::string wire_key;
};

// For a target that recognises repeats by a file of its own. The pointers outlive the target, and may be null.
struct TargetStorage {
  Spool* spool = nullptr;
  TargetNumber target{};
  FileSystem* state_files = nullptr;
};

// What a target knows about this device, for example to tell a gateway.
struct DeviceContext {
  std::function<DeviceHealth()> health;  // may be empty; can wait for the spool's locks
  // May be empty. Every record of the spool so far has a lower sequence.
  std::function<Sequence()> next_sequence = {};
  // May be empty. Called when a gateway has confirmed a result of `health`.
  std::function<void(const DeviceHealth&)> health_confirmed = {};
  TargetStorage storage = {};
  // May be empty. Called with the outcomes of a receipt, before they are reported.
  std::function<void(std::span<const Outcome>)> note_receipt = {};
  std::shared_ptr<Downlink> downlink = {};  // null unless the target fetches messages from its hub
  // May be empty. Called before `health` if the result will be sent; can wait for the disk.
  std::function<void()> prepare_report = {};
  std::shared_ptr<RefillLink> refills = {};  // null unless the spool keeps delivered records
};

// Called once for a record of the window, by its place in it; from the thread that called deliver.
using Report = std::function<void(std::size_t place, const Outcome& outcome)>;

// The window that is being delivered, with what can join it at its end; what was in it stays where it is.
using Grow = std::function<std::span<const Delivery>()>;

// The record at this place has certainly not been stored by this attempt.
using Unsent = std::function<void(std::size_t place)>;

// What a target must know about the code that calls deliver().
struct Caller {
  // It retries each record separately, so a record may be returned unsent (D14). Any other caller would lose that
  // record, or send it behind the same failure each time.
  bool retries_each_record = false;
  // As at a hub (C6). A slow response then means a slow server, and is no reason to send less at once.
  bool has_fast_link = false;
};

class Target {
 public:
  virtual ~Target() = default;
  virtual Result<void> deliver(std::span<const Delivery> window, const Report& report) = 0;
  // A cheap attempt to find out whether a failing target is back. The default of a target without one: ok.
  virtual Result<void> probe() { return {}; }
  // Checks that the upstream can be reached, without sending a record. Called at startup until it has succeeded once.
  virtual Result<void> contact() { return probe(); }
  virtual void interrupt() {}
  // Closes all connections; the next call opens new ones. Called between calls, by the same thread.
  virtual void disconnect() {}
  // An operator has asked for an attempt now, so something may have been repaired. Likewise between calls.
  virtual void note_kick() {}
  // About how many bytes the record would take on the link. Called by the same thread, also inside of deliver.
  virtual std::size_t wire_bytes(const DueRecord& record) const { return record.bytes; }
  // Before the first deliver. Called inside of deliver only, by the same thread.
  void let_grow(Grow grow) { grow_ = std::move(grow); }
  // Likewise.
  void on_unsent(Unsent unsent) { unsent_ = std::move(unsent); }
  // Before the first call.
  virtual void set_device(const DeviceContext&) {}
  // Likewise. A target that wraps another one passes it on.
  void set_caller(Caller caller) { caller_ = caller; }
  // Likewise. Urgent records then no longer overtake others that wait in the target.
  void ignore_priorities() { urgent_first_ = false; }
  // Likewise, for keep_order. True if a call may then hold several records of a subject: the upstream gets them in
  // order, and once one has failed, those that follow it are not sent again in that call.
  virtual bool keep_subjects_in_order() { return false; }
  virtual RetentionCheck& retention() { return retention_; }

 protected:
  Caller caller() const { return caller_; }
  bool urgent_first() const { return urgent_first_; }
  std::span<const Delivery> grown(std::span<const Delivery> window) const { return grow_ ? grow_() : window; }
  // For `count` records from `place` on, before their reports. The attempt then costs them nothing, and a duplicate at
  // the next one is known to be unexpected.
  void note_unsent(std::size_t place, std::size_t count = 1) const {
    for (; unsent_ && count > 0; --count) unsent_(place++);
  }

 private:
  Grow grow_;
  Unsent unsent_;
  Caller caller_;
  bool urgent_first_ = true;
  RetentionCheck retention_;
};

}  // namespace holdfast
