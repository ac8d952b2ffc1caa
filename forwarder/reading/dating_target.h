// What `check`, `add` and the intake ask a target that may put a record's time where its receiver expects that of the
// reading.
#pragma once

#include <memory>

#include "crypto/bytes.h"
#include "forwarder/reading/point_keys.h"

namespace holdfast {

// The factory of a target that writes points, or ThingsBoard's telemetry, derives from this.
class DatingTarget {
 public:
  virtual ~DatingTarget() = default;
  // Whether this JSON object would get its record's time, whatever time it states itself.
  virtual bool dates(ByteView payload) const = 0;
  // Whether the receiver gets the record's time beside the unchanged payload.
  virtual bool sends_envelopes() const { return false; }
  // Null unless it writes points.
  virtual std::shared_ptr<const PointKeys> point_keys() const { return nullptr; }
};

}  // namespace holdfast
