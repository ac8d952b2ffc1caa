#include "forwarder/targets/http/bulk_retries.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "forwarder/encoding/json_document.h"
#include "forwarder/reading/decoded_payload.h"
#include "forwarder/targets/http/kept_headers.h"
#include "forwarder/targets/http/request_builder.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Each takes about 1 KiB, and two bits for each item.
constexpr std::size_t kMostUnfinishedRequests = 4096;
// Twice a record's longest wait (D4). The record has then expired or was removed.
constexpr Nanoseconds kAbandonedAfter = std::chrono::hours(24);
constexpr Nanoseconds kFirstBulkPause = std::chrono::seconds(1), kLongestBulkPause = std::chrono::minutes(1);
// How long a busy index may hold up requests, and how often that wait begins again.
constexpr Nanoseconds kBusyIndexPatience = std::chrono::seconds(40), kBusyIndexMemory = std::chrono::minutes(10);
constexpr std::size_t kMostBusyIndices = 1024;

// A requeued or refilled record has another sequence, and starts afresh.
std::string bulk_request_name(const Delivery& delivery) {
  const std::string own_site;
  return delivery.record->site(own_site) + ' ' + std::to_string(delivery.record->sequence) + ' ' + delivery.wire_key;
}

// A digest or a signature of AWS would not fit a part of the body.
bool protects_body(const Header& header) {
  static const std::vector<std::string> kNames = {"Content-Digest", "Content-MD5", "Digest", "Repr-Digest", "X-Amz-*"};
  return matches_header_pattern(kNames, header.name);
}

// Nothing unless the payload has exactly one item for each entry of `open`.
std::optional<Bytes> open_items(const Envelope& envelope, const std::vector<bool>& open) {
  if (std::ranges::any_of(envelope.headers, protects_body)) return std::nullopt;
  const Bytes body = decoded_payload(envelope).value_or(Bytes());
  const std::vector<std::string_view> items = split_bulk_request(as_text(body));
  if (items.size() != open.size()) return std::nullopt;
  Bytes rest;
  for (std::size_t number = 0; number < items.size(); ++number) {
    if (open[number]) rest.insert(rest.end(), items[number].begin(), items[number].end());
  }
  return rest;
}

}  // namespace

std::vector<std::string_view> split_bulk_request(std::string_view body) {
  std::vector<std::string_view> items;
  while (!body.empty()) {
    const std::string_view from_action = body, line = take_until(body, "\n");
    if (trim_ends(line, kWhiteSpace).empty()) continue;
    const boost::json::value action = parse_json_document(line);
    if (!action.is_object() || action.get_object().size() != 1) return {};
    const auto is = [&](const char* name) { return json_member(action, name).is_object(); };
    if (!is("delete")) {
      if (body.empty() || !(is("index") || is("create") || is("update"))) return {};
      take_until(body, "\n");
    }
    items.push_back(from_action.substr(0, from_action.size() - body.size()));
  }
  return items;
}

std::optional<DueRecord> BulkRetries::begin_attempt(const Delivery& delivery, Nanoseconds now) {
  const auto found = unfinished_.empty() ? unfinished_.end() : unfinished_.find(bulk_request_name(delivery));
  if (found == unfinished_.end()) return std::nullopt;
  std::optional<Bytes> payload = open_items(delivery.record->envelope, found->second.progress.open);
  if (!payload) {  // another record with that name
    unfinished_.erase(found);
    return std::nullopt;
  }
  ++found->second.attempts;
  found->second.used_at = now;
  DueRecord rest = *delivery.record;
  rest.envelope.payload = *std::move(payload);
  std::erase_if(rest.envelope.headers,
                [](const Header& header) { return equal_ignoring_case(header.name, "Content-Encoding"); });
  return rest;
}

