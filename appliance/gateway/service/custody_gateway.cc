#include "appliance/gateway/service/custody_gateway.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include "appliance/base/alert_texts.h"
#include "appliance/base/worker.h"
#include "appliance/gateway/balance/report_balance.h"
#include "appliance/gateway/custody/bundle_source.h"
#include "appliance/gateway/devices/device_table.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/gateway/fleet/fleet_web.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/service/carried_messages.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/gateway/service/gateway_files.h"
#include "appliance/gateway/service/gateway_reload.h"
#include "appliance/gateway/status/custody_status.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/gateway/status/gateway_page.h"
#include "appliance/gateway/status/gateway_web.h"
#include "appliance/service/reload.h"
#include "appliance/service/status/device_report.h"
#include "appliance/service/subjects/subject_watch.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kFilesTick = std::chrono::milliseconds(100);  // a changed file is read within two
constexpr Nanoseconds kTransportsStartWithin = std::chrono::seconds(5), kTransportsPoll = std::chrono::milliseconds(5);
constexpr Nanoseconds kFleetAlertsLastPerDevice = std::chrono::milliseconds(1);  // finding them ranks all devices
constexpr Nanoseconds kPublishBalanceEvery = std::chrono::seconds(1);
// A large backlog must not delay a start or a stop.
constexpr Nanoseconds kFirstCensusWithin = std::chrono::seconds(1), kLastCensusWithin = std::chrono::milliseconds(500);
constexpr Nanoseconds kDeletionsShownWithin = std::chrono::seconds(5);

SiteReport site_report_of(const FleetEntry& entry, std::uint32_t hub) {
  if (!entry.report || !entry.report->health || entry.bound() == nullptr) return {};
  const DeviceHealth& health = *entry.report->health;
  SiteReport report{.made_at = made_at({health, entry.report->at, entry.report->by_stick}),
                    .arrived_until = entry.bound()->until,
                    .run = health.stamp ? health.stamp->run : 0};
  for (const std::string& code : health.holds) {
    if (code == kSilentNow || std::ranges::count(kBlockedSourceAlerts, AlertCode::find(code)) > 0)
      report.excused_until = Nanoseconds::max();
  }
  for (const HubEntry& other : entry.balance.hubs) {
    if (other.hub != hub) report.excused_until = std::max(report.excused_until, other.at);
  }
  return report;
}

// Tells a hub's list of subjects how far each site's records have arrived (U5 in appliance/service/subjects/RULES.md).
// Returns the number of overdue subjects of each site that has any. `hub` is this hub's id in the fleet's store.
std::map<std::string, std::uint64_t> follow_site_reports(SubjectWatch& subjects, const FleetService& fleet,
                                                         const DeviceTable& devices, std::uint32_t hub) {
  std::map<std::string, std::uint64_t> overdue = subjects.overdue_by_site();
  if (overdue.empty()) return overdue;
  std::map<std::string, SiteReport> latest;  // a site can have several keys
  for (const EnrolledDevice& device : devices.devices()) {
    if (!overdue.contains(device.site)) continue;
    const SiteReport report = site_report_of(fleet.find(device.key.fingerprint()), hub);
    if (SiteReport& known = latest[device.site]; report.made_at >= known.made_at) known = report;
  }
  for (const auto& [site, report] : latest) subjects.note_report(site, report);
  std::erase_if(overdue, [](const auto& site) { return site.second == 0; });
  if (devices.bad_lines() > 0) return overdue;  // one of them may be a site's
  // A site that was removed cannot end its alert.
  std::erase_if(overdue, [&](const auto& site) {
    const auto was_it = [&](const EnrolledDevice& device) { return device.was_named(site.first); };
    if (site.first.empty() || latest.contains(site.first) || std::ranges::any_of(devices.devices(), was_it))
      return false;
    return subjects.forget(Json::Fields{{"subject", ">"}, {"site", site.first}}).ok();
  });
  return overdue;
}

class CustodyGateway final : public ServiceExtension {
 public:
  LoadedConfig load(const std::string& file) override {
    loaded_.values = config_values(current_config_text(file));
    LoadedGatewayConfig& loaded = loaded_.loaded = load_gateway_config(file);
    const GatewayConfig& config = loaded.config;
    if (loaded.ok() && !config.takes_custody) loaded.errors.push_back(switch_needs_restart());
    check_gateway_can_start(loaded);
    if (loaded.ok()) {
      auto authenticator = Authenticator::create(config.key_files, config.devices);
      if (!authenticator) loaded.errors.push_back({config.lines.line, "gateway", authenticator.error().text});
      if (authenticator && !inbox_) prepare(file, std::move(*authenticator));
    }
    LoadedConfig result = common_part(loaded);
    // The source never changes, so a reload keeps it (S5).
    if (result.ok()) result.config.sources = {bundle_source_config(first(), inbox_)};
    return result;
  }

