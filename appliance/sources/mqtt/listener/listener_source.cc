#include "appliance/sources/mqtt/listener/listener_source.h"

#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {

MqttListener::MqttListener(const MqttListenerOptions& options)
    : context_(options, SourceStateFile(options.state_dir, options.id_or_name(), kListenerStateKind), Progress::now()) {
  keep_alive();
}

void MqttListener::keep_alive() {
  std::string listen_error;
  if (!server_ && !context_.inbox.is_stopping()) {
    auto started = ListenerServer::start(context_);
    if (started) {
      server_ = std::move(*started);
    } else {
      listen_error = started.error().text;
    }
  }
  context_.gate.refresh(std::move(listen_error));
}

Result<std::vector<Incoming>> MqttListener::pull(std::size_t max, Nanoseconds wait) {
  std::vector<Incoming> batch = context_.inbox.pull(max, wait);
  pulled_ += batch.size();
  return batch;
}

Result<void> MqttListener::acknowledge(std::span<const Incoming> committed) {
  acknowledged_ += committed.size();
  context_.inbox.acknowledge(committed);
  return {};
}

bool MqttListener::decline(std::span<const Incoming> messages, std::string_view /*why*/) {
  context_.inbox.decline(messages);
  return true;
}

SourceStatus MqttListener::status() const {
  SourceStatus status;
  status.name = context_.options.name;
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;
  status.counters = {{"subscriptions_refused", context_.subscriptions},  // the field has a released name
                     {"wills_ignored", context_.wills_ignored},
                     {"wills_dropped", context_.wills.dropped()},
                     {"bridge_notices", context_.bridge_notices}};
  context_.sessions.report(status);
  context_.gate.report(status);
  const std::lock_guard lock(context_.losses_mutex);
  context_.losses.report(status);
  return status;
}

}  // namespace holdfast
