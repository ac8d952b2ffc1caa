// A running gateway: it receives bundles, opens them on one thread, submits them to a sink, and replies with
// receipts. It keeps nothing that a crash could lose: a device resends whatever has no receipt.
//
// Threads: any, except for stop() and the destructor.
#pragma once

#include <atomic>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/base/http/certificate_watch.h"
#include "appliance/base/progress.h"
#include "appliance/gateway/devices/claim_receiver.h"
#include "appliance/gateway/devices/shared_key_sites.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/gateway/outbox/outbox_service.h"
#include "appliance/gateway/parts/part_service.h"
#include "appliance/gateway/probe_refusals.h"
#include "appliance/gateway/refill/site_refill_service.h"
#include "appliance/gateway/refusal_log.h"
#include "appliance/gateway/transport/bundle_queue.h"
#include "appliance/gateway/transport/bundle_sink.h"
#include "appliance/gateway/transport/gateway_readiness.h"
#include "appliance/gateway/transport/request_servers.h"
#include "appliance/gateway/transport/sink_status.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

struct GatewayStatus {
  std::vector<RequestServer::State> transports;
  RequestServer::State requests;  // of all transports together
  bool stopping = false;
  bool has_custody = false, is_full = false;  // it has a spool; that accepts no records
  bool lacks_time = false;                    // its clock is not known to be synchronised
  Nanoseconds uptime{0};
  std::uint64_t devices = 0, bad_lines = 0;
  std::uint64_t bundles = 0, bundle_bytes = 0, records = 0;  // authentic ones; bytes as received
  std::uint64_t memory_bytes = 0;
  RefusalCounts refusals;
  std::vector<RelayTargetStatus> targets;
  std::vector<Alert> alerts;               // complete only after assess_gateway(); `since` is an uptime
  std::vector<RefillStatus> site_refills;  // some of the open ones

  bool is_ready() const { return requests.receiving && !stopping && !is_full; }
};

// What only the page shows.
struct GatewayDetails {
  std::string subject, listener;
  bool listener_has_tls = false;
  std::uint64_t pending_claims = 0;
  PartCache::Progress parts{};
  std::vector<RecentRefusal> refusals{};
};

class Gateway {
 public:
  // `authenticator`, `fleet` and `log` outlive it. A sink that outlives it must have answered all bundles by then.
  Gateway(const GatewayConfig& config, const Authenticator& authenticator, std::shared_ptr<BundleSink> sink,
          FleetService& fleet, Log& log, RefillCustody custody = {});
  ~Gateway();
  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Refuses new bundles, and gives those in progress a few seconds. Returns whether all have their replies.
  bool stop();

  SiteRefillService& refills() { return refills_; }

  bool is_hung() const;
  // Without `targets`.
  GatewayStatus status() const;
  FleetView fleet_view() const;
  std::vector<RecentRefusal> recent_refusals() const { return refusals_.recent(); }

 private:
  SenderCheck sender_check();
  FleetView stored_fleet_view() const;
  void receive(std::uint64_t request, ByteView message);
  void open_bundles();
  void open(ReceivedBundle received);
  void ask_outbox(AuthenticBundle& bundle, MemoryBudget::Lease& memory);
  void refuse(std::uint64_t request, RefusedBundle refused);
  PartService::Hooks part_hooks();
  void complete(std::uint64_t request, const AuthenticBundle& bundle, std::vector<Outcome> outcomes);

  const Authenticator& authenticator_;
  const FleetConfig fleet_config_;
  const Clock& clock_;
  const Nanoseconds started_at_ = Progress::now();
  std::atomic<bool> stopping_{false};
  std::atomic<bool> was_asked_time_{false};  // while its own clock was not trusted
  std::atomic<std::uint64_t> bundles_{0}, bundle_bytes_{0}, records_{0};
  Progress opening_;
  mutable CertificateWatch certificate_;
  // Each uses only those above it.
  RefusalLog refusals_;
  ClaimReceiver claims_;
  mutable OutboxService outbox_;
  SharedKeySites key_sites_;
  ProbeRefusals probes_;
  const std::shared_ptr<BodyMemory> uploads_ = std::make_shared<BodyMemory>();
  MemoryBudget memory_{kGatewayMemoryBytes, uploads_};
  BundleQueue queue_, part_queue_;
  FleetService& fleet_;
  GatewayReadiness readiness_{authenticator_};
  RequestServers requests_;
  mutable SiteRefillService refills_;
  const std::shared_ptr<BundleSink> sink_;
  PartService parts_;
  std::thread opener_;
};

}  // namespace holdfast
