#include "appliance/service/status/refill_answer.h"

#include <fmt/format.h>

#include <charconv>

#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {

std::string refill_id_text(RefillId id) {
  return fmt::format("{:016x}", id);
}

std::optional<RefillId> parse_refill_id(std::string_view text) {
  RefillId id = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), id, 16);
  return error == std::errc() && end == text.end() && id != 0 ? std::optional(id) : std::nullopt;
}

std::string kept_reach_text(const KeptStatus& kept) {
  if (!kept.since)
    return kept.horizon ? "cannot tell how far back it can refill without a synchronised clock"
                        : "can refill records since its first delivery";
  return "can refill records since " +
         wall_text(Nanoseconds(std::chrono::ceil<std::chrono::seconds>(*kept.since)).count());
}

Json refill_json(const RefillStatus& refill) {
  constexpr std::array kWaits{"", "queue", "budget", "space"};
  std::string detail = refill.detail;
  if (refill.is_unchecked)
    detail += fmt::format("{}the target took {} of the copies as already there, which holdfast could not check",
                          detail.empty() ? "" : "; ", count_text(refill.already_there.value_or(0)));
  return Json::Fields{
      {"id", refill_id_text(refill.id)},
      {"site", refill.site},
      {"targets", json_list(refill.targets)},
      {"state", refill_state_name(refill.state)},
      {"sent", refill.sent},
      {"total", refill.total ? Json(*refill.total) : Json()},
      {"already_there", refill.already_there ? Json(*refill.already_there) : Json()},
      {"since", format_time(refill.period.since.count())},
      {"until", refill.period.until == Nanoseconds::max() ? Json() : Json(format_time(refill.period.until.count()))},
      {"by_delivery", refill.period.by_delivery},
      {"replaces", is_replacing(refill.id)},
      {"unchecked", refill.is_unchecked},
      {"only_too_early", refill.is_only_too_early},
      {"from_hub", refill.is_from_hub},
      {"wait", kWaits.at(static_cast<std::size_t>(refill.wait))},
      {"detail", detail}};
}

bool is_open_refill(const Json& refill) {
  const std::string& state = refill["state"].text();
  return state == refill_state_name(RefillState::waiting) || state == refill_state_name(RefillState::sending);
}

std::string refill_progress_text(const Json& refill) {
  std::string text = count_text(refill["sent"].count());
  if (!refill["total"].is_null()) text += " of " + count_text(refill["total"].count());
  text += " sent";
  if (const std::uint64_t known = refill["already_there"].count(); known > 0)
    text += fmt::format(", {} already there", count_text(known));
  return text;
}

}  // namespace holdfast
