// Messages that MQTT clients publish to holdfast (docs/reference/sources/mqtt-listener.md). PUBACK and PUBREC are sent
// from acknowledge(), so only after the sync. While the spool accepts nothing, publishers are disconnected instead.
//
// If it cannot listen, it reports that in status() and tries again in keep_alive().
#pragma once

#include <atomic>
#include <memory>

#include "appliance/intake/source.h"
#include "appliance/sources/mqtt/listener/listener_server.h"

namespace holdfast {

class MqttListener final : public Source {
 public:
  explicit MqttListener(const MqttListenerOptions& options);

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  bool decline(std::span<const Incoming> messages, std::string_view why) override;
  void pause(bool paused) override { context_.inbox.pause(paused); }
  void keep_alive() override;
  SourceStatus status() const override;
  void interrupt() override { context_.inbox.stop(); }

 private:
  ListenerContext context_;
  std::atomic<std::uint64_t> pulled_ = 0, acknowledged_ = 0;
  std::unique_ptr<ListenerServer> server_;  // last, so that it stops first
};

}  // namespace holdfast
