// Messages that MQTT or NATS clients publish to holdfast. A client gets its answer from acknowledge(), so only after
// the sync.
//
// If it cannot listen, it reports that in status() and tries again in keep_alive().
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/listener/listener_server.h"

namespace holdfast {

class ListenerSource : public Source {
 public:
  ListenerSource(std::string name, std::unique_ptr<ListenerProtocol> protocol);

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  bool decline(std::span<const Incoming> messages, std::string_view why) override;
  void pause(bool paused) override { context_->inbox.pause(paused); }
  void keep_alive() override;
  SourceStatus status() const override;
  void interrupt() override;

 private:
  const std::string name_;
  const std::unique_ptr<ListenerProtocol> context_;
  std::atomic<std::uint64_t> pulled_ = 0, acknowledged_ = 0;
  std::unique_ptr<ListenerServer> server_;  // last, so that it stops first
};

}  // namespace holdfast
