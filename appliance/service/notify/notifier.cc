// The notifier's thread: it sends what the policy finds due, and saves the state. The callers' threads only take a lock
// that is never held across a request or a write (N4).
#include "appliance/service/notify/notifier.h"

#include <atomic>
#include <functional>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/base/worker.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/custody.h"
#include "appliance/service/notify/notify_sender.h"
#include "forwarder/uplink/uplinks.h"

namespace holdfast {

class TargetLink;

namespace {

// A request that is abandoned may have arrived, and would then be repeated after the restart.
constexpr Nanoseconds kFinishRequestWithin = std::chrono::seconds(1);
constexpr Nanoseconds kUntilWoken = std::chrono::hours(24);

constexpr std::int64_t kNotifyRequestBytes = 3000;  // beside its connection

// Runs a request within the hours, the rate and the budget of the uplinks that [notify] lists (N6).
//
// Threads: one at a time.
class NotifyLink {
 public:
  using Request = std::function<SendResult(const GoOn&)>;

  // What `context` refers to outlives it.
  NotifyLink(const Config& config, const NotifierContext& context);

  // Nothing if no uplink allows it now, which is not a failure.
  std::optional<SendResult> run(const Request& request, const GoOn& go_on);
  // Of the last request.
  bool was_metered() const { return was_metered_; }

 private:
  bool pay(const GoOn& go_on);

  const Nanoseconds longest_wait_;
  std::shared_ptr<TargetLink> link_;  // null without uplinks
  bool was_metered_ = false;
};

NotifyLink::NotifyLink(const Config& config, const NotifierContext& context)
    : longest_wait_(notify_settings(config)->timeout) {
  if (notify_settings(config)->uplinks.empty() || context.uplinks == nullptr || context.state == nullptr) return;
  std::vector<Uplink*> uplinks(notify_settings(config)->uplinks.size());
  std::ranges::transform(notify_settings(config)->uplinks, uplinks.begin(),
                         [&](const std::string& name) { return context.uplinks->find(name); });
  std::erase(uplinks, nullptr);
  std::vector<std::string> interfaces;
  for (const UplinkConfig& uplink : config.uplinks) {
    if (!uplink.interface.empty()) interfaces.push_back(uplink.interface);
  }
  const UplinkEnvironment environment{*context.state, system_clock(), system_network()};
  link_ = std::make_shared<TargetLink>("[notify]", std::move(uplinks), std::move(interfaces), environment, false);
}

// It waits for its turn under the rate, but not for the budget.
bool NotifyLink::pay(const GoOn& go_on) {
  constexpr Nanoseconds kPoll = std::chrono::milliseconds(100);
  for (const Nanoseconds deadline = Progress::now() + longest_wait_; Progress::now() < deadline && go_on();) {
    const std::optional<Nanoseconds> wait = link_->begin_download(kNotifyRequestBytes);
    if (!wait || *wait == Nanoseconds::max()) return false;
    if (*wait == Nanoseconds(0)) return true;
    std::this_thread::sleep_for(std::min(*wait, kPoll));
  }
  return false;
}

std::optional<SendResult> NotifyLink::run(const Request& request, const GoOn& go_on) {
  if (!link_) return request(go_on);
  // The first attempt may only reveal which uplink carries the route to the server.
  for (int attempt = 0; attempt < 2; ++attempt) {
    const LinkChoice choice = link_->choose();
    if (choice.uplink == nullptr) break;
    link_->use(choice.uplink);
    if (!pay(go_on)) break;
    was_metered_ = choice.access.metered;
    const ConnectScope scope(link_);
    SendResult result = request([&] {
      link_->monitor();
      return go_on();
    });
    link_->end_download(kNotifyRequestBytes);
    const bool was_denied = !result.failure.text.empty() && link_->denied_connection();
    link_->disconnected();
    if (!was_denied || attempt > 0) return result;
  }
  return std::nullopt;
}

ClockReading read_clocks(const Clock& clock) {
  static const std::string boot_id = system_boot_id();
  return {boot_id, clock.monotonic(), clock.wall()};
}

class ThreadedNotifier final : public Notifier {
 public:
  ThreadedNotifier(const Config& config, const NotifierContext& context)
      : config_(*notify_settings(config)),
        site_(config.appliance.site),
        clock_(system_clock(config.appliance.trust_clock)),
        log_(context.log),
        link_(config, context),
        timer_(read_clocks(clock_)) {
    const bool is_gateway = config.takes_custody || context.uplinks == nullptr;
    if (context.state != nullptr) file_.emplace(*context.state, context.file, is_gateway);
    auto saved = file_ ? file_->load() : std::nullopt;
    const Nanoseconds stop = saved ? timer_.resume(saved->at, config_.after) : Nanoseconds(0);
    policy_.emplace(config_, saved ? std::move(saved->state) : NotifyState(), stop);
  }
  ~ThreadedNotifier() override { (void)stop(Progress::now() + kSyncBound); }
  ThreadedNotifier(const ThreadedNotifier&) = delete;
  ThreadedNotifier& operator=(const ThreadedNotifier&) = delete;

  void use_log(Log& log) override { log_ = &log; }

  void complete_status(ApplianceStatus& status) override { status.feature_faults = alerts(); }

  void note_alerts(const std::vector<Alert>& alerts, const ApplianceStatus& status) override {
    const std::lock_guard lock(mutex_);
    is_in_service_ = true;
    update(alerts, status, Occasion::running);
    if (policy_->needs_saving() || policy_->is_heartbeat_due(Occasion::running) ||
        policy_->due_message(Occasion::running))
      wake();
  }

  void end_sync(const ApplianceStatus& status, bool has_succeeded) override {
    const std::lock_guard lock(mutex_);
    update(attentions(status), status, Occasion::end_of_sync);
    ++syncs_begun_;
    sync_succeeded_ = sync_succeeded_ || has_succeeded;
    wake();
  }

