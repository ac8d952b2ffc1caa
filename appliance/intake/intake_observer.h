// Lets a feature see the messages that the sources commit, without a part in their fate.
//
// Threads: each source calls from its own thread, so calls can be concurrent.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "appliance/intake/source.h"

namespace holdfast {

class IntakeObserver {
 public:
  virtual ~IntakeObserver() = default;

  // A batch that is about to be acknowledged, with its stored, repeated, quarantined and ignored messages. The source
  // waits for this call, so it must not wait for a disk or a reader.
  virtual void observe(std::span<const Incoming> batch) = 0;
};

using IntakeObservers = std::vector<std::shared_ptr<IntakeObserver>>;

}  // namespace holdfast
