#include "appliance/service/control/alert_commands.h"

#include "appliance/service/status/loss_store.h"
#include "appliance/service/status/status_answer.h"

namespace holdfast {

Result<Json> clear_loss_alerts(const Premises& premises, const Json& arguments) {
  if (!arguments["site"].is_null())
    return Error{ErrorKind::invalid, "--site is for a gateway; omit it, or give the gateway's file with --config"};
  const Json& code = arguments["code"];
  if (!code.is_null() && AlertCode::find(code.text()).type().effect != DataEffect::loss) {
    std::string text = "only a loss alert can be cleared, because the others end with their cause; name one of:";
    for (const AlertType& type : kAlertTypes) {
      if (type.effect == DataEffect::loss && type.group != AlertGroup::gateway) text.append(" ").append(type.code);
    }
    return Error{ErrorKind::invalid, text};
  }
  if (premises.losses == nullptr)
    return Error{ErrorKind::unavailable, "cannot open the state directory; check its permissions"};
  const ApplianceStatus status = premises.status();  // notes the latest losses
  const auto cleared = premises.losses->clear(code.text());
  if (!cleared) return cleared.error();
  return Json(Json::Fields{{"cleared", alerts_answer(*cleared, status.monotonic)}});
}

}  // namespace holdfast
