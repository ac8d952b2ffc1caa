// The read-back of a broker, which stores nothing by key: a subscriber that counts what the broker passes on.
//
// It sees only records that are sent after its first look(), and it cannot remove them. Certification reports a repeat
// as a condition, because only the broker's subscribers can recognise one.
#pragma once

#include "forwarder/readback.h"

namespace holdfast {

class SubscriberReadback : public Readback {
 public:
  // Whether a confirmed record that is missing more likely means that the subscription was silently denied than that
  // the record was dropped. Not called while look() is running.
  virtual bool may_lack_permission() const = 0;

  Result<void> remove(std::span<const Delivery> /*records*/) final {
    return Error{ErrorKind::invalid, "a broker cannot take records back; remove them at its subscribers"};
  }
};

}  // namespace holdfast
