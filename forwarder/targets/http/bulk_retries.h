// Sends again only those items of a bulk request that a busy server has refused, so that the others are not stored
// twice. If the request cannot be taken apart, it is quarantined, and the target pauses to spare the next ones.
// Both end for an index that stays busy, because it would block the documents of all others.
//
// Nothing survives a restart or a reload of the target. The whole request is then sent again.
//
// Threads: the one that calls deliver. Times are monotonic.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/target.h"
#include "forwarder/targets/http/item_refusals.h"

namespace holdfast {

// Each item's action line and document, as views of `body`. Empty unless it is a bulk request in NDJSON.
std::vector<std::string_view> split_bulk_request(std::string_view body);

class BulkRetries {
 public:
  // Call it for each attempt. Returns the record with only its open items, or nothing if all of it must be sent.
  std::optional<DueRecord> begin_attempt(const Delivery& delivery, Nanoseconds now);
  // For a successful response. `alone` is the record whose payload was the request's body, if there is one.
  Outcome judge(const Delivery* alone, const HttpResponse& response, bool is_cut, Nanoseconds now);
  // Call it with each attempt's outcome. It forgets a finished record, and marks a rejection after a stored part.
  void end_attempt(const Delivery& delivery, Outcome& outcome);

  // A hold of the target, while it pauses.
  std::optional<Outcome> hold(Nanoseconds now) const;
  void end_pause() { paused_until_ = Nanoseconds(0); }

 private:
  struct Unfinished {
    BulkProgress progress;
    unsigned attempts = 0;  // that may have stored the open items
    Nanoseconds used_at{0};
  };

  bool remember(const Delivery& delivery, Unfinished request);
  void forget_busy_indices(const BulkVerdict& verdict, std::string_view body, bool is_rest, Nanoseconds now);
  // Notes the busy indices. True if there are some, and all of them have been busy for too long.
  bool stays_busy(const BulkVerdict& verdict, Nanoseconds now);

  std::map<std::string, Unfinished> unfinished_;
  std::map<BusyIndex, Nanoseconds> busy_since_;
  Nanoseconds pause_{0}, paused_until_{0};
};

}  // namespace holdfast
