#include "appliance/service/notify/notify_link.h"

#include <thread>

#include "appliance/base/progress.h"
#include "forwarder/uplink/uplinks.h"

namespace holdfast {
namespace {

constexpr std::int64_t kNotifyRequestBytes = 3000;  // beside its connection

}  // namespace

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

}  // namespace holdfast
