#include "appliance/gateway/balance/balance_entry.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

constexpr std::string_view kClearedPrefix = "cleared.", kHubPrefix = "hub.";
constexpr std::size_t kHubIdDigits = 8;
constexpr std::size_t kMostHubsOfADevice = 64;
constexpr std::uint64_t kLargestStoredCount = std::uint64_t{1} << 48;

std::uint64_t stored_count(const Json& value) {
  return std::min(value.count(), kLargestStoredCount);
}

Json marks_json(const std::vector<HubMark>& marks) {
  return json_list(marks, [](const HubMark& mark) {
    return Json(Json::List{std::uint64_t{mark.hub}, std::uint64_t{mark.run}, mark.position, mark.records});
  });
}

std::vector<HubMark> marks_from_json(const Json& list, std::size_t most) {
  std::vector<HubMark> marks;
  for (const Json& one : list.list()) {
    const Json::List& numbers = one.list();
    if (numbers.size() < 4 || marks.size() == most) break;
    marks.push_back({static_cast<std::uint32_t>(numbers[0].count()), static_cast<std::uint16_t>(numbers[1].count()),
                     stored_count(numbers[2]), stored_count(numbers[3])});
  }
  return marks;
}

std::optional<ConfirmedCount> confirmed_from_json(const Json& value) {
  const Json::List& list = value.list();
  if (list.size() < 4) return std::nullopt;
  return ConfirmedCount{static_cast<std::uint16_t>(list[0].count()), stored_count(list[1]), stored_count(list[2]),
                        marks_from_json(list[3], ConfirmedCount::kMostCheckpoints)};
}

std::optional<std::uint32_t> hub_of_prefix(std::string_view prefix) {
  if (!prefix.starts_with(kHubPrefix) || prefix.size() != kHubPrefix.size() + kHubIdDigits + 1) return std::nullopt;
  const std::string_view digits = prefix.substr(kHubPrefix.size(), kHubIdDigits);
  std::uint32_t hub = 0;
  const char* const end = digits.data() + digits.size();
  return std::from_chars(digits.data(), end, hub, 16).ptr == end ? std::optional(hub) : std::nullopt;
}

HubEntry hub_from_json(std::uint32_t hub, const Json& fields) {
  HubEntry entry{hub,
                 stored_time(fields["at"]),
                 {stored_count(fields["waiting"]), stored_count(fields["quarantined"])},
                 marks_from_json(fields["marks"], HubEntry::kMostMarks),
                 losses_from_json(fields["losses"]),
                 static_cast<std::uint32_t>(fields["place"].count()),
                 stored_time(fields["quarantined_since"]),
                 fields["delivers"].flag(),
                 stored_count(fields["silent_subjects"])};
  const auto is_oldest = [](const auto& field) { return field.first == "oldest"; };
  if (entry.holdings.waiting > 0 || std::ranges::any_of(fields.fields(), is_oldest))
    entry.holdings.oldest = stored_time(fields["oldest"]);
  return entry;
}

}  // namespace

bool HubEntry::covers(const HubMark& mark) const {
  return std::ranges::any_of(
      marks, [&](const HubMark& known) { return known.is_of_same_run(mark) && known.position >= mark.position; });
}

const HubEntry* BalanceEntry::find_hub(std::uint32_t hub) const {
  const auto found = std::ranges::find(hubs, hub, &HubEntry::hub);
  return found == hubs.end() ? nullptr : &*found;
}

BalanceValue losses_value(std::string_view fingerprint, const BalanceEntry& entry) {
  return {fmt::format("{}{}", kLossesPrefix, fingerprint),
          json_text(Json::Fields{{"at", stored_time_json(entry.losses_at)}, {"losses", losses_json(entry.losses)}})};
}

BalanceValue cleared_value(std::string_view fingerprint, const ClearedAt& cleared) {
  Json::Fields fields;
  fields.reserve(cleared.size());
  for (std::size_t group = 0; group < cleared.size(); ++group)
    fields.emplace_back(kLossGroupAlerts.at(group), stored_time_json(cleared.at(group)));
  return {fmt::format("{}{}", kClearedPrefix, fingerprint), json_text(std::move(fields))};
}

BalanceValue hub_value(std::string_view fingerprint, const HubEntry& hub) {
  Json::Fields fields{{"at", stored_time_json(hub.at)}};
  if (hub.holdings.waiting > 0) fields.emplace_back("waiting", hub.holdings.waiting);
  if (hub.holdings.oldest) fields.emplace_back("oldest", stored_time_json(*hub.holdings.oldest));
  if (hub.holdings.quarantined > 0) fields.emplace_back("quarantined", hub.holdings.quarantined);
  if (hub.holdings.quarantined > 0) fields.emplace_back("quarantined_since", stored_time_json(hub.quarantined_since));
  if (!hub.marks.empty()) fields.emplace_back("marks", marks_json(hub.marks));
  if (!hub.losses.empty()) fields.emplace_back("losses", losses_json(hub.losses));
  if (hub.delivers) fields.emplace_back("delivers", true);
  if (hub.silent_subjects > 0) fields.emplace_back("silent_subjects", hub.silent_subjects);
  if (hub.place != 0) fields.emplace_back("place", std::uint64_t{hub.place});
  return {fmt::format("{}{:08x}.{}", kHubPrefix, hub.hub, fingerprint), json_text(std::move(fields))};
}

