// The names of a record's lanes (D3). Pure.
#pragma once

#include <bit>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "forwarder/delivery/state/tracked_record.h"
#include "forwarder/former_site.h"
#include "forwarder/send_queue.h"

namespace holdfast {

// Lanes are sorted, and so visited, in this order.
enum class LaneKind : std::uint8_t {
  none,              // the record has no lane of the kind that was asked for
  size,              // a site's large records of about one size
  partly_delivered,  // the records that wait for the same targets of a gateway
  site,
  subject,  // of one site; either its requests with a query, or its other records
};

struct LaneKey {
  LaneKind kind = LaneKind::none;
  std::string name{};

  bool operator==(const LaneKey&) const = default;
  bool is_none() const { return kind == LaneKind::none; }
};

// For a lookup that needs no copy of the name.
struct LaneKeyView {
  LaneKind kind = LaneKind::none;
  std::string_view name{};
};

struct LaneOrder {
  using is_transparent = void;
  bool operator()(const auto& left, const auto& right) const {
    return left.kind != right.kind ? left.kind < right.kind : std::string_view(left.name) < right.name;
  }
};

template <typename Value>
using LaneMap = std::map<LaneKey, Value, LaneOrder>;

// At a hub, the site that has sent the record. Empty for this appliance's own records.
inline std::string_view relayed_site(const DueRecord& record) {
  return record.envelope.provenance ? std::string_view(record.envelope.provenance->site) : std::string_view();
}

// With keep_order, all requests of a relay count as one subject (D5).
inline bool is_relayed_request(const DueRecord& record) {
  return record.shared_order.starts_with('*');
}

// What keep_order keeps in order: a subject, a site, and whether the records are a refill's copies. It points into the
// record.
using SubjectKey = std::tuple<std::string_view, std::string_view, bool>;
inline SubjectKey subject_key(const DueRecord& record) {
  return {record.order_subject(), relayed_site(record), record.refill != 0};
}

// Whether D14 orders the two.
inline bool share_last_state(const TrackedRecord& one, const TrackedRecord& other) {
  return one.is_state && other.is_state && one.record.priority == other.record.priority &&
         subject_key(one.record) == subject_key(other.record);
}

// At a hub, it ends the names of lanes whose records keep their order, which so share none with other records.
inline constexpr std::string_view kOrderedLane = "\nordered";

// Copies always have a site, and share no lane with its new records.
inline LaneKey lane_at_site(LaneKind kind, std::string name, const DueRecord& record) {
  if (!relayed_site(record).empty()) name.append(" ").append(relayed_site(record));
  if (record.refill != 0) name.append("\ncopies");  // no subject or site has a line break
  if (!relayed_site(record).empty() && !record.shared_order.empty()) name.append(kOrderedLane);
  return {kind, std::move(name)};
}
inline LaneKey subject_lane(const DueRecord& record) {
  return lane_at_site(LaneKind::subject, record.order_subject() + (record.has_query_lane ? "\nquery" : ""), record);
}
// Looks up subject_lane() in a LaneMap.
template <typename Map>
auto find_subject(Map& map, const DueRecord& record) {
  if (map.empty()) return map.end();
  const bool is_named_by_subject = relayed_site(record).empty() && !record.has_query_lane;
  return is_named_by_subject ? map.find(LaneKeyView{LaneKind::subject, record.order_subject()})
                             : map.find(subject_lane(record));
}

// At a hub.
inline LaneKey ordinary_site_lane(const DueRecord& record) {
  if (record.refill != 0 || !record.shared_order.empty()) return lane_at_site(LaneKind::site, "", record);
  return {LaneKind::site, std::string(relayed_site(record))};
}
inline LaneKey site_lane(const DueRecord& record) {
  // A site's ordinary records never hold its alarms (D2).
  if (!relayed_site(record).empty())
    return is_urgent(record) ? lane_at_site(LaneKind::site, "urgent", record) : ordinary_site_lane(record);
  std::string site = site_named_by_key(record.key);
  if (site.empty() && record.former_site != nullptr) site = *record.former_site;
  return site.empty() ? LaneKey() : LaneKey{LaneKind::site, std::move(site)};
}
inline LaneKey size_lane(const DueRecord& record) {
  if (record.bytes < kLargeRecordBytes) return {};
  const auto size_class = (std::bit_width(record.bytes / kLargeRecordBytes) + 1) / 2;  // a factor of four each
  return lane_at_site(LaneKind::size, std::to_string(size_class), record);
}

}  // namespace holdfast