Outcome BulkRetries::judge(const Delivery* alone, const HttpResponse& response, bool is_cut, Nanoseconds now) {
  const auto found =
      alone == nullptr || unfinished_.empty() ? unfinished_.end() : unfinished_.find(bulk_request_name(*alone));
  const bool is_rest = found != unfinished_.end();
  const bool is_first = alone != nullptr && !response.was_repeated &&
                        (is_rest ? found->second.attempts == 1 : alone->record->surely_unsent);
  const auto count_items = [&]() -> std::size_t {
    const auto request = alone != nullptr ? decoded_payload(alone->record->envelope) : std::nullopt;
    return request ? split_bulk_request(as_text(*request)).size() : 0;
  };
  BulkVerdict verdict = judge_bulk_response(response.body, is_cut, is_rest ? found->second.progress : BulkProgress(),
                                            is_first, count_items);
  forget_busy_indices(verdict, response.body, is_rest, now);
  const bool is_partly_stored = verdict.outcome.reason == Reason::partly_stored;
  const bool gives_up = is_partly_stored && stays_busy(verdict, now);
  // An item that got 503 may be stored all the same.
  const unsigned attempts = is_first && verdict.is_throttled ? 0 : 1;
  if (!gives_up && alone != nullptr && verdict.rest && remember(*alone, {*std::move(verdict.rest), attempts, now})) {
    Outcome outcome = retry(verdict.is_throttled ? "throttled" : "server_error");
    outcome.words = std::move(verdict.outcome.words);
    return outcome;
  }
  if (now >= paused_until_) {  // otherwise the request was sent before the pause
    const bool pauses = verdict.is_throttled && is_partly_stored && !gives_up;
    pause_ = pauses ? std::clamp(2 * pause_, kFirstBulkPause, kLongestBulkPause) : Nanoseconds(0);
    paused_until_ = now + pause_;
  }
  return std::move(verdict.outcome);
}

// A 503 may come from a single shard, and an unnamed index may be any. Then only a resent item shows a recovery.
void BulkRetries::forget_busy_indices(const BulkVerdict& verdict, std::string_view body, bool is_rest,
                                      Nanoseconds now) {
  std::erase_if(busy_since_, [&](const auto& entry) {
    const auto& [index, status] = entry.first;
    if (!is_rest && now - entry.second >= kBusyIndexMemory) return true;
    if (!is_rest && (status != 429 || index.empty())) return false;
    if (!verdict.busy.empty()) return verdict.storing_indices.contains(index);
    return index.empty() || body.find('"' + index + '"') != std::string_view::npos ||
           (is_rest && body.find("\"_index\"") == std::string_view::npos);
  });
}

bool BulkRetries::stays_busy(const BulkVerdict& verdict, Nanoseconds now) {
  bool is_any_recent = false;
  for (const BusyIndex& index : verdict.busy) {
    if (busy_since_.size() < kMostBusyIndices) busy_since_.emplace(index, now);
    const auto found = busy_since_.find(index);
    is_any_recent = is_any_recent || (found != busy_since_.end() && now - found->second < kBusyIndexPatience);
  }
  return !verdict.busy.empty() && !is_any_recent;
}

bool BulkRetries::remember(const Delivery& delivery, Unfinished request) {
  const std::string name = bulk_request_name(delivery);
  if (!unfinished_.contains(name)) {
    std::erase_if(unfinished_,
                  [&](const auto& other) { return request.used_at - other.second.used_at >= kAbandonedAfter; });
    if (unfinished_.size() >= kMostUnfinishedRequests) return false;
    if (!open_items(delivery.record->envelope, request.progress.open)) return false;
  }
  unfinished_[name] = std::move(request);
  return true;
}

void BulkRetries::end_attempt(const Delivery& delivery, Outcome& outcome) {
  const bool is_rejection = outcome.kind == OutcomeKind::rejected;
  if (unfinished_.empty() || !(is_rejection || is_accepted(outcome))) return;
  const auto finished = unfinished_.extract(bulk_request_name(delivery));
  if (finished && finished.mapped().progress.has_stored && is_rejection) outcome.reason = Reason::partly_stored;
}

std::optional<Outcome> BulkRetries::hold(Nanoseconds now) const {
  if (now >= paused_until_) return std::nullopt;
  Outcome hold = hold_target("throttled");
  hold.retry_after = paused_until_ - now;
  return hold;
}

}  // namespace holdfast
