#include "forwarder/targets/http/item_refusals.h"

#include <algorithm>
#include <array>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "crypto/text.h"
#include "forwarder/encoding/json_document.h"
#include "forwarder/encoding/otlp_path.h"
#include "forwarder/encoding/protobuf_fields.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostItemTextBytes = 900;  // with the count, it fits the 1 KiB that is stored
constexpr std::size_t kLongestIndexName = 255;

std::string refused_items_text(std::uint64_t count, std::string_view why) {
  const std::string text = std::to_string(count) + (count == 1 ? " item was refused" : " items were refused");
  return why.empty() ? text : text + ": " + std::string(why.substr(0, kMostItemTextBytes));
}

// Zero unless it is positive. OTLP's JSON writes 64-bit numbers as strings.
std::uint64_t positive_member(const boost::json::value& object, const char* name) {
  const boost::json::value& value = json_member(object, name);
  if (value.is_int64() && value.get_int64() > 0) return static_cast<std::uint64_t>(value.get_int64());
  return parse_decimal<std::uint64_t>(json_string_view(value)).value_or(0);
}

Reason reason_for(bool has_stored) {
  return has_stored ? Reason::partly_stored : Reason::rejected;
}

Outcome unreadable_items(bool has_stored) {
  return rejected(reason_for(has_stored),
                  "the response exceeds response_bytes, so it is unknown which items were stored; raise that limit");
}

// Such as "3 items were refused: number 4, 17-18 of 1000; the first with ...".
std::string refusals_text(const std::vector<bool>& refused, const std::string& first_refusal) {
  std::string numbers;
  for (auto first = std::find(refused.begin(), refused.end(), true); first != refused.end();) {
    if (numbers.size() > kMostItemTextBytes / 2) {
      numbers += " and more";
      break;
    }
    const auto end = std::find(first, refused.end(), false);
    numbers.append(numbers.empty() ? "" : ", ").append(std::to_string(first - refused.begin() + 1));
    if (end - first > 1) numbers.append("-").append(std::to_string(end - refused.begin()));
    first = std::find(end, refused.end(), true);
  }
  return refused_items_text(
      static_cast<std::uint64_t>(std::count(refused.begin(), refused.end(), true)),
      "number " + numbers + " of " + std::to_string(refused.size()) + "; the first with " + first_refusal);
}

// Empty if the server has not named the document, as when it would have chosen the id.
std::string document_of(const boost::json::value& result) {
  const std::string_view id = json_string_view(json_member(result, "_id"));
  return id.empty() ? "" : std::string(json_string_view(json_member(result, "_index"))).append("/").append(id);
}

// For a request that has stored nothing. `earlier` stands for its other items.
Outcome after_item_status(std::uint64_t status, Outcome earlier) {
  if (status == 403) return hold_lane("forbidden");
  if (status == 429) return retry("throttled");
  return status >= 500 ? retry("server_error") : std::move(earlier);
}

// The items of one response.
struct BulkTally {
  BulkProgress progress;
  bool is_first = false;
  std::uint64_t refusals = 0, conflicts = 0;
  bool has_existing_document = false, lacks_status = false, is_throttled = false;
  Outcome if_none_stored = rejected(Reason::rejected);
  std::string first_open = {};
  std::set<std::string> open_documents = {};
  bool is_overtaken = false;  // an open item would undo a later one
  std::set<BusyIndex> busy = {};
  std::set<std::string> storing_indices = {};

  // An item is like {"index": {...}}.
  void add(std::size_t number, const boost::json::value& item) {
    const bool has_action = item.is_object() && item.get_object().size() == 1;
    const boost::json::value& result = has_action ? item.get_object().begin()->value() : item;
    const std::uint64_t status = positive_member(result, "status");
    const boost::json::value& error = json_member(result, "error");
    const std::string_view index = json_string_view(json_member(result, "_index")).substr(0, kLongestIndexName);
    lacks_status = lacks_status || status == 0;
    if (error.is_null() && status < 300) {
      progress.has_stored = true;
      storing_indices.emplace(index);
    }
    progress.open[number] = status == 429 || status == 503;
    if (progress.open[number]) busy.emplace(index, status);
    const bool is_conflict =
        status == 409 || json_string_view(json_member(error, "type")) == "version_conflict_engine_exception";
    if (is_conflict && json_member(item, "update").is_null()) {  // an update has lost to a concurrent write
      ++conflicts;
      if (json_member(item, "create").is_null()) return;  // the producer has asked for a comparison of versions
      has_existing_document = true;
      if (is_first) refuse(number, result);
      return;
    }
    if (error.is_null() && (status < 300 || status == 404)) {  // 404: there was nothing to delete
      is_overtaken = is_overtaken || (!open_documents.empty() && open_documents.contains(document_of(result)));
      return;
    }
    ++refusals;
    is_throttled = is_throttled || status == 429;
    if_none_stored = after_item_status(status, std::move(if_none_stored));
    if (!progress.open[number]) return refuse(number, result);
    if (first_open.empty()) first_open = boost::json::serialize(result);
    if (std::string document = document_of(result); !document.empty()) open_documents.insert(std::move(document));
  }

