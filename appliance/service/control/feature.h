// A feature at work beside an open spool. Its row in appliance/service/config/features.def opens it. Every method does
// nothing by default.
//
// Threads: any, unless a method says otherwise.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "appliance/base/log.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

class Html;
struct FeatureContext;

class Feature {
 public:
  virtual ~Feature() = default;

  // Only for a feature that outlasts reloads: the spool has been opened, and nothing has been committed yet.
  virtual void attach(const FeatureContext& /*context*/) {}
  // Once, before targets run. A command that delivers nothing does not call it. `log` outlives this object.
  virtual void use_log(Log& /*log*/) {}

  // For every status, also the one that a gateway gets.
  virtual void add_to_status(ApplianceStatus& /*status*/) {}
  // Then for the one that operators see, which has the sources and targets that run.
  virtual void complete_status(ApplianceStatus& /*status*/) {}
  virtual void add_page_section(Html& /*page*/, std::size_t /*most_bytes*/) const {}

  // After each round of the spool's maintenance, from its thread.
  virtual void maintain() {}
  // About once a second while targets run, from one thread.
  virtual void tick() {}
  // Every few seconds in the service. `alerts` are those of `status`.
  virtual void note_alerts(const std::vector<Alert>& /*alerts*/, const ApplianceStatus& /*status*/) {}

  // A `sync` is about to end, and the link may end with it. It waits for this only with Config::acts_after_sync.
  virtual void end_sync(const ApplianceStatus& /*status*/, bool /*has_succeeded*/) {}
  // Whether the work that end_sync() began is still under way.
  virtual bool is_ending_sync() const { return false; }

  // Ends its threads. If it returns false, the disk hangs, and this object must not be destroyed.
  virtual bool stop(Nanoseconds /*deadline*/) { return true; }
  // After the last status, before the spool is closed.
  virtual void save() {}
};

using Features = std::vector<std::shared_ptr<Feature>>;

// For a feature's commands, or for another feature that uses it. Null if it is not open.
template <typename Type>
Type* find_feature(std::span<const std::shared_ptr<Feature>> features) {
  for (const std::shared_ptr<Feature>& feature : features) {
    if (auto* found = dynamic_cast<Type*>(feature.get())) return found;
  }
  return nullptr;
}

}  // namespace holdfast