  bool is_ending_sync() const override {
    const std::lock_guard lock(mutex_);
    return !is_stopping_ && syncs_ended_ < syncs_begun_;
  }

  std::vector<Alert> alerts() const override {
    const std::lock_guard lock(mutex_);
    const NotifyState& state = policy_->state();
    std::vector<Alert> alerts;
    for (const auto& [what, failure] :
         {std::pair("message", &state.message_failure), std::pair("heartbeat", &state.heartbeat_failure)}) {
      if (!failure->text.empty()) alerts.push_back(notify_failed_alert(what, failure->text, failure->is_outage));
    }
    return alerts;
  }

  bool stop(Nanoseconds deadline) override {
    std::unique_lock lock(mutex_);
    if (!std::exchange(is_stopping_, true)) abandon_at_ = Progress::now() + kFinishRequestWithin;
    lock.unlock();
    if (!worker_) return true;
    worker_->wake();
    return worker_->ended_by(deadline);
  }

 private:
  void update(const std::vector<Alert>& alerts, const ApplianceStatus& status, Occasion occasion) {
    policy_->note(observe(alerts, status), timer_.advance(read_clocks(clock_)), occasion);
    for (const TargetView& target : status.targets) {
      if (target.status.link.uplinks.empty() || target.status.last_delivered <= delivered_at_) continue;
      delivered_at_ = target.status.last_delivered;
      policy_->note_traffic();
    }
  }

  void wake() {
    if (is_stopping_) return;
    if (worker_) return worker_->wake();
    worker_ = std::make_unique<Worker>("notify", [this] { return step(); });
  }

  std::optional<StepPause> step() {
    std::unique_lock lock(mutex_);
    if (is_stopping_) {
      save_state(lock);
      return std::nullopt;
    }
    const std::uint64_t syncs = syncs_begun_;
    const Occasion occasion = syncs > syncs_ended_ ? Occasion::end_of_sync : Occasion::running;
    if (occasion == Occasion::running && !is_in_service_) return StepPause(kUntilWoken);
    const bool may_beat = std::exchange(sync_succeeded_, false) || occasion == Occasion::running;
    if (policy_->needs_saving()) save_state(lock);
    if (const std::optional<Notice> notice = policy_->due_message(occasion)) {
      const auto request = [&](const GoOn& go_on) {
        return send_notification(config_, compose_message(site_, *notice), go_on);
      };
      const auto result = send(lock, request);
      if (result) policy_->message_ended(*notice, result->failure, link_.was_metered());
      if (result && result->failure.text.empty() && log_ != nullptr)
        log_->info("notification sent", {{"alerts", notice->alerts.size()}});
      if (policy_->needs_saving()) save_state(lock);
    }
    if (may_beat && policy_->is_heartbeat_due(occasion)) {
      const auto result = send(lock, [this](const GoOn& go_on) { return send_heartbeat(config_, go_on); });
      if (result) policy_->heartbeat_ended(result->failure, link_.was_metered());
    }
    if (policy_->needs_saving() || occasion == Occasion::end_of_sync) save_state(lock);
    syncs_ended_ = syncs;
    return StepPause(kUntilWoken);
  }

  // Nothing if it could not be tried, or was abandoned.
  std::optional<SendResult> send(std::unique_lock<std::mutex>& lock, const NotifyLink::Request& request) {
    if (is_stopping_) return std::nullopt;
    lock.unlock();
    auto result = link_.run(request, [this] { return Progress::now() < abandon_at_.load(); });
    lock.lock();
    if (!result || result->failure.text.empty()) return result;
    return is_stopping_ ? std::nullopt : result;
  }

  // After a failure, the state stays in memory, and only a restart may repeat a message.
  void save_state(std::unique_lock<std::mutex>& lock) {
    const SavedNotifyState saved{policy_->state(), timer_.reading()};
    policy_->note_saved();
    lock.unlock();
    const Result<void> written = file_ ? file_->save(saved) : Error{ErrorKind::invalid, "cannot open state_dir"};
    if (std::exchange(is_saved_, written.ok()) && !written && log_ != nullptr)
      log_->warning("cannot save the state of notifications, so a restart may repeat one",
                    {{"error", written.error()}});
    lock.lock();
  }

  const NotifyConfig config_;
  const std::string site_;
  const Clock& clock_;
  Log* log_;
  NotifyLink link_;  // for the worker, like the next two
  std::optional<NotifyStateFile> file_;
  bool is_saved_ = true;
  std::atomic<Nanoseconds> abandon_at_{Nanoseconds::max()};

  mutable std::mutex mutex_;  // guards the rest
  ElapsedTime timer_;
  std::optional<NotifyPolicy> policy_;
  std::optional<Nanoseconds> delivered_at_;
  std::uint64_t syncs_begun_ = 0, syncs_ended_ = 0;
  bool is_in_service_ = false, sync_succeeded_ = false, is_stopping_ = false;
  std::unique_ptr<Worker> worker_;  // does not change once is_stopping_ is set
};

Result<std::shared_ptr<Feature>> open_notifier(const FeatureContext& context) {
  const Custody& custody = context.custody;
  return std::shared_ptr<Feature>(make_notifier(context.config, {custody.state_files.get(), custody.uplinks.get()}));
}

}  // namespace

std::unique_ptr<Notifier> make_notifier(const Config& config, const NotifierContext& context) {
  return notify_settings(config) == nullptr ? nullptr : std::make_unique<ThreadedNotifier>(config, context);
}

FeatureType notify_feature() {
  return {.read = read_notify, .check_environment = check_notify_files, .open = open_notifier};
}

}  // namespace holdfast