  void refuse(std::size_t number, const boost::json::value& result) {
    progress.refused[number] = true;
    if (progress.first_refusal.empty())
      progress.first_refusal = boost::json::serialize(result).substr(0, kMostItemTextBytes);
  }

  // Names the open items too.
  std::string text() const {
    std::vector<bool> failed = progress.refused;
    for (std::size_t number = 0; number < failed.size(); ++number)
      failed[number] = failed[number] || progress.open[number];
    const auto first = static_cast<std::size_t>(std::find(failed.begin(), failed.end(), true) - failed.begin());
    return refusals_text(failed, progress.open[first] ? first_open : progress.first_refusal);
  }
};

// Once no item is open any more.
Outcome final_bulk_outcome(const BulkProgress& progress, OutcomeKind if_none_refused) {
  if (progress.first_refusal.empty()) return accepted(if_none_refused);
  return rejected(Reason::partly_stored, refusals_text(progress.refused, progress.first_refusal));
}

// Empty if the field is missing or the message is malformed.
ProtobufValue protobuf_field(std::string_view message, std::uint64_t field) {
  ProtobufValue found;
  const auto keep = [&](std::uint64_t number, ProtobufValue value) { found = number == field ? value : found; };
  return visit_protobuf(message, keep) ? found : ProtobufValue();
}

// Each element of `path` has a bit for each field that leads on.
std::uint64_t count_protobuf_path(std::string_view message, std::span<const std::uint32_t> path) {
  if (path.empty()) return 1;
  std::uint64_t count = 0;
  const auto descend = [&](std::uint64_t field, ProtobufValue value) {
    if (field < 32 && (path.front() >> field & 1U) != 0) count += count_protobuf_path(value.bytes, path.subspan(1));
  };
  return visit_protobuf(message, descend) ? count : 0;
}

// The parser limits the depth. Attribute names are values, so they cannot be taken for these members.
std::uint64_t count_json_items(const boost::json::value& value) {
  constexpr std::array<std::string_view, 5> kLists{"spans", "logRecords", "log_records", "dataPoints", "data_points"};
  std::uint64_t count = 0;
  if (const boost::json::array* elements = value.if_array()) {
    for (const boost::json::value& element : *elements) count += count_json_items(element);
  } else if (const boost::json::object* members = value.if_object()) {
    for (const auto& member : *members) {
      const bool is_list = member.value().is_array() && std::ranges::count(kLists, std::string_view(member.key())) > 0;
      count += is_list ? member.value().get_array().size() : count_json_items(member.value());
    }
  }
  return count;
}

}  // namespace

ItemApi item_api_of(std::string_view url) {
  url = url.substr(0, url.find('?'));
  if (url.ends_with('/')) url.remove_suffix(1);
  if (url.ends_with("/_bulk")) return ItemApi::bulk;
  if (url.ends_with("/v1/metrics")) return ItemApi::otlp_metrics;
  return is_otlp_path(url) ? ItemApi::otlp : ItemApi::none;
}

