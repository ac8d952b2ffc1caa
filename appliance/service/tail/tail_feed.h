// What `holdfast tail` reads from (RULES.md). One instance outlasts all reloads.
//
// Threads: any.
#pragma once

#include <memory>
#include <string>

#include "appliance/base/json.h"
#include "appliance/intake/intake_observer.h"
#include "appliance/service/control/feature.h"

namespace holdfast {

class TailService : public Feature, public IntakeObserver {
 public:
  // Before the first message, and at each reload. `clock` outlives this object.
  virtual void configure(const std::string& site, const Clock& clock) = 0;
  // The command `tail`. It never waits for a message.
  virtual Result<Json> answer(const Json& arguments) = 0;
};

std::shared_ptr<TailService> make_tail_service();

}  // namespace holdfast
