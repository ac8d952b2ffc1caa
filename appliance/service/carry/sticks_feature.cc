// Joins delivery by stick to an open spool, and to the command table.

#include "appliance/service/carry/carry_service.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/custody.h"

namespace holdfast {
namespace {

Result<std::shared_ptr<Feature>> open_sticks(const FeatureContext& context) {
  const Config& config = context.config;
  Custody& custody = context.custody;
  if (custody.reports == nullptr) return std::shared_ptr<Feature>();  // no target is a gateway
  custody.carry =
      std::make_shared<CarryService>(config, custody.targets, custody.sent, *custody.spool, *custody.state_files,
                                     system_clock(config.appliance.trust_clock), context.key, custody.losses.get(),
                                     custody.times, custody.reports.get());
  return std::shared_ptr<Feature>(custody.carry);
}

template <CarryStep step>
Result<Json> carry_step(const Premises& premises, const Json& arguments) {
  if (auto* service = find_feature<CarryService>(premises.features)) return service->run(premises, step, arguments);
  return Error{ErrorKind::invalid,
               "no target has type = \"gateway\", so nothing can be carried; see docs/guides/fleet/carry.md"};
}

constexpr Command kCarryCommands[] = {
    {"carry list", CommandEffect::reads, carry_step<CarryStep::list>},
    {"carry begin", CommandEffect::changes, carry_step<CarryStep::begin>},
    {"carry lookup", CommandEffect::changes, carry_step<CarryStep::lookup>},
    {"carry receipt", CommandEffect::changes, carry_step<CarryStep::receipt>},
    {"carry bundle", CommandEffect::changes, carry_step<CarryStep::bundle>},
    {"carry parts", CommandEffect::changes, carry_step<CarryStep::parts>},
    {"carry report", CommandEffect::changes, carry_step<CarryStep::report>},
    {"carry confirm", CommandEffect::changes, carry_step<CarryStep::confirm>},
    {.name = "carry store", .effect = CommandEffect::changes, .needs_service = true, .needs_gateway = true},
};

}  // namespace

FeatureType sticks_feature() {
  return {.open = open_sticks, .commands = [] { return std::span<const Command>(kCarryCommands); }};
}

}  // namespace holdfast
