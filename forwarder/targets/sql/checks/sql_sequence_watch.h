// Notices that an upsert ignored a new record because the device's spool sequence went back, as it does when the spool
// is replaced or restored. An older record that is retried or overtaken is ignored too, and that is correct.
//
// A device knows which sequences its spool has assigned, so a higher version in the table is proof. A gateway does not.
// It remembers by when each row had its version: a record that was accepted after that should have a higher one.
// That memory does not survive a restart, after which the first ignored record of a row only renews it.
//
// Threads: one.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "forwarder/target.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

bool is_versioned_by_sequence(const SqlTable& table);
// From the text of a version column of any type. 0 if it is not a sequence.
Sequence stored_sequence(std::string_view text);
RetentionFinding sequence_went_back(const SqlTable& table, const std::string& site);

class SqlSequenceWatch {
 public:
  // About 3 MB. Beyond this, an arbitrary row is forgotten for each new one.
  static constexpr std::size_t kMaxRows = 65536;
  // How far a device's clock may be ahead of the gateway's.
  static constexpr Nanoseconds kClockSlack = std::chrono::seconds(5);

  void set_spool(std::function<Sequence()> next_sequence) { next_sequence_ = std::move(next_sequence); }
  // Call it for each record of a committed batch. `stored` is the version of its row, or 0 if the record was applied.
  // `now` is the wall clock.
  bool went_back(std::string_view table, std::string_view key, const Delivery& delivery, Sequence stored,
                 Nanoseconds now);

 private:
  struct Version {
    Sequence sequence = 0;
    Nanoseconds accepted_by{0};  // its record was accepted no later
  };

  std::function<Sequence()> next_sequence_;
  std::unordered_map<std::size_t, Version> versions_;  // by a hash of the table and key
};

}  // namespace holdfast
