// At a hub: the sites whose records have failed since the target last accepted one of theirs (D3). Pure.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "forwarder/delivery/backlog/lane_key.h"

namespace holdfast {

class FailingSites {
 public:
  // The site with the lowest number is tested next. Zero if it is not failing, or is this appliance's own.
  std::uint64_t turn_of(const DueRecord& record) const {
    const auto found = sites_.find(relayed_site(record));
    return found == sites_.end() ? 0 : found->second.turn;
  }
  void note_accepted(const DueRecord& record) {
    if (const auto found = sites_.find(relayed_site(record)); found != sites_.end()) sites_.erase(found);
  }
  void note_failure(const DueRecord& record) {
    if (!relayed_site(record).empty()) entry_of(record).turn = ++failures_;
  }
  // What count_lane() would return.
  std::uint32_t lanes_with(const DueRecord& record, const LaneKey& lane) const {
    const auto found = sites_.find(relayed_site(record));
    return found == sites_.end() ? 1 : found->second.lanes + (found->second.last_lane != lane ? 1 : 0);
  }
  // Returns about how many of the site's lanes have failed at a first attempt.
  std::uint32_t count_lane(const DueRecord& record, const LaneKey& lane) {
    Site& site = entry_of(record);
    if (std::exchange(site.last_lane, lane) != lane) ++site.lanes;
    return site.lanes;
  }

 private:
  struct Site {
    std::uint64_t turn = 0;
    std::uint32_t lanes = 0;
    LaneKey last_lane;
  };
  static constexpr std::size_t kMostSites = 1024;  // with more, the target is at fault

  Site& entry_of(const DueRecord& record) {
    if (sites_.size() >= kMostSites && !sites_.contains(relayed_site(record)))
      sites_.erase(std::ranges::min_element(sites_, {}, [](const auto& entry) { return entry.second.turn; }));
    return sites_[std::string(relayed_site(record))];
  }

  std::map<std::string, Site, std::less<>> sites_;
  std::uint64_t failures_ = 0;
};

}  // namespace holdfast
