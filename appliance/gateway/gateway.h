// A running gateway: it receives bundles, opens them on one thread, submits them to a sink, and replies with
// receipts. It keeps nothing that a crash could lose: a device resends whatever has no receipt.
//
// Threads: any, except for stop() and the destructor.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/base/http/certificate_watch.h"
#include "appliance/base/log.h"
#include "appliance/base/progress.h"
#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/devices/claim_receiver.h"
#include "appliance/gateway/devices/shared_key_sites.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/gateway/outbox/outbox_service.h"
#include "appliance/gateway/parts/part_service.h"
#include "appliance/gateway/refill/site_refill_service.h"
#include "appliance/gateway/transport/bundle_queue.h"
#include "appliance/gateway/transport/bundle_sink.h"
#include "appliance/gateway/transport/request_server.h"
#include "appliance/gateway/transport/sink_status.h"
#include "appliance/service/config/gateway_config.h"
#include "crypto/key_pair.h"
#include "spool/record/reason.h"

namespace holdfast {

using RefusalCounts = std::map<std::string_view, std::uint64_t>;  // by code

// The refusals of one sender with one code.
struct RecentRefusal {
  std::string_view code;  // for a rejection, its reason
  bool is_rejection = false;
  std::optional<KeyId> device;
  std::string site, why;    // may be empty
  std::uint64_t count = 0;  // of bundles, or of rejected records
  Nanoseconds age{0};       // of the last
};

// Counts what a gateway refuses and what its targets reject, and logs it at a bounded rate. A line never has a subject.
// Threads: any.
class RefusalLog {
 public:
  explicit RefusalLog(Log& log);

  // `code` is one of bundle_codes(). `site` is empty for a device that is not enrolled. `why` replaces the code's
  // text.
  void note(const char* code, const std::optional<KeyId>& device, const std::string& site,
            const std::string& claimed_site = {}, std::string_view why = {});
  // A target has rejected so many of the device's records.
  void note_rejected(Reason reason, const KeyId& device, const std::string& site, std::uint64_t records);
  // The latest few, those of enrolled devices first. Unknown keys cannot displace those.
  std::vector<RecentRefusal> recent() const;
  // Of bundles, for every code.
  RefusalCounts counts() const;

 private:
  struct Tally {
    std::uint64_t count = 0, unlogged = 0;
    Nanoseconds period_ends{0};
    std::set<KeyId> logged{};  // in this period
  };

  struct Recent {
    RecentRefusal refusal;
    Nanoseconds at{0};
  };

  // Counts it. If it is to be logged, returns how many were not logged before it.
  std::optional<std::uint64_t> admit(Tally& tally, RecentRefusal refusal);

  Log& log_;
  mutable std::mutex mutex_;
  std::map<std::string_view, Tally> tallies_, rejections_;
  std::vector<Recent> enrolled_, unknown_;  // the latest last
};

// Decides when a gateway refuses a device's empty bundle, with which the device asks whether an outage has ended. If it
// were confirmed, the device would upload records again, only to hear the same hold.
//
// Threads: any. It has at most one entry for each enrolled device.
class ProbeRefusals {
 public:
  void note(const AuthenticBundle& bundle, std::span<const Outcome> outcomes);
  // `outage` is BundleSink::outage_for(). When its cause changes, a probe passes, so that the device learns the new
  // one.
  bool refuses(const KeyId& device, const std::optional<Outcome>& outage);

 private:
  std::mutex mutex_;
  std::map<KeyId, std::string_view> held_;  // the code of the outage; empty until the first refusal
};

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