  void attach(Spool& spool) override {
    hub_ = static_cast<std::uint32_t>(spool.run().spool);
    balance_->attach(spool);
    copies_.attach(spool);
    discard_abandoned_copies(first().state_dir, copies_);
  }

  void follow_targets(std::function<std::vector<TargetView>()> views) override {
    copies_.follow_targets([views = std::move(views)] {
      HubDuplicates duplicates;
      for (TargetView& target : views()) duplicates.merge(target.status.duplicate_copies);
      return duplicates;
    });
  }

  // So that `holdfast fleet` is right while the gateway is stopped.
  void detach() override {
    gateway_->refills().save_duplicates();
    balance_->note_targets(false);
    if (ending_.stop_requested()) publish_within(kLastCensusWithin);
    balance_->detach();
    copies_.detach();
  }

  void start(Log& log) override {
    log_ = &log;
    log.info("gateway starting",
             {{"version", OwnWords{HOLDFAST_VERSION}}, {"name", ConfigName{first().appliance.site}}});
    files_ = std::make_unique<GatewayFiles>(first(), *authenticator_, log);
    carried_ = std::make_unique<CarriedMessages>(first().parts, *authenticator_, *files_, *inbox_);
    FleetOptions options = fleet_options(first());
    options.awaits_hub = true;
    fleet_ = std::make_unique<FleetService>(options, log);
    publish_within(kFirstCensusWithin);
    publisher_ = std::make_unique<Worker>("balance", [this] {
      balance_->publish(*fleet_, *authenticator_->devices(), ending_.get_token());
      return StepPause(kPublishBalanceEvery);
    });
    const RefillCustody custody{&copies_, std::bind_front(&HubBalance::loss_found_at, balance_.get())};
    gateway_ = std::make_unique<Gateway>(first(), *authenticator_, inbox_, *fleet_, log, custody);
    refresher_ = std::make_unique<Worker>("gateway files", [this] {
      files_->refresh(false);
      return StepPause(kFilesTick);
    });
    const Nanoseconds deadline = Progress::now() + kTransportsStartWithin;
    while (!gateway_->status().requests.attempted && Progress::now() < deadline)
      std::this_thread::sleep_for(kTransportsPoll);
  }

  void reloaded(Json& answer) override {
    const GatewayConfig& config = loaded_.loaded.config;
    inbox_->set_limits(config.spool.limits);
    gateway_->refills().reconfigure(config);
    if (const Result<void> used = files_->use(config); !used)
      log_->error("cannot read the gateway's files; keeping the previous ones", {{"error", used.error()}});
    std::vector<std::string> keys = keys_for_restart(first_.values, loaded_.values);
    std::erase_if(
        keys, [](const std::string& key) { return !key.starts_with("gateway.") && key != "appliance.trust_clock"; });
    answer.set("needs_restart", json_list(keys));
    const std::lock_guard lock(mutex_);
    needs_restart_ = fmt::format("{}", fmt::join(keys, ", "));
  }

  // An error must not delay a revocation.
  void reload_refused() override { files_->refresh(true); }

  Result<Json> store_carried(const Json& request) override { return carried_->receive(request); }

  // `alert clear` and `fleet --complete` read only the fleet's store.
  void publish_deletions() override { publish_within(kDeletionsShownWithin); }

  void stop() override {
    ending_.request_stop();
    publisher_->stop();
    carried_->stop();
    refresher_->stop();
    (void)gateway_->stop();
  }

  void finish() override {
    inbox_->close();  // its callbacks use the gateway
    (void)refresher_->ended_by(Progress::now() + kSyncBound);
    (void)publisher_->ended_by(Progress::now() + kSyncBound);
    gateway_.reset();
    fleet_.reset();
  }

  bool is_hung() const override { return gateway_->is_hung(); }

