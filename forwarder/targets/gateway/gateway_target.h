// Sends records to a gateway in bundles, large ones in parts, over a GatewayLink (docs/reference/gateway-reference.md).
//
// A record is reported as delivered, duplicate or rejected by the gateway only through an authentic receipt for its own
// bundle. Any other reply holds the target. So does none, unless other bundles got receipts meanwhile. Connects when
// first needed.
//
// Records that were accepted under a former site go in bundles of their own. If the gateway refuses that site, only
// they are held. The copies of a refill go apart too, and are dropped if the gateway does not want them.
//
// Bundles and receipts are authentic and secret without TLS. While the clock is untrusted, the target therefore ignores
// the dates of certificates, so that it can ask for the time. It never does if TLS protects a login.
//
// Errors are `unavailable`. Those of probe() begin with the code that would hold a record.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>

#include "forwarder/bundle/open_transfers.h"
#include "forwarder/bundle/reply.h"
#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/reporting_target.h"
#include "forwarder/resumable_target.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/gateway/bundle_planner.h"
#include "forwarder/targets/gateway/channel_files.h"
#include "forwarder/targets/gateway/claim_sender.h"
#include "forwarder/targets/gateway/gateway_link.h"
#include "forwarder/targets/gateway/http_gateway_options.h"
#include "forwarder/targets/gateway/part_pacing.h"
#include "forwarder/targets/gateway/report_schedule.h"

namespace holdfast {

struct GatewayTargetOptions {
  std::string site;
  std::optional<HttpGatewayOptions> http;  // replaces the next two
  NatsOptions nats;
  std::string subject = "holdfast.gateway";
  BundleSettings bundles;
  Nanoseconds silence_limit = std::chrono::seconds(15);  // three of the gateway's keep-alives
  Nanoseconds health_every = std::chrono::minutes(1);
  Nanoseconds backlog_every = std::chrono::seconds(5);          // a report in between, if the backlog has grown
  Nanoseconds report_transfer_after = std::chrono::seconds(2);  // if the last report lacks its record
};

class GatewayTarget final : public ResumableTarget,
                            public ReportingTarget,
                            public TimeTellingTarget,
                            public ReportsTransfers {
 public:
  explicit GatewayTarget(GatewayTargetOptions options);

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  // Sends an empty bundle, which tests the keys and the enrolment as well as the connection.
  Result<void> probe() override;
  // When no call is in progress, the next one returns at once.
  void interrupt() override;
  void disconnect() override;
  std::size_t wire_bytes(const DueRecord& record) const override { return planner_.wire_bytes(record); }
  bool goes_in_parts(std::size_t bytes) const override;
  std::size_t transfer_window() const override { return 4 * pacing_.part_bytes(); }
  void set_device(const DeviceContext& device) override {
    device_ = device;
    receiver_ = dynamic_cast<MessageReceiver*>(device.downlink.get());
  }
  bool has_news(bool waits_for_budget) override;
  bool has_reported(std::optional<Nanoseconds> since) const override { return schedule_.has_reported(since); }
  void set_sent_report(const std::function<DeviceHealth()>& report) override { sent_report_ = report; }
  void make_report_due() override { schedule_.make_due(); }
  Result<void> fetch(std::size_t bytes) override;
  const Outcome* lasting_hold() const override { return hold_lasts_ && gateway_hold_ ? &*gateway_hold_ : nullptr; }
  void set_time_listener(TimeListener* listener) override { time_listener_ = listener; }

 private:
  class Exchange;  // the bundles and parts of one call

  Result<void> exchange(const std::function<Result<void>(Exchange&)>& work);
  Result<void> connect();

  const GatewayTargetOptions options_;
  DeviceContext device_;
  std::function<DeviceHealth()> sent_report_;  // may be empty
  MessageReceiver* receiver_ = nullptr;        // the device's downlink, if it has one
  TimeListener* time_listener_ = nullptr;
  ChannelFiles keys_;
  ClaimSender claims_;
  BundlePlanner planner_;
  PartPacing pacing_;
  PartChoice choice_;
  GatewayPatience patience_;
  ReportSchedule schedule_{{options_.health_every, options_.backlog_every, options_.report_transfer_after}};
  std::optional<Outcome> gateway_hold_;  // the last hold_target in a receipt, until a probe succeeds
  Nanoseconds refill_asked_at_{0};       // of the latest report whose reply had a RefillAnswer
  bool hold_lasts_ = false;              // it has made the last call fail
  bool site_accepted_ = false;           // by the gateway, when it last responded to the configured site
  bool link_checks_dates_ = true;        // of certificates
  bool call_failed_ = false;             // the latest, for at least one record

  std::mutex mutex_;                   // guards the rest
  std::unique_ptr<GatewayLink> link_;  // changed only by the calling thread, which may read it without the mutex
  std::stop_source stop_;              // requested by interrupt(), and renewed by the call that it ends
  bool in_call_ = false;
};

}  // namespace holdfast
