// The targets that the contract is asked of, each with the upstream behind it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "forwarder/target.h"

namespace holdfast {

inline constexpr const char* kHangingSubject = "hanging.subject";

// An upstream, and the way to it.
class TargetWorld {
 public:
  virtual ~TargetWorld() = default;
  // A target as a new process would have it; the upstream stays.
  virtual std::unique_ptr<Target> target() = 0;
  // What the upstream holds: payloads by wire key, once for each copy.
  virtual std::multimap<std::string, std::string> upstream() = 0;
  // Whether the target can tell other content under a key that it has.
  virtual bool tells_conflicts() const { return true; }
  // False for a broker, which passes on a repeat like a new record, under the same key.
  virtual bool deduplicates() const { return true; }
  // A call is one object, which does not grow, and the target itself knows the records that it has delivered.
  virtual bool writes_batches() const { return false; }
  // The upstream cannot be used until it is repaired.
  virtual void break_upstream() = 0;
  virtual void repair_upstream() = 0;
  // The next delivery hangs until it is interrupted, where the upstream can be made to do so.
  virtual bool hang(Target&) { return false; }
  // From now on, records with kHangingSubject get no response, and the others do. False if that cannot be arranged.
  virtual bool hang_on_subject() { return false; }
  virtual bool uses_network() const { return true; }
  // For the targets that are made from now on: how long they wait for a response.
  void set_timeout(Nanoseconds timeout) { timeout_ = timeout; }
  // Likewise: HTTP clients send one request at a time, so that responses come in the order in which requests began.
  void set_serial() { is_serial_ = true; }

 protected:
  std::size_t request_window(std::size_t usual) const { return is_serial_ ? 1 : usual; }
  Nanoseconds timeout() const { return timeout_; }

 private:
  bool is_serial_ = false;
  Nanoseconds timeout_ = std::chrono::minutes(2);  // a test that waits for it has failed
};

struct TargetCase {
  std::string name;
  std::function<std::unique_ptr<TargetWorld>()> make;
  std::function<std::string()> why_not = {};  // empty: it can be made on this machine
};
std::vector<TargetCase> all_targets();

}  // namespace holdfast
