// A target with format = "batches": it writes the records of a call as one object for each UTC day. With a spool, a
// record is in exactly one object after any crash or retry (FORMAT.md). It rejects no record, and a call does not grow.
//
// The objects go to a store, which is itself a Target. A store gets one Delivery at a time: the wire key is the name,
// and the payload is the content. It writes only if the name is free, and otherwise reports outcome_of_taken_name().
// Either way, what has the name is durable by then.
//
// Errors and threads: as Target, and a failed sync of the plans, after which the process must exit.
#pragma once

#include <memory>

#include "forwarder/clients/batches/batch_options.h"
#include "forwarder/clients/batches/plan_store.h"
#include "forwarder/clients/http/batch_size_limit.h"
#include "forwarder/date_source.h"

namespace holdfast {

// A duplicate if both objects have lines or neither has, and otherwise a rejection as `exists_otherwise`.
Outcome outcome_of_taken_name(std::uint64_t found_bytes, std::uint64_t sent_bytes);

// The name that a record gets in a certification: one that a read-back and `certify --remove` can compute.
BatchName batch_name_by_key(const Delivery& delivery, Compression compression);

class BatchTarget final : public Target, public DateTellingTarget {
 public:
  enum class Names : std::uint8_t { random, by_key };  // the second puts each record into an object of its own

  BatchTarget(std::unique_ptr<Target> store, BatchOptions options, Names names = Names::random);

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  // Reserves the space for the plans, before records can fill the disk.
  void set_device(const DeviceContext& device) override;
  bool keep_subjects_in_order() override { return true; }

  Result<void> probe() override { return store_->probe(); }
  Result<void> contact() override { return store_->contact(); }
  DateSource date_source() override { return date_source_of(*store_); }
  void interrupt() override { store_->interrupt(); }
  void disconnect() override { store_->disconnect(); }
  RetentionCheck& retention() override { return store_->retention(); }

 private:
  class Call;

  const std::unique_ptr<Target> store_;
  const BatchOptions options_;
  const Names names_;
  PlanStore plans_;
  BatchSizeLimit size_limit_;
  bool was_unsent_ = false;  // the latest object, according to the store
};

}  // namespace holdfast
