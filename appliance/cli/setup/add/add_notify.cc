#include "appliance/cli/setup/add/add_notify.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/cli/setup/add/existing_parts.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/cli/setup/init_notify.h"
#include "appliance/service/notify/notify_settings.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Returns whether it has changed anything. The lines of a former URL are deleted, because they hold a secret.
bool set_notify_keys(const ConfigDocument::Section& section, const PlannedNotify& planned, ConfigDocument& document) {
  bool has_changed = false;
  std::vector<const char*> outdated;
  if (!planned.url.empty()) outdated.push_back("url");
  if (!planned.url.empty() && planned.from.empty()) outdated.insert(outdated.end(), {"from", "to"});
  if (!planned.heartbeat_url.empty()) outdated.push_back("heartbeat_url");
  for (const char* key : outdated) {
    const ConfigDocument::Entry* entry = section.find(key);
    if (entry != nullptr) document.replace(entry->lines, "");
    has_changed = has_changed || entry != nullptr;
  }
  std::string lines;
  for (const auto& [key, value] : notify_keys(planned)) {
    const ConfigDocument::Entry* entry = section.find(key);
    if (entry == nullptr) {
      lines += fmt::format("{} = {}\n", key, value);
      continue;
    }
    std::string compact = value;
    std::erase(compact, ' ');
    // The host says nothing about a format that the owner has chosen for a server of their own.
    const bool keeps_json = key == "format" && planned.format == "text" && planned.from.empty() &&
                            equal_ignoring_case(section.text_of(key), "json");
    if (entry->value == compact || keeps_json) continue;
    document.replace(entry->written_value, value);
    has_changed = true;
  }
  if (!lines.empty()) document.insert_after(section, lines);
  return has_changed || !lines.empty();
}

}  // namespace

void add_notifications(const Config& config, ConfigDocument& document, Addition& addition) {
  const PlannedNotify& planned = addition.plan.notify;
  if (planned.url.empty() && planned.heartbeat_url.empty()) return;
  choose_notify_file_names(addition.plan);
  NotifyKeys keys = notify_keys(planned);
  std::vector<std::string> uplinks(notify_settings(config) != nullptr ? 0 : config.uplinks.size());
  for (std::size_t index = 0; index < uplinks.size(); ++index) uplinks[index] = config.uplinks[index].name;
  if (!uplinks.empty()) keys.emplace_back("uplinks", string_list(uplinks));
  addition.lines += notify_text(keys);
  const std::vector<const ConfigDocument::Section*> sections = document.sections("notify");
  if (notify_settings(config) == nullptr) {
    document.append(notify_text(keys));
  } else if (sections.empty()) {
    if (addition.obstacle.empty()) addition.obstacle = "`notify` is not written as a [notify] section";
  } else if (!set_notify_keys(*sections.front(), planned, document)) {
    return;
  }
  if (!planned.url.empty()) addition.summary += fmt::format("Messages go to the URL in {}.\n", planned.url_file);
  if (!planned.heartbeat_url.empty())
    addition.summary += fmt::format("Heartbeats go to the URL in {}.\n", planned.heartbeat_file);
  if (!uplinks.empty())
    addition.summary += fmt::format("They may use these uplinks, within their limits: {}.\n", join_each(uplinks, ", "));
  addition.summary += "Try them with `holdfast notify test`.\n";
}

}  // namespace holdfast
