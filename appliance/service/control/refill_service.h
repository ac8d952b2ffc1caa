// What the core knows of a spool's refills. appliance/service/refill/local_refills.h implements it, and has the
// details.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/service/status/appliance_status.h"
#include "forwarder/refill.h"

namespace holdfast {

class RefillService {
 public:
  virtual ~RefillService() = default;

  // The commands `refill start` and `refill cancel`.
  virtual Result<Json> start(const Json& arguments) = 0;
  virtual Result<Json> cancel(const Json& arguments) = 0;
  // Null if the spool keeps nothing. This object must outlive the result.
  virtual std::shared_ptr<TargetRefills> of_target(const std::string& name) = 0;
  // `wake` is called from any thread when a target may have new work, until it is replaced. It may be empty.
  virtual void on_work(std::function<void()> wake) = 0;
  // Whether a requeue for these targets would hide the record from a refill of another. It does not call the spool.
  virtual bool has_yet_to_read(const QuarantinedRecord& record, std::span<const TargetNumber> targets) const = 0;
  // Never waits for the disk.
  virtual void add_to_status(ApplianceStatus& status) const = 0;
};

inline Error nothing_is_kept() {
  return {ErrorKind::invalid,
          "this spool keeps no delivered records; set keep_delivered in [spool] to keep future ones. At a hub, --site "
          "asks the devices instead"};
}

}  // namespace holdfast
