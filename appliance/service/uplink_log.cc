#include "appliance/service/uplink_log.h"

#include "appliance/service/status/uplink_answer.h"
#include "appliance/service/status/uplink_text.h"

namespace holdfast {

void UplinkLog::note(const ApplianceStatus& status) {
  for (const UplinkStatus& uplink : status.uplinks) {
    const std::pair now(uplink.state, uplink.reason);
    const auto [entry, is_new] = logged_.try_emplace(uplink.name, now);
    if (!is_new && std::exchange(entry->second, now) == now) continue;
    const std::string condition = uplink_condition_text(uplink_answer(uplink, status.wall));
    log_.info("uplink", {{"name", ConfigName{uplink.name}}, {"state", OwnWords{condition}}});
  }
}

}  // namespace holdfast
