// What the parts of one run share.
#pragma once

#include "forwarder/uplink/uplinks.h"
#include "tests/delivery_sim/journal.h"
#include "tests/delivery_sim/link.h"
#include "tests/delivery_sim/spool_model.h"

namespace holdfast::sim {

struct World {
  const Scenario& scenario;
  Journal& journal;
  Timeline& timeline;
  Link& link;
  SpoolModel& spool;
  std::optional<UplinkConfig> config = scenario.uplink;
  std::unique_ptr<Uplinks> uplinks{};  // null while the device is down
  UplinkStatus uplink{};               // as of read_uplink(); always open if there is none
  Nanoseconds started_at{0}, monitored_at{-1s};
  Nanoseconds disturbed_at{-1h};     // the link's speed or the upstream's latency last changed
  Nanoseconds clock_changed_at{-1};  // also by a restart
  std::array<Amount, 2> in_flight{};

  // The budget's current period, as the link saw it. A restart or a kick begins a new one.
  struct Period {
    int number = 0;
    Nanoseconds began{0};
    double wasted = 0;            // by all failed attempts
    double further_attempts = 0;  // by those that count against the share for retries
  } period{};

  Nanoseconds now() const { return timeline.now(); }
  const Budget* budget() const { return config && config->budget ? &*config->budget : nullptr; }
  Nanoseconds next_arrival() const {
    return spool.next_sequence() > scenario.records.size() ? kNever : scenario.record(spool.next_sequence()).at;
  }
  void begin_period() { period = {period.number + 1, now()}; }

  void read_uplink() {
    if (!uplinks || !config) return;
    const std::optional<BudgetStatus> before = uplink.budget;
    uplink = uplinks->find(config->name)->status();
    const std::optional<BudgetStatus>& after = uplink.budget;
    if (before && after && (after->spent < before->spent || after->renews_in > before->renews_in)) begin_period();
  }
  // The appliance does this once a second.
  void monitor() {
    if (now() - monitored_at < 1s) return;
    monitored_at = now();
    uplinks->monitor();
    read_uplink();
  }
};

}  // namespace holdfast::sim
