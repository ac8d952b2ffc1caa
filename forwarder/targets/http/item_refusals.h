// Finds the refusals that two well-known APIs report inside a successful response: Elasticsearch's bulk API, and OTLP.
// RULES.md, "Refusals inside a success", is the specification. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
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
  bool has_stored = false;
};

// An index, and the status 429 or 503 that it has given. The name is empty if the response does not show it.
using BusyIndex = std::pair<std::string, std::uint64_t>;

struct BulkVerdict {
  // Unless `rest` is sent. The reason `partly_stored` permits deletion (R281), so it needs proof.
  Outcome outcome;
  bool is_throttled = false;  // an item got 429
  // Set if the open items may be sent again, and the others must not be.
  std::optional<BulkProgress> rest = {};
  std::set<BusyIndex> busy = {};
  std::set<std::string> storing_indices = {};  // may be left empty if no item was refused
};

// `body` answers the open items of `before`, or else the whole request. `is_first`: no earlier attempt can have stored
// them. `is_cut`: the body is only the beginning of the response. `count_items` counts those of the whole request.
BulkVerdict judge_bulk_response(std::string_view body, bool is_cut, const BulkProgress& before, bool is_first,
                                const std::function<std::size_t()>& count_items);

// The spans, log records or data points of a request in protobuf or JSON. Zero if it cannot be read.
std::uint64_t count_otlp_items(std::string_view request, ItemApi api);
// Nothing if the body reports no refusal. The reason is `partly_stored`, unless all of the request's items were
// refused. Either rejection is final at once.
std::optional<Outcome> outcome_of_otlp(std::string_view body, bool is_cut, const std::function<std::uint64_t()>& items);

}  // namespace holdfast
