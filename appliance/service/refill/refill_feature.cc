// Joins refills to an open spool, and to the command table.

#include <algorithm>

#include "appliance/service/config/feature_registry.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/custody.h"
#include "appliance/service/refill/local_refills.h"
#include "appliance/service/status/status_answer.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

Result<std::shared_ptr<Feature>> open_refills(const FeatureContext& context) {
  const Config& config = context.config;
  Custody& custody = context.custody;
  auto refills =
      LocalRefills::open({config, *custody.spool, *custody.state_files, system_clock(config.appliance.trust_clock),
                          custody.router, custody.targets, custody.routes});
  if (!refills) return refills.error();
  custody.refills = std::move(*refills);
  return std::shared_ptr<Feature>(custody.refills);
}

Result<Json> refill_start(const Premises& premises, const Json& arguments) {
  return premises.refills != nullptr ? premises.refills->start(arguments) : nothing_is_kept();
}

// With `delivered_since`, a hub tells from when on its devices had sent it those records.
Result<Json> refill_list(const Premises& premises, const Json& arguments) {
  const ApplianceStatus status = premises.status();
  const Json all = status_answer(status);
  Json answer =
      Json::Fields{{"refills", all["refills"].list()}, {"kept_since", all["kept_since"]}, {"kept", all["kept"]}};
  const auto since = parse_time(arguments["delivered_since"].text());
  const std::string& name = arguments["target"].text();
  if (!since || std::ranges::count(status.spool.targets, name, &TargetStatus::name) == 0) return answer;
  const Result<TargetNumber> target = premises.spool.target_number(name);
  if (!target) return target.error();
  const DeliveryStart start = premises.spool.delivered_since(*target, Nanoseconds(*since));
  answer.set("arrived_since", format_time(start.arrived.count()));
  return answer;
}

Result<Json> refill_cancel(const Premises& premises, const Json& arguments) {
  if (premises.refills != nullptr) return premises.refills->cancel(arguments);
  return Json(Json::Fields{{"refills", Json::List()}});
}

constexpr Command kRefillCommands[] = {
    {"refill start", CommandEffect::changes, refill_start},
    {"refill list", CommandEffect::reads, refill_list},
    {"refill cancel", CommandEffect::changes, refill_cancel},
};

}  // namespace

FeatureType refill_feature() {
  return {.open = open_refills, .counts_losses = true, .commands = [] {
            return std::span<const Command>(kRefillCommands);
          }};
}

}  // namespace holdfast
