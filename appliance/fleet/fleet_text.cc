#include "appliance/fleet/fleet_text.h"

#include <fmt/format.h>

#include <utility>

#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

Json time_or_null(std::optional<Nanoseconds> time) {
  return time ? Json(format_time(time->count())) : Json();
}

Json fleet_row_answer(const FleetRow& row) {
  Json::Fields fields{{"site", row.site},
                      {"fingerprint", row.fingerprint},
                      {"state", fleet_state_name(row.state)},
                      {"late", row.state == FleetState::late},
                      {"last_contact", time_or_null(row.last_contact)},
                      {"expected_by", time_or_null(row.expected_by)},
                      {"reported_at", time_or_null(row.reported_at)}};
  append_health_fields(fields, row.health);
  return fields;
}

}  // namespace

Json fleet_answer(const FleetView& view) {
  const FleetTotals& totals = view.totals;
  Json answer;
  answer.set("now", time_or_null(view.now));
  answer.set("totals", Json::Fields{{"devices", totals.devices},
                                    {"late", totals.late},
                                    {"alert", totals.alert},
                                    {"never_seen", totals.never_seen},
                                    {"ok", totals.ok},
                                    {"attention", totals.attention},
                                    {"waiting", totals.waiting},
                                    {"backlog_records", totals.backlog_records},
                                    {"backlog_bytes", totals.backlog_bytes},
                                    {"quarantined", totals.quarantined}});
  answer.set("devices", json_list(view.rows, fleet_row_answer));
  return answer;
}

std::string fleet_summary(const FleetTotals& totals) {
  std::string text = fmt::format("{} device{}", count_text(totals.devices), totals.devices == 1 ? "" : "s");
  const char* separator = ": ";
  const std::uint64_t well = totals.alert + totals.ok - totals.attention - totals.waiting;
  for (const auto& [count, words] :
       {std::pair{totals.late, "late"},
        std::pair{totals.attention, totals.attention == 1 ? "needs attention" : "need attention"},
        std::pair{totals.waiting, "waiting"}, std::pair{totals.never_seen, "never seen"}, std::pair{well, "ok"}}) {
    if (count > 0) text += fmt::format("{}{} {}", std::exchange(separator, ", "), count_text(count), words);
  }
  return text;
}

std::string fleet_state_text(const FleetRow& row, Nanoseconds now) {
  if (row.state == FleetState::late) return "late by " + duration_text(now - row.expected_by.value_or(now));
  return row.state == FleetState::never_seen ? "never seen" : health_text(row.reported());
}

}  // namespace holdfast
