// Where `holdfast carry unload` puts a stick's records: the targets of a stateless gateway, or the gateway's spool.
// A sink adds the outcomes to the report. Threads: one.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "appliance/gateway/relay/stick_delivery.h"
#include "appliance/service/carry/carry_user.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

struct UnloadedBundle {
  std::shared_ptr<const AuthenticBundle> bundle;
  ByteView message;  // as the device encrypted it; for a record in parts, any one of them
};

class UnloadSink {
 public:
  using Concluded = std::vector<StickDelivery::Concluded>;

  virtual ~UnloadSink() = default;

  // These three are as in StickDelivery.
  virtual void begin_file(bool /*is_repeat*/) {}
  virtual Concluded deliver(const UnloadedBundle& unloaded, std::vector<std::optional<Outcome>> earlier) = 0;
  virtual Concluded end_file() { return {}; }
  // A bundle without records, which gets no receipt.
  virtual void note_report(const UnloadedBundle& /*unloaded*/) {}
  // After the last file, even if the unload has failed.
  virtual void finish() {}
};

// Returns one outcome for each record. An accepted record is durable.
using StoreUnloaded = std::function<Result<std::vector<Outcome>>(const UnloadedBundle&)>;

// The references outlive the sink.
std::unique_ptr<UnloadSink> make_relay_sink(const GatewayConfig& config, const std::optional<FileUser>& writer,
                                            CarryReport& report);
std::unique_ptr<UnloadSink> make_spool_sink(StoreUnloaded store, CarryReport& report);

}  // namespace holdfast
