// A source's access to the spool. The source outlives the spool at a reload, and may hang while the spool is closed, so
// it holds the spool only for the length of a Lease (rules S3 and S5 in appliance/intake/sources/RULES.md).
//
// Threads: any. A thread that has a lease must not call enter().
#pragma once

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "spool/base/clock.h"

namespace holdfast {

class Router;
class Spool;
struct IntakeRules;

class SpoolGate {
 public:
  struct Access {
    Spool* spool = nullptr;
    const Router* router = nullptr;
    std::shared_ptr<const IntakeRules> rules{};
    std::function<std::optional<Nanoseconds>()> true_time{};  // since 1970, if the device knows it; may be null
    bool keeps_order = false;                                 // of a target that gets the source's files in pieces (P4)
  };
  struct Release {
    SpoolGate* gate;
    void operator()(const Access* access) const;
  };
  using Lease = std::unique_ptr<const Access, Release>;

  // Waits until the gate is open. Null once it is closed.
  Lease enter();
  // Does not wait. Null while there is no spool.
  Lease try_enter();

  // The gate must be new or suspended. What `access` points to stays valid until suspend() or close() has succeeded.
  void open(Access access);
  // Both return false if a lease is left at `deadline` (Progress::now()). A closed gate never opens again.
  bool suspend(Nanoseconds deadline);
  bool close(Nanoseconds deadline);

 private:
  // Needs mutex_.
  Lease lease_if(bool granted);

  std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  Access access_;
  std::size_t leases_ = 0;
  bool is_open_ = false, is_closed_ = false;
};

}  // namespace holdfast
