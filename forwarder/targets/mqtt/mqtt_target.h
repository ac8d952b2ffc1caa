// Publishes records to an MQTT broker at QoS 1 (docs/reference/targets/mqtt.md).
//
// `delivered` means that the broker acknowledged the record, and no more. Each connection has a clean session, so only
// the forwarder resends. The target sends nothing between calls: the broker closes an idle connection after the
// keep-alive, and the next call opens another.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

#include "forwarder/clients/mqtt/mqtt_connection.h"
#include "forwarder/clients/send_pace.h"
#include "forwarder/target.h"
#include "forwarder/target_preview.h"
#include "forwarder/targets/mqtt/mqtt_options.h"
#include "forwarder/targets/mqtt/retained_order.h"
#include "forwarder/targets/mqtt/suspect_records.h"
#include "forwarder/targets/mqtt/unread_retained.h"

namespace holdfast {

struct MqttPacketLimit {
  std::size_t bytes = 0;
  const char* origin = "";  // who set it, for the error
};

// Assumes that the broker announces no size limit.
TargetPreview preview_mqtt(const MqttTargetOptions& options, const Delivery& delivery);

class MqttTarget final : public Target {
 public:
  explicit MqttTarget(MqttTargetOptions options);
  ~MqttTarget() override;
  MqttTarget(const MqttTarget&) = delete;
  MqttTarget& operator=(const MqttTarget&) = delete;

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> probe() override;
  // When no call is in progress, the next one fails.
  void interrupt() override;
  void disconnect() override;
  std::size_t wire_bytes(const DueRecord& record) const override;
  void set_device(const DeviceContext& device) override { downlink_ = device.downlink; }

 private:
  class Round;  // one call of deliver()

  Result<void> connect();
  Result<void> take_interruption();
  void note_discard(Nanoseconds now);
  void note_retain_unavailable();
  void report_unread_retained();

  const MqttTargetOptions options_;
  std::shared_ptr<const Downlink> downlink_;  // for the hub's clock; may be null
  MqttConnection connection_;
  std::atomic<bool> interrupted_ = false;
  // Of the current connection.
  std::size_t max_in_flight_ = 0;
  MqttPacketLimit packet_limit_;
  bool retain_available_ = true;
  std::uint64_t published_ = 0;

  SendPace pace_;
  SuspectRecords suspects_;
  RetainedOrder retained_order_;
  UnreadRetained unread_retained_;
  std::optional<Nanoseconds> discarded_at_;  // when a record last had no subscriber and counted as delivered
};

}  // namespace holdfast
