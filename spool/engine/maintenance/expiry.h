// Drops records that have waited longer than their route allows. Ages are measured in running time (see AgeMarks).
//
// Does nothing, and writes nothing, unless a configured route has an expiry. Each record is examined once per run for
// each distinct expiry. Threads: one at a time (see Upkeep).
#pragma once

#include <map>
#include <vector>

#include "spool/engine/records/drop.h"
#include "spool/index/index.h"
#include "spool/spool.h"

namespace holdfast {

// Lower bounds for the ages of records, without a time stamp for each record: a short list of AgeMarks, in order.
//
// Removing a mark only makes records look younger, so no age is ever overstated (R110). Marks are removed while that
// understates an age by at most 1 % of itself or of the shortest expiry. Pure.
class AgeMarks {
 public:
  AgeMarks() = default;
  // `shortest` and `longest` bound the ages that will be asked for.
  AgeMarks(std::vector<AgeMark> saved, Nanoseconds shortest, Nanoseconds longest);

  // Every sequence below `next` has been assigned by `now`. Returns whether that was news.
  bool note(Sequence next, Nanoseconds now);
  // Every record below the result is at least `age` old.
  Sequence older_than(Nanoseconds age, Nanoseconds now) const;
  // Removes the marks that are no longer needed, and returns the rest.
  const std::vector<AgeMark>& thinned(Nanoseconds now);

 private:
  std::vector<AgeMark> marks_;
  Nanoseconds least_error_{0};  // tolerated at any age
  Nanoseconds longest_{0};
};

// The expiry that applies to the records of a stored route; zero means never (R113).
Nanoseconds effective_expiry(const Manifest& manifest, RouteNumber route, const std::vector<RouteNumber>& configured);

class Expiry {
 public:
  Expiry(Storage& storage, Catalog& catalog, FileChanges& changes, const Manifest& manifest)
      : storage_(storage), catalog_(catalog), changes_(changes), manifest_(manifest) {}

  void set_configured_routes(std::vector<RouteNumber> routes, Spool::RouteFor route_for);
  // Examines at most one page of records for each distinct expiry. True: there are more.
  Result<bool> step();
  // Makes the ages durable, if a step has run and there are records.
  Result<void> save_ages();

 private:
  struct Scan {
    Sequence examined_below = 1;
    Nanoseconds paused_until{0};
    bool dropped = false;  // in the pass that is under way
  };

  void start();
  Result<bool> expire_page(Nanoseconds expiry, Sequence below, Scan& scan);
  Result<void> keep_extended(Nanoseconds age, std::vector<PendingRecord>& page, Sequence& end);
  Result<bool> is_extended(const PendingRecord& record, Nanoseconds age);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  const Manifest& manifest_;
  const Nanoseconds began_ = catalog_.running_time();

  std::vector<RouteNumber> configured_;
  Spool::RouteFor route_for_;
  bool enabled_ = false;
  std::vector<Nanoseconds> by_route_;  // effective expiry, by route number - 1; empty until the first step
  std::map<Nanoseconds, Scan> scans_;  // for each distinct expiry
  std::uint64_t rescans_ = 0;
  AgeMarks marks_;
  bool marks_changed_ = false;
  Nanoseconds saved_at_ = began_;
};

}  // namespace holdfast