std::vector<BalanceValue> balance_values(std::string_view fingerprint, const BalanceEntry& entry) {
  std::vector<BalanceValue> values;
  if (!entry.losses.empty()) values.push_back(losses_value(fingerprint, entry));
  if (entry.cleared != ClearedAt{}) values.push_back(cleared_value(fingerprint, entry.cleared));
  for (const HubEntry& hub : entry.hubs) values.push_back(hub_value(fingerprint, hub));
  return values;
}

bool is_balance_prefix(std::string_view prefix) {
  return prefix == kLossesPrefix || prefix == kClearedPrefix || hub_of_prefix(prefix);
}

void apply_balance_value(BalanceEntry& entry, std::string_view prefix, const Json& value) {
  if (prefix == kLossesPrefix) {
    entry.losses = losses_from_json(value["losses"]);
    entry.losses_at = stored_time(value["at"]);
  } else if (prefix == kClearedPrefix) {
    for (std::size_t group = 0; group < entry.cleared.size(); ++group)
      entry.cleared.at(group) = stored_time(value[kLossGroupAlerts.at(group)]);
  } else if (const auto hub = hub_of_prefix(prefix)) {
    std::erase_if(entry.hubs, [&](const HubEntry& known) { return known.hub == *hub; });
    if (value.is_null()) return;
    if (entry.hubs.size() == kMostHubsOfADevice)
      entry.hubs.erase(std::ranges::min_element(entry.hubs, {}, &HubEntry::at));
    entry.hubs.push_back(hub_from_json(*hub, value));
  }
}

Json totals_json(const SpoolTotals& totals) {
  Json::Fields fields{{"spool", std::uint64_t{totals.spool}},
                      {"epoch", std::uint64_t{totals.epoch}},
                      {"loss_digest", std::uint64_t{totals.loss_digest}},
                      {"gone", totals.gone},
                      {"taken", totals.taken},
                      {"made_at", std::int64_t{totals.made_at.count()}},
                      {"knows_time", totals.knows_time},
                      {"is_partial", totals.is_partial}};
  if (omits_only_large_files(totals)) fields.emplace_back("omits_only_large_files", true);
  if (const auto& count = totals.confirmed)
    fields.emplace_back("confirmed", Json::List{std::uint64_t{count->series}, count->records, count->durable,
                                                marks_json(count->checkpoints)});
  return fields;
}

SpoolTotals totals_from_json(const Json& fields) {
  return {static_cast<std::uint32_t>(fields["spool"].count()),
          static_cast<std::uint8_t>(fields["epoch"].count()),
          static_cast<std::uint16_t>(fields["loss_digest"].count()),
          stored_count(fields["gone"]),
          std::chrono::seconds(static_cast<std::uint32_t>(fields["made_at"].count())),
          fields["knows_time"].flag(),
          fields["omits_only_large_files"].flag(),
          fields["is_partial"].flag(),
          {},
          stored_count(fields["taken"]),
          confirmed_from_json(fields["confirmed"])};
}

Json bound_json(const DeviceBound& bound) {
  Json::Fields fields{{"until", stored_time_json(bound.until)}, {"earlier", stored_time_json(bound.earlier)}};
  if (!bound.marks.empty()) fields.emplace_back("marks", marks_json(bound.marks));
  if (bound.requeued_at != Nanoseconds(0)) fields.emplace_back("requeued_at", stored_time_json(bound.requeued_at));
  if (bound.quarantined_since) fields.emplace_back("quarantined_since", stored_time_json(*bound.quarantined_since));
  fields.emplace_back("first_report_at", stored_time_json(bound.first_report_at));
  if (bound.unloaded_until != Nanoseconds(0))
    fields.emplace_back("unloaded_until", stored_time_json(bound.unloaded_until));
  if (bound.dated_at != Nanoseconds(0)) {
    fields.emplace_back("dated_at", stored_time_json(bound.dated_at));
    fields.emplace_back("dated_until", stored_time_json(bound.dated_until));
  }
  return fields;
}

DeviceBound bound_from_json(const Json& fields, bool has_quarantine) {
  return {stored_time(fields["until"]),
          marks_from_json(fields["marks"], HubEntry::kMostMarks),
          stored_time(fields["earlier"]),
          stored_time(fields["requeued_at"]),
          has_quarantine ? std::optional(stored_time(fields["quarantined_since"])) : std::nullopt,
          stored_time(fields["first_report_at"]),
          stored_time(fields["unloaded_until"]),
          stored_time(fields["dated_at"]),
          stored_time(fields["dated_until"])};
}

}  // namespace holdfast
