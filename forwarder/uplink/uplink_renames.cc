#include "forwarder/uplink/uplink_renames.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "forwarder/uplink/uplink_store.h"

namespace holdfast {
namespace {

struct FormerUplink {
  UplinkStore store;
  UplinkRecord record;
};

std::map<std::string, FormerUplink> former_uplinks(std::span<const UplinkConfig> uplinks, FileSystem& files,
                                                   const std::vector<std::string>& stored) {
  std::map<std::string, FormerUplink> former;
  for (const std::string& name : stored) {
    if (std::ranges::count(uplinks, name, &UplinkConfig::name) > 0) continue;
    UplinkStore store(files, name);
    const auto loaded = store.load();
    const std::optional<UplinkRecord> record = loaded ? *loaded : std::nullopt;
    if (record && !record->removed) former.emplace(name, FormerUplink{store, *record});
  }
  return former;
}

}  // namespace

std::map<std::string, std::string> find_renamed_uplinks(std::span<const UplinkConfig> uplinks, FileSystem& files) {
  const std::vector<std::string> stored = stored_uplinks(files);
  std::map<std::string, FormerUplink> former = former_uplinks(uplinks, files, stored);
  // Sorted, the likeliest pair is first. Where nothing else decides, a closed uplink stays closed.
  std::vector<std::tuple<bool, bool, bool, std::string, std::string>> pairs;
  for (std::size_t position = 0; position < uplinks.size(); ++position) {
    const UplinkConfig& config = uplinks[position];
    if (std::ranges::count(stored, config.name) > 0) continue;
    for (const auto& [name, uplink] : former) {
      const bool other_interface = uplink.record.interface != config.interface;
      if (other_interface && !uplink.record.interface.empty() && !config.interface.empty()) continue;
      pairs.emplace_back(other_interface, uplink.record.position != position, !uplink.record.closed, config.name, name);
    }
  }
  std::ranges::sort(pairs);
  std::map<std::string, std::string> renamed;
  for (const auto& [other_interface, other_position, open, name, former_name] : pairs) {
    if (!renamed.contains(name) && former.erase(former_name) > 0) renamed.emplace(name, former_name);
  }
  for (auto& [name, uplink] : former) {
    uplink.record.removed = true;
    (void)uplink.store.save(uplink.record);  // tried again at the next start
  }
  return renamed;
}

}  // namespace holdfast