  std::vector<Alert> alerts(const ApplianceStatus& status) override {
    const auto works = [](const TargetView& target) {
      const ForwarderState state = target.status.state;
      return (state == ForwarderState::idle || state == ForwarderState::flowing) && target.status.reached &&
             *target.status.window.code == '\0' && !target.hung;
    };
    balance_->note_targets(!ending_.stop_requested() && std::ranges::all_of(status.targets, works));
    GatewayStatus gateway = gateway_->status();
    std::vector<Alert> all = std::move(gateway.alerts);
    if (auto alert = inbox_->alert()) all.push_back(*std::move(alert));
    if (auto alert = balance_->alert()) all.push_back(*std::move(alert));
    const std::lock_guard lock(mutex_);
    if (!needs_restart_.empty()) all.push_back(restart_needed_alert(needs_restart_));
    if (Progress::now() >= fleet_alerts_until_) {
      GatewayStatus bare;
      bare.has_custody = true;
      bare.lacks_time = gateway.lacks_time;
      bare.uptime = status.monotonic;  // the clock on which a service's alerts start
      fleet_alerts_ = assess_gateway(std::move(bare), gateway_->fleet_view()).alerts;
      fleet_alerts_until_ = Progress::now() + kFleetAlertsLastPerDevice * static_cast<std::int64_t>(gateway.devices);
    }
    for (const Alert& alert : fleet_alerts_) {
      const auto is_same = [&](const Alert& one) { return one.is_like(alert); };
      if (alert.code == "gateway_clock_untrusted" && std::ranges::any_of(all, is_same)) continue;
      Alert& added = all.emplace_back(alert);
      if (added.cause == refusal_code(Refusal::gateway_busy).code)
        added.action = "resolve any alert about the spool or the quarantine. The devices then retry by themselves";
    }
    for (Alert& alert : all) {
      if (alert.safety.empty()) alert.safety = kKeptUntilStored;
    }
    silent_targets_.add_alerts(status, all);
    return all;
  }

  void note_sites(const Features& features) override {
    if (auto* subjects = find_feature<SubjectWatch>(features))
      balance_->note_silent_subjects(follow_site_reports(*subjects, *fleet_, *authenticator_->devices(), hub_));
  }

  void add_status_fields(const ApplianceStatus& status, Json& answer) const override {
    const auto claims = PendingClaims(first().state_dir).read(*authenticator_->devices());
    add_gateway_fields(with_custody(gateway_->status(), status), claims ? claims->size() : 0, answer);
    answer.set("config", file_);
  }

  Html page_sections(const ApplianceStatus& status) const override {
    const FleetView fleet = gateway_->fleet_view();
    return custody_sections(with_custody(gateway_->status(), status), fleet,
                            gateway_details(*gateway_, first(), *authenticator_, fleet));
  }

  std::string metrics(const ApplianceStatus& status) const override {
    return gateway_metrics(status.configured_site, with_custody(gateway_->status(), status)) +
           fleet_metrics(gateway_->fleet_view());
  }

  std::vector<std::string> not_ready() const override { return why_not_receiving(gateway_->status()); }

 private:
  const GatewayConfig& first() const { return first_.loaded.config; }

  void prepare(const std::string& file, std::unique_ptr<Authenticator> authenticator) {
    std::error_code ignored;
    file_ = std::filesystem::absolute(file, ignored);
    first_ = loaded_;
    authenticator_ = std::move(authenticator);
    balance_ = std::make_unique<HubBalance>(custody_directory(first()));
    inbox_ = std::make_shared<BundleInbox>(first().spool.limits, balance_.get());
  }

  void publish_within(Nanoseconds limit) { balance_->publish_within(*fleet_, *authenticator_->devices(), limit); }

  std::string file_;
  GatewayFile first_, loaded_;
  Log* log_ = nullptr;
  std::uint32_t hub_ = 0;
  std::unique_ptr<Authenticator> authenticator_;
  std::unique_ptr<HubBalance> balance_;
  HubCopies copies_;
  std::shared_ptr<BundleInbox> inbox_;
  std::unique_ptr<GatewayFiles> files_;
  std::unique_ptr<CarriedMessages> carried_;
  std::unique_ptr<FleetService> fleet_;
  std::unique_ptr<Gateway> gateway_;
  std::unique_ptr<Worker> refresher_, publisher_;
  std::stop_source ending_;

  std::mutex mutex_;  // guards the rest
  std::string needs_restart_;
  std::vector<Alert> fleet_alerts_;
  Nanoseconds fleet_alerts_until_{0};
  SilentTargets silent_targets_;
};

}  // namespace

std::unique_ptr<ServiceExtension> make_custody_gateway() {
  return std::make_unique<CustodyGateway>();
}

}  // namespace holdfast
