#include "forwarder/uplink/uplinks.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "crypto/digest.h"
#include "forwarder/uplink/uplink_renames.h"

namespace holdfast {

double stagger_of(std::string_view site) {
  const auto digest = sha256(as_bytes(site));
  return static_cast<double>(ByteReader(digest).u32()) / std::numeric_limits<std::uint32_t>::max();
}

Uplinks::Uplinks(std::span<const UplinkConfig> uplinks, std::span<const TargetConfig> targets,
                 const UplinkEnvironment& environment)
    : renamed_(find_renamed_uplinks(uplinks, environment.files)) {
  std::map<std::string, std::vector<const Uplink*>> by_interface;
  std::vector<std::string> named_interfaces;
  for (const UplinkConfig& config : uplinks) {
    const UplinkOrigin origin{uplinks_.size(), renamed_.contains(config.name) ? renamed_.at(config.name) : ""};
    uplinks_.push_back(std::make_unique<Uplink>(config, environment, origin));
    if (config.interface.empty()) continue;
    by_interface[config.interface].push_back(uplinks_.back().get());
    named_interfaces.push_back(config.interface);
  }
  for (const auto& uplink : uplinks_) uplink->share_interface(by_interface[uplink->config().interface]);
  for (const TargetConfig& target : targets) {
    if (target.uplinks.empty()) continue;
    std::vector<Uplink*> listed;
    for (const std::string& name : target.uplinks) {
      listed.push_back(find(name));
      CHECK(listed.back() != nullptr);
    }
    links_[target.name] = std::make_shared<TargetLink>(target.name, std::move(listed), named_interfaces, environment,
                                                       target.factory && target.traits().compresses);
  }
}

Uplinks::~Uplinks() {
  for (const auto& [target, link] : links_) link->shut_down();
}

Uplink* Uplinks::find(std::string_view name) {
  const auto found = std::ranges::find_if(uplinks_, [&](const auto& uplink) { return uplink->config().name == name; });
  return found == uplinks_.end() ? nullptr : found->get();
}

std::shared_ptr<TargetLink> Uplinks::link_of(const std::string& target) {
  const auto found = links_.find(target);
  return found == links_.end() ? nullptr : found->second;
}

void Uplinks::monitor() {
  for (const auto& uplink : uplinks_) (void)uplink->access();  // reads its clocks and counters
  for (const auto& [target, link] : links_) link->monitor();
}

std::vector<UplinkStatus> Uplinks::status(const SpoolStatus& spool) {
  std::vector<UplinkStatus> all;
  for (const auto& uplink : uplinks_) {
    std::vector<std::string> targets;
    std::uint64_t records = 0;
    std::int64_t bytes = 0;
    for (const auto& [name, link] : links_) {
      if (std::ranges::count(link->uplink_names(), uplink->config().name) == 0) continue;
      targets.push_back(name);
      const auto stored = std::ranges::find(spool.targets, name, &TargetStatus::name);
      if (stored == spool.targets.end()) continue;
      records += stored->waiting_records;
      bytes += link->estimate(stored->waiting_bytes, stored->waiting_records);
    }
    UplinkStatus& status = all.emplace_back(uplink->status(bytes));
    status.targets = std::move(targets);
    status.backlog_records = records;
  }
  return all;
}

}  // namespace holdfast
