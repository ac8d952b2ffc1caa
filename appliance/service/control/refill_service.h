// What the core knows of a spool's refills. appliance/service/refill/local_refills.h implements it, and has the
// details.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/service/control/feature.h"
#include "forwarder/refill.h"
#include "spool/record_list.h"

namespace holdfast {

struct KeptRecord {
  OpenedRecord opened;
  std::optional<Nanoseconds> delivered_by;  // since 1970; it was delivered no later. Empty if that is not known.
};

struct KeptSearchPage {
  std::vector<KeptRecord> records;  // in order of sequence; a page before the last may be empty
  Sequence next = 0;                // the `after` of the next page, or 0 at the end
  bool met_damage = false;          // records may be missing
};

class RefillService : public Feature {
 public:
  // The commands `refill start` and `refill cancel`.
  virtual Result<Json> start(const Json& arguments) = 0;
  virtual Result<Json> cancel(const Json& arguments) = 0;
  // Delivered records above `after` that match. The limits and errors are those of Spool::read_kept().
  virtual Result<KeptSearchPage> find_kept(const RecordFilter& filter, Sequence after, std::size_t max_records,
                                           std::size_t max_bytes) const = 0;
  // Null if the spool keeps nothing. This object must outlive the result.
  virtual std::shared_ptr<TargetRefills> of_target(const std::string& name) = 0;
  // `wake` is called from any thread when a target may have new work, until it is replaced. It may be empty.
  virtual void on_work(std::function<void()> wake) = 0;
  // Whether a requeue for these targets would hide the record from a refill of another. It does not call the spool.
  virtual bool has_yet_to_read(const QuarantinedRecord& record, std::span<const TargetNumber> targets) const = 0;
};

inline Error nothing_is_kept() {
  return {ErrorKind::invalid,
          "this spool keeps no delivered records; set keep_delivered in [spool] to keep future ones. At a hub, --site "
          "asks the devices instead"};
}

}  // namespace holdfast
