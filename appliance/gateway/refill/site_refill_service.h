// A running gateway's part in refills (RULES.md). It passes requests to devices, and admits and counts their copies.
// Its thread ends requests, and makes those for unaccounted records.
//
// Threads: any. Calls may wait for the disk.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/base/worker.h"
#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/gateway/refill/hub_copies.h"
#include "appliance/gateway/refill/refill_targets.h"
#include "appliance/gateway/refill/request_store.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

// What only a gateway with a spool has.
struct RefillCustody {
  HubCopies* copies = nullptr;
  // By fingerprint: when a report of the device last showed unaccounted records, or zero. The fleet view lags behind.
  std::function<Nanoseconds(const std::string&)> loss_found_at{};
};

// Call it before the targets start, so that they get no copy of a refill that was cancelled meanwhile.
void discard_abandoned_copies(const std::string& state_dir, HubCopies& copies);

class SiteRefillService {
 public:
  using Reply = std::function<void(const std::optional<RefillAnswer>&)>;

  // `fleet`, and what `view` and `custody` refer to, outlive it. A spool is attached.
  SiteRefillService(const GatewayConfig& config, FleetService& fleet, std::function<FleetView()> view,
                    RefillCustody custody);
  ~SiteRefillService();
  SiteRefillService(const SiteRefillService&) = delete;
  SiteRefillService& operator=(const SiteRefillService&) = delete;

  void reconfigure(const Config& config);

  // For any bundle or part. If it has copies, this sets their routes, or returns why they are refused.
  std::optional<Refusal> admit(AuthenticBundle& bundle);
  // Before its receipt.
  void note_outcomes(const AuthenticBundle& bundle, std::span<const Outcome> outcomes);
  // Calls `reply` once. If the bundle's report shows a new loss or ends a refill, another thread does that some
  // seconds later at most: the device's next report may be a day away.
  void answer(const AuthenticBundle& bundle, Reply reply);

  // At a hub with a spool, before HubCopies::detach(): the targets' counts end with a stop or a reload.
  void save_duplicates();

  std::vector<Alert> alerts();
  // At most ten; those that are sending come first.
  std::vector<RefillStatus> open_refills();
  void add_to(FleetView& view);

 private:
  struct WaitingReply {
    std::string site, fingerprint;
    DeviceHealth health;
    Nanoseconds loss{0};  // the fleet view must show one that was noticed at this time or later
    Nanoseconds deadline{0};
    Reply reply;
  };
  struct CountedBundle {
    RefillId attempt = 0;
    Sequence first = UINT64_MAX, last = 0;
  };
  using Rows = std::multimap<std::string_view, const FleetRow*>;  // by site

  std::shared_ptr<const RefillTargets> targets() const;
  // `apply` may be called twice. Nothing is locked or written unless it changes something.
  Result<SiteRequests> update(const std::string& site, const std::function<void(SiteRequests&)>& apply);
  // Sets the bundle's copy_routes, and returns whether it has left out a dropped record.
  Result<bool> route_copies(AuthenticBundle& bundle, const SiteRequest& request, const RefillTargets& configured) const;
  Result<SiteRequests> note_report(const std::string& site, const DeviceHealth& health);
  Nanoseconds new_loss_of(const AuthenticBundle& bundle);
  void refresh_shown();  // needs shown_mutex_
  void restart_after_restore();

  // These run on the worker.
  Nanoseconds review();
  bool request_if_shown(const WaitingReply& waiting, const Rows& rows);
  std::map<RefillId, CopiesAtHub> count_copies(std::span<const RefillId> attempts);
  bool advance_requests(const Rows& rows);
  void review_losses(const FleetView& view);

  const RequestStore store_;
  FleetService& fleet_;
  const std::function<FleetView()> view_;
  const RefillCustody custody_;

  std::mutex update_mutex_;                                       // guards the next member, and orders changes
  std::map<std::string, std::map<RefillId, CopyCount>> unsaved_;  // by site

  mutable std::mutex mutex_;  // guards the next members; never held across a disk access
  std::shared_ptr<const RefillTargets> targets_;
  std::map<std::string, std::vector<CountedBundle>> counted_;  // by site: the latest of this run
  std::map<std::string, Nanoseconds> seen_losses_;             // by fingerprint and site
  std::vector<WaitingReply> waiting_;
  std::string file_error_;

  std::mutex shown_mutex_;  // guards the next two
  RequestsBySite shown_;
  Nanoseconds refresh_at_{0};

  RequestsBySite reviewed_;  // the worker's
  Nanoseconds review_at_{0}, count_at_{0};
  std::unique_ptr<Worker> worker_;
};

}  // namespace holdfast
