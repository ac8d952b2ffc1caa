#include "spool/engine/state/told_floors.h"

#include <algorithm>
#include <set>

namespace holdfast {

void ToldFloors::note(const std::string& source, const StreamFloor& floor, Nanoseconds now) {
  Told& told = told_[source];
  told.floor = floor;
  told.acknowledged.reset();
  if (floor.acknowledged_ago) told.acknowledged = now - *floor.acknowledged_ago;
}

std::vector<std::string> ToldFloors::silent() const {
  std::multiset<std::string> silent(streams_.begin(), streams_.end());
  for (const auto& [source, told] : told_) {
    if (const auto one = silent.find(told.floor.stream); one != silent.end()) silent.erase(one);
  }
  return {silent.begin(), silent.end()};
}

std::map<std::string, PositionFloor> ToldFloors::positions() const {
  std::map<std::string, PositionFloor> floors;  // several sources may read one stream
  for (const auto& [source, told] : told_) {
    const PositionFloor floor{told.floor.below, told.floor.acknowledged};
    const auto known = floors.emplace(told.floor.stream, floor).first;
    known->second.gone = std::min(known->second.gone, floor.gone);
    known->second.acknowledged = std::min(known->second.acknowledged, floor.acknowledged);
  }
  for (const std::string& stream : silent()) {
    if (const auto known = floors.find(stream); known != floors.end()) known->second.gone.reset();
  }
  return floors;
}

Nanoseconds ToldFloors::ids_since() const {
  if (!silent().empty()) return Nanoseconds::min();
  Nanoseconds since = Nanoseconds::max();
  for (const auto& [source, told] : told_) since = std::min(since, told.acknowledged.value_or(Nanoseconds::min()));
  return since;
}

}  // namespace holdfast
