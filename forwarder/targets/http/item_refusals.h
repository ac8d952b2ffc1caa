// Finds the refusals that two well-known APIs report inside a successful response: Elasticsearch's bulk API, and OTLP.
// docs/reference/responses.md, "Refusals inside a success", is the specification. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/outcome.h"

namespace holdfast {

enum class ItemApi : std::uint8_t { none, bulk, otlp, otlp_metrics };

// By the end of the URL's path.
ItemApi item_api_of(std::string_view url);

// What earlier responses have reported about a bulk request. The vectors have an entry for each of its items, and are
// empty before the first response.
struct BulkProgress {
  std::vector<bool> open;     // refused for now, and still to be sent
  std::vector<bool> refused;  // for good
  std::string first_refusal;
};

struct BulkVerdict {
  // Unless `rest` is sent. If the request may have stored anything, a rejection has the reason `partly_stored`.
  Outcome outcome;
  bool is_throttled = false;  // an item got 429
  // Set if the open items may be sent again, and the others must not be.
  std::optional<BulkProgress> rest = {};
};

// `body` answers the open items of `before`, or else the whole request. `is_first`: no earlier attempt can have stored
// them. `is_cut`: the body is only the beginning of the response.
BulkVerdict judge_bulk_response(std::string_view body, bool is_cut, const BulkProgress& before, bool is_first);

// The spans, log records or data points of a request in protobuf or JSON. Zero if it cannot be read.
std::uint64_t count_otlp_items(std::string_view request, ItemApi api);
// Nothing if the body reports no refusal. The reason is `partly_stored`, unless all of the request's items were
// refused.
std::optional<Outcome> outcome_of_otlp(std::string_view body, bool is_cut, const std::function<std::uint64_t()>& items);

}  // namespace holdfast
