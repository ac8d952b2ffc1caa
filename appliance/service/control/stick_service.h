// What the core knows of delivery by stick. appliance/service/carry/carry_service.h implements it, and has the details.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "appliance/service/control/feature.h"
#include "forwarder/delivery/state/carried_records.h"
#include "forwarder/target.h"

namespace holdfast {

class StickService : public Feature {
 public:
  // Null unless the target sends bundles. This object must outlive the result.
  virtual std::shared_ptr<CarriedRecords> records_of(const std::string& target) = 0;
  // Lets a new target of that name share what is known about records that go in parts.
  virtual void share_transfers(const std::string& name, Target& target) const = 0;
  // The targets with uplinks that await a stick's receipts. Never waits for the disk.
  virtual std::set<std::string> targets_on_sticks() = 0;
};

}  // namespace holdfast
