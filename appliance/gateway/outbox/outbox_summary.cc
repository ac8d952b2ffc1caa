#include "appliance/gateway/outbox/outbox_summary.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/gateway/outbox/outbox.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/service/status/status_text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostSitesInAlert = 3;
constexpr Nanoseconds kClearLockLimit = std::chrono::minutes(1);

}  // namespace

bool OutboxSummary::refresh(const std::string& only_site) {
  error_.clear();
  const Result<bool> has_changed = read(only_site);
  if (!has_changed) error_ = has_changed.error().text;
  return has_changed && *has_changed;
}

Result<bool> OutboxSummary::read(const std::string& only_site) {
  const auto files = open_outbox_directory(state_dir_);
  if (!files) return files.error();
  if (!*files) return !std::exchange(sites_, {}).empty();
  const Outbox outbox(**files, clock_, Nanoseconds(0));
  const auto names = only_site.empty() ? outbox.sites() : std::vector{only_site};
  if (!names) return names.error();
  bool has_changed =
      std::erase_if(sites_, [&](const auto& site) { return !std::ranges::binary_search(*names, site.first); }) > 0;
  const Nanoseconds now = clock_.wall().since_1970;
  for (const std::string& name : *names) {
    Site& site = sites_[name];
    const FileStamp stamp = file_stamp(outbox_path(state_dir_) + '/' + site_file_name(name));
    if (stamp == site.stamp && now < site.next_change) continue;
    const auto messages = outbox.read(name);
    if (!messages) {
      error_ = messages.error().text;
      continue;
    }
    const auto count = [&](auto is_counted) {
      return static_cast<std::uint32_t>(std::ranges::count_if(messages->entries, is_counted));
    };
    site = {stamp,
            messages->next_change(),
            count(&OutboxEntry::is_waiting),
            count(&OutboxEntry::raises_alert),
            static_cast<std::uint32_t>(messages->damaged),
            count(&OutboxEntry::waits_on_device)};
    has_changed = true;
  }
  return has_changed;
}

// "3 messages (pump-1: 2, pump-7: 1)"; empty if there are none.
std::string OutboxSummary::sites_text(std::uint32_t Site::* count, const IsEnrolled& is_left_out) const {
  std::uint64_t messages = 0, sites = 0;
  std::string named;
  for (const auto& [name, site] : sites_) {
    if (site.*count == 0 || (is_left_out && is_left_out(name))) continue;
    messages += site.*count;
    if (++sites <= kMostSitesInAlert)
      named += fmt::format("{}{}: {}", sites > 1 ? ", " : "", name, count_text(site.*count));
  }
  if (sites > kMostSitesInAlert) named += ", and " + counted(sites - kMostSitesInAlert, "more site");
  return messages == 0 ? "" : fmt::format("{} ({})", counted(messages, "message"), named);
}

std::vector<Alert> OutboxSummary::alerts(const IsEnrolled& is_enrolled) const {
  constexpr const char* kAction =
      "see `holdfast outbox list`, and send again what is still needed. `holdfast alert clear` ends this alert";
  std::vector<Alert> alerts;
  if (const std::string text = sites_text(&Site::undelivered); !text.empty())
    alerts.push_back({kOutboxUndelivered, "", text + " for devices failed or expired, or were refused or not confirmed",
                      kAction, Health::attention, false, "they will not be sent again"});
  if (const std::string text = is_enrolled ? sites_text(&Site::waiting, is_enrolled) : ""; !text.empty()) {
    const std::string problem = "sites that are not enrolled have " + text + " waiting";
    if (alerts.empty()) {
      alerts.push_back({kOutboxUndelivered, "", problem, "enrol the sites, or run `holdfast outbox cancel SITE ID`",
                        Health::attention, false, "the next device of such a name would get them"});
    } else {
      alerts.back().problem += ". Also, " + problem;
    }
  }
  if (!error_.empty()) {
    alerts.push_back({kOutboxDamaged, "", "the outbox cannot be read: " + error_,
                      "correct the owner and mode of " + outbox_path(state_dir_) + ", or check the disk",
                      Health::attention, false, "messages for devices may not be sent"});
  } else if (const std::string text = sites_text(&Site::damaged); !text.empty()) {
    alerts.push_back({kOutboxDamaged, "", "files of the outbox are damaged, which affects about " + text,
                      std::string("check the disk, ") + kAction, Health::attention, false, "other messages are sent"});
  }
  return alerts;
}

void OutboxSummary::add_to(FleetView& view) const {
  for (FleetRow& row : view.rows) {
    const auto found = sites_.find(row.site);
    if (found != sites_.end()) row.outbox_waiting = found->second.waiting;
    if (found != sites_.end()) row.messages_on_device = found->second.on_device;
    if (found == sites_.end() && !error_.empty()) row.outbox_waiting.reset();
  }
}

Result<std::vector<Alert>> clear_outbox_alerts(const std::string& state_dir, std::string_view code,
                                               const std::string& site) {
  const OutboxOwnerScope owner(state_dir);
  if (!owner.result()) return owner.result().error();
  const auto files = open_outbox_directory(state_dir);
  // Other alerts can be cleared without access to the state directory.
  if (!files && !code.empty()) return files.error();
  if (!files || !*files) return std::vector<Alert>();
  OutboxSummary summary(state_dir, system_clock());
  summary.refresh(site);
  std::vector<Alert> alerts = summary.alerts();
  std::erase_if(alerts, [code](const Alert& alert) { return !code.empty() && alert.code != code; });
  if (alerts.empty()) return alerts;
  HOLDFAST_TRY(check_may_change_outbox(state_dir));
  Outbox outbox(**files, system_clock(), kClearLockLimit);
  const auto sites = site.empty() ? outbox.sites() : std::vector{site};
  if (!sites) return sites.error();
  HOLDFAST_TRY(outbox.clear(*sites, code != kOutboxDamaged, code != kOutboxUndelivered));
  for (Alert& alert : alerts) alert.action.clear();
  return alerts;
}

}  // namespace holdfast
