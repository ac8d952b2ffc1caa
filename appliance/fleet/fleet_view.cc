#include "appliance/fleet/fleet_view.h"

#include <algorithm>
#include <numeric>
#include <tuple>

namespace holdfast {
namespace {

FleetRow make_fleet_row(const FleetMember& member, const FleetEntries& entries, Nanoseconds now) {
  FleetRow row;
  row.site = member.site;
  row.fingerprint = member.key.fingerprint();
  const auto found = entries.find(row.fingerprint);
  if (found == entries.end()) return row;
  const FleetEntry& entry = found->second;
  Nanoseconds last = entry.contact ? entry.contact->at : Nanoseconds(0);
  if (entry.report) {
    last = std::max(last, entry.report->at);
    row.reported_at = entry.report->at;
    row.health = entry.report->health;
  }
  row.last_contact = last;
  if (row.health && row.health->next_contact_in) row.expected_by = last + *row.health->next_contact_in;
  row.state = row.health && !row.health->holds.empty() ? FleetState::alert : FleetState::ok;
  if (row.expected_by && now > *row.expected_by) row.state = FleetState::late;
  return row;
}

// Smaller is worse.
auto fleet_rank(const FleetRow& row) {
  const bool late = row.state == FleetState::late;
  const Nanoseconds expected = late ? row.expected_by.value_or(Nanoseconds(0)) : Nanoseconds(0);
  const std::chrono::seconds none(-1);
  const std::chrono::seconds oldest = row.health ? row.health->oldest_age.value_or(none) : none;
  const std::uint64_t records = row.health ? row.health->backlog_records : 0;
  const int severity = late ? 0 : static_cast<int>(row.reported());
  return std::tuple(row.state, expected.count(), -severity, -oldest.count(), ~records, std::string_view(row.site),
                    std::string_view(row.fingerprint));
}

void add_saturating(std::uint64_t& sum, std::uint64_t value) {
  sum += std::min(value, UINT64_MAX - sum);
}

void count_row(FleetTotals& totals, const FleetRow& row) {
  ++totals.devices;
  if (row.state == FleetState::late) ++totals.late;
  if (row.state == FleetState::alert) ++totals.alert;
  if (row.state == FleetState::never_seen) ++totals.never_seen;
  if (row.state == FleetState::ok) ++totals.ok;
  if (!row.health) return;
  if (row.state != FleetState::late && row.reported() == Health::attention) ++totals.attention;
  if (row.state != FleetState::late && row.reported() == Health::waiting) ++totals.waiting;
  add_saturating(totals.backlog_records, row.health->backlog_records);
  add_saturating(totals.backlog_bytes, row.health->backlog_bytes);
  add_saturating(totals.quarantined, row.health->quarantined);
}

}  // namespace

const char* fleet_state_name(FleetState state) {
  if (state == FleetState::late) return "late";
  if (state == FleetState::alert) return "alert";
  return state == FleetState::never_seen ? "never_seen" : "ok";
}

FleetView make_fleet_view(std::span<const FleetMember> members, const FleetEntries& entries, Nanoseconds now,
                          std::size_t most_rows) {
  FleetView view;
  view.now = now;
  std::vector<FleetRow> rows;
  rows.reserve(members.size());
  for (const FleetMember& member : members)
    count_row(view.totals, rows.emplace_back(make_fleet_row(member, entries, now)));

  std::vector<std::size_t> order(rows.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  const auto end = order.begin() + static_cast<std::ptrdiff_t>(std::min(most_rows, rows.size()));
  std::partial_sort(order.begin(), end, order.end(),
                    [&](std::size_t a, std::size_t b) { return fleet_rank(rows[a]) < fleet_rank(rows[b]); });
  order.erase(end, order.end());
  view.rows.reserve(order.size());
  for (const std::size_t index : order) view.rows.push_back(std::move(rows[index]));
  return view;
}

FleetView unknown_fleet_view(std::size_t devices, Nanoseconds now) {
  return {.now = now, .totals = {.devices = devices}, .rows = {}, .known = false, .current = false};
}

}  // namespace holdfast
