// What a forwarder needs to know about its target's records that travel on a stick. Threads: any.
#pragma once

#include <cstdint>

#include "spool/due.h"

namespace holdfast {

class CarriedRecords {
 public:
  virtual ~CarriedRecords() = default;

  // These two never wait.
  // Changes after a receipt has settled records. Spool::no_longer_due() says which.
  virtual std::uint64_t receipts() const = 0;
  // False if the record has not been put into a bundle in this run, so that the target cannot have it from a stick.
  virtual bool may_have_loaded(Sequence sequence) const = 0;

  // These two may wait for the disk.
  // Whether the record is on a stick whose receipt is not overdue yet, as of the last call of releases().
  virtual bool is_carried(const DueRecord& record) = 0;
  // Changes when is_carried() may have become false for a record.
  virtual std::uint64_t releases() = 0;
};

}  // namespace holdfast
