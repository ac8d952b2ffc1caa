// The read-back of a target that derives the destination's key from a record's content or headers.
//
// The run id in the idempotency key does not keep such test records apart from real ones, or from each other.
// Certification therefore passes every test record through make_unique_key() before it sends, reads or removes it.
//
// Threads: these functions do no I/O and may be called while look() or remove() is running.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "forwarder/readback.h"

namespace holdfast {

class KeyedReadback : public Readback {
 public:
  // Gives a test record a destination key that only this record of `run` has. The error says what the user can do.
  virtual Result<void> make_unique_key(DueRecord& record, std::string_view run) const = 0;
  // The record under each key that make_unique_key() could have given it, whatever sample its run used.
  virtual std::vector<DueRecord> with_each_key(const DueRecord& record, std::string_view run) const = 0;
  // What to do if the endpoint rejects the record because of its generated key. May be empty.
  virtual std::string key_advice(const DueRecord& record) const = 0;
};

}  // namespace holdfast
