#include "appliance/service/status/watch.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>

namespace holdfast {
namespace {

bool has_code(const Alert& alert, std::initializer_list<std::string_view> codes) {
  return std::ranges::find(codes, alert.code) != codes.end();
}

// Whether `other` prevents holdfast from seeing that `alert` is resolved: without a connection, for example, nobody
// knows whether the stream is still missing.
bool hides(const Alert& other, const Alert& alert) {
  if (other.about != alert.about) return false;
  if (has_code(other, {"source_not_connected", "source_on_hold", "source_hung"}))
    return alert.code.starts_with("source_") &&
           !has_code(alert, {"source_not_connected", "source_hung"});
  return has_code(other, {"target_on_hold", "target_held", "target_hung"}) &&
         has_code(alert,
                  {"target_on_hold", "target_not_reached", "target_not_ready", "target_at_risk", "lane_on_hold"});
}

}  // namespace

Watch::Changes Watch::look(Nanoseconds now, const std::vector<Alert>& attentions) {
  const std::lock_guard lock(mutex_);
  Changes changes;
  std::map<std::pair<std::string_view, std::string>, int> alike;
  for (auto& [name, known] : known_) known.still = false;
  for (const Alert& one : attentions) {
    const std::string subject = one.about + '/' + one.hub_target;
    const auto [place, fresh] = known_.try_emplace({one.code, subject, alike[{one.code, subject}]++});
    Known& known = place->second;
    if (fresh) known.since = now;
    // Among several alike, a new cause can take the position of one that was logged.
    const auto is_alike = [&](const Alert& other) { return other.is_like(one) && other.hub_target == one.hub_target; };
    if (known.attention.cause != one.cause && std::ranges::count_if(attentions, is_alike) > 1) known.told = Health::ok;
    known.attention = one;
    known.still = true;
    if (known.told >= one.severity || now - known.since < delay_) continue;
    known.told = one.severity;
    changes.began.push_back(one);
  }
  for (auto& entry : known_) {
    Known& known = entry.second;
    if (known.told == Health::ok || known.still) continue;
    known.still = std::ranges::any_of(attentions, [&](const Alert& other) { return hides(other, known.attention); });
    if (!known.still) changes.ended.push_back(known.attention);
  }
  std::erase_if(known_, [](const auto& entry) { return !entry.second.still; });
  return changes;
}

std::vector<Alert> Watch::present() const {
  const std::lock_guard lock(mutex_);
  std::vector<Alert> alerts;
  for (const auto& [name, known] : known_) alerts.push_back(known.attention);
  return alerts;
}

void add_starts(std::vector<Alert>& alerts, const std::vector<Alert>& earlier, Nanoseconds now) {
  for (Alert& alert : alerts) {
    const auto known = std::ranges::find_if(earlier, [&](const Alert& one) { return one.is_like(alert); });
    if (!alert.since) alert.since = known == earlier.end() ? now : known->since;
  }
}

}  // namespace holdfast