BulkVerdict judge_bulk_response(std::string_view body, bool is_cut, const BulkProgress& before, bool is_first,
                                const std::function<std::size_t()>& count_items) {
  const auto mentions = [&](const std::string& name, const std::string& value) {
    return body.find('"' + name + "\":" + value) != std::string_view::npos ||
           body.find('"' + name + "\" : " + value) != std::string_view::npos;
  };
  if (mentions("errors", "false")) return {final_bulk_outcome(before, OutcomeKind::delivered)};  // saves the parsing
  const bool shows_stored = before.has_stored || mentions("status", "20");
  if (is_cut) {
    BulkVerdict verdict{unreadable_items(shows_stored), mentions("status", "429")};
    if (verdict.is_throttled) verdict.busy.emplace("", 429);
    const std::string words = verdict.outcome.words;
    for (const std::uint64_t status : {403U, 500U, 503U, 429U}) {
      if (!shows_stored && mentions("status", std::to_string(status)))
        verdict.outcome = after_item_status(status, std::move(verdict.outcome));
    }
    verdict.outcome.words = words;
    return verdict;
  }
  const auto unexplained = [&]() -> BulkVerdict {
    return {rejected(reason_for(shows_stored), std::string(body.substr(0, kMostItemTextBytes)))};
  };
  const boost::json::value document = parse_json_document(body);
  const boost::json::array none;
  const boost::json::array* listed = json_member(document, "items").if_array();
  const boost::json::array& items = listed != nullptr ? *listed : none;
  const bool is_rest = !before.open.empty();
  BulkTally tally{before, is_first};
  if (!is_rest) tally.progress = {std::vector(items.size(), true), std::vector(items.size(), false), ""};
  const std::vector<bool> sent = tally.progress.open;
  if (!items.empty() && std::ssize(items) != std::count(sent.begin(), sent.end(), true)) return unexplained();
  for (std::size_t number = 0, index = 0; index < items.size(); ++number) {
    if (sent[number]) tally.add(number, items[index++]);
  }
  if (tally.refusals == 0) {
    const bool* flag = json_member(document, "errors").if_bool();
    if ((flag != nullptr ? *flag : mentions("errors", "true")) && tally.conflicts == 0) return unexplained();
    const OutcomeKind kind = tally.has_existing_document ? OutcomeKind::duplicate : OutcomeKind::delivered;
    // A duplicate raises an alert only at the record's first delivery. After that, the quarantine reports the conflict.
    return {is_rest ? final_bulk_outcome(tally.progress, kind) : accepted(kind)};
  }
  BulkVerdict verdict{tally.if_none_stored, tally.is_throttled, {}, tally.busy, tally.storing_indices};
  const bool may_have_stored = tally.progress.has_stored || tally.lacks_status;
  // Without a status, filter_path may have hidden the items that were stored.
  if (may_have_stored)
    verdict.outcome = rejected(reason_for(tally.progress.has_stored || count_items() > items.size()));
  verdict.outcome.words = tally.text();
  tally.progress.has_stored = verdict.outcome.reason == Reason::partly_stored;
  if (!tally.first_open.empty() && !tally.is_overtaken &&
      (is_rest || may_have_stored || (is_first && tally.has_existing_document)))
    verdict.rest = std::move(tally.progress);
  return verdict;
}

std::uint64_t count_otlp_items(std::string_view request, ItemApi api) {
  // Resources, scopes and their items. A metric has one of five types, which lists its points.
  constexpr std::uint32_t kMetricTypes = 1U << 5 | 1U << 7 | 1U << 9 | 1U << 10 | 1U << 11;
  constexpr std::array<std::uint32_t, 5> kPath{1U << 1, 1U << 2, 1U << 2, kMetricTypes, 1U << 1};
  const std::uint64_t count = count_protobuf_path(request, std::span(kPath).first(api == ItemApi::otlp ? 3 : 5));
  return count > 0 ? count : count_json_items(parse_json_document(request));
}

// A message without a count is only a warning.
std::optional<Outcome> outcome_of_otlp(std::string_view body, bool is_cut,
                                       const std::function<std::uint64_t()>& items) {
  if (is_cut) return unreadable_items(false);
  const auto refusal = [&](std::uint64_t count, std::string_view why) {
    Outcome outcome = rejected(reason_for(count != items()), refused_items_text(count, why));
    outcome.forbids_repeat = outcome.reason == Reason::rejected;  // as OTLP does after any partial success
    return outcome;
  };
  constexpr std::uint64_t kPartialSuccessField = 1, kCountField = 1, kMessageField = 2;
  const std::string_view encoded = protobuf_field(body, kPartialSuccessField).bytes;
  if (const std::uint64_t count = protobuf_field(encoded, kCountField).number; count > 0)
    return refusal(count, protobuf_field(encoded, kMessageField).bytes);

  const boost::json::value document = parse_json_document(body);
  for (const char* spelling : {"partialSuccess", "partial_success"}) {
    const boost::json::value& partial = json_member(document, spelling);
    for (const char* name : {"rejectedSpans", "rejectedDataPoints", "rejectedLogRecords", "rejected_spans",
                             "rejected_data_points", "rejected_log_records"}) {
      if (const std::uint64_t count = positive_member(partial, name); count > 0)
        return refusal(count, boost::json::serialize(partial));
    }
  }
  return std::nullopt;
}

}  // namespace holdfast
