#include "tests/delivery_sim/alerts.h"

#include "appliance/service/status/assessment.h"

namespace holdfast::sim {

std::string alert_codes(const World& world, std::size_t target, const ForwarderStatus& forwarder) {
  ApplianceStatus status;
  status.running = true;
  status.wall = world.timeline.wall();
  status.monotonic = world.timeline.monotonic();
  status.uptime = world.now() - world.started_at;
  status.targets.emplace_back().status = forwarder;
  TargetStatus& stored = status.spool.targets.emplace_back();
  stored.number = SpoolModel::number_of(target);
  stored.name = forwarder.target;
  stored.active = true;
  stored.waiting_records = status.spool.in_custody = world.spool.waiting(target).records;
  stored.waiting_bytes = world.spool.waiting(target).bytes;
  status.uplinks = world.uplinks->status(status.spool);
  std::string codes;
  const Assessment assessment = assess(status);
  for (const Alert& alert : assessment.alerts) codes.append(alert.code).append(" ");
  for (const Alert& wait : assessment.waits) {
    if (wait.severity != Health::ok) codes.append("link_down ");
  }
  return codes;
}

}  // namespace holdfast::sim
