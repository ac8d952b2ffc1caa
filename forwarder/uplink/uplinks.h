// All uplinks of one configuration, and the link of each target that lists some. Threads: any.
#pragma once

#include <map>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "forwarder/target_type.h"
#include "forwarder/uplink/target_link.h"

namespace holdfast {

// A number from 0 to 1 that differs between devices and stays the same on each.
double stagger_of(std::string_view site);

class Uplinks {
 public:
  // A configuration without uplinks.
  Uplinks() = default;
  // Loads their state. The caller must hold the spool's lock, which also protects the state files.
  Uplinks(std::span<const UplinkConfig> uplinks, std::span<const TargetConfig> targets,
          const UplinkEnvironment& environment);
  // Saves what was spent. No target may be delivering.
  ~Uplinks();
  Uplinks(const Uplinks&) = delete;
  Uplinks& operator=(const Uplinks&) = delete;

  bool empty() const { return uplinks_.empty(); }
  // The former name of each uplink that took over another name's state, by its new name.
  const std::map<std::string, std::string>& renamed() const { return renamed_; }
  // Null if there is none of that name.
  Uplink* find(std::string_view name);
  // Null for a target without uplinks.
  std::shared_ptr<TargetLink> link_of(const std::string& target);

  // Call once a second while targets deliver.
  void monitor();
  std::vector<UplinkStatus> status(const SpoolStatus& spool);

 private:
  std::map<std::string, std::string> renamed_;
  std::vector<std::unique_ptr<Uplink>> uplinks_;
  std::map<std::string, std::shared_ptr<TargetLink>> links_;
};

}  // namespace holdfast
