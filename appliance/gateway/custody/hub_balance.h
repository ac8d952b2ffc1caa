// The part of the balance that only a hub's spool knows (appliance/gateway/balance/RULES.md): it gives out marks,
// checks those of reports, counts what the spool holds of each site, and writes the result to the fleet's store.
//
// Its file is <state_dir>/custody/accounts.state. If a run cannot be saved there, records are still stored, and the
// next run reports them as unaccounted. delivered.json beside it tells where the refill after a restore begins (K7).
//
// Threads: any.
#pragma once

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <span>
#include <stop_token>
#include <string>

#include "appliance/gateway/custody/site_accounts.h"
#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "spool/spool.h"

namespace holdfast {

class HubBalance {
 public:
  // `directory` holds the spool.
  explicit HubBalance(std::string directory) : directory_(std::move(directory)) {}

  // Before the first commit to the spool. It stays open until detach(), which interrupts publish() and saves.
  void attach(Spool& spool);
  void detach();

  // For each bundle, before its records are stored.
  void note_bundle(const AuthenticBundle& bundle);
  // After a commit: what it has confirmed of one bundle. Returns the mark, unless the device cannot read one.
  std::optional<HubMark> note_commit(const std::string& fingerprint, const std::string& site,
                                     std::uint64_t new_records);
  // Before those calls.
  void note_position();

  // Call about once a second. It does nothing if the spool is unchanged, or `stop` is requested.
  // A large backlog is counted less often.
  void publish(FleetService& fleet, const DeviceTable& devices, const std::stop_token& stop);
  // Whether all targets work. publish() passes it on.
  void note_targets(bool all_work) { delivers_ = all_work; }
  // How many expected subjects of each site are silent. publish() passes it on.
  void note_silent_subjects(std::map<std::string, std::uint64_t> by_site);
  // Counts now, and waits until the fleet's store has the losses. It gives up after `limit`.
  void publish_within(FleetService& fleet, const DeviceTable& devices, Nanoseconds limit);
  // When a report of the device last showed unaccounted records in this run, since 1970; or zero.
  Nanoseconds loss_found_at(const std::string& fingerprint) const;
  // Why the file cannot be written.
  std::optional<Alert> alert() const;

 private:
  struct Published {
    HubEntry entry;
    SiteHoldings holdings;  // as counted
    std::vector<SiteLoss> readings;
  };
  struct DeviceFigures {
    SiteHoldings holdings;
    std::uint64_t dropped = 0, silent_subjects = 0;
  };
  using Accounts = std::map<std::string, SiteAccount>;

  enum class Pace : std::uint8_t { spare_the_processor, at_once };

  void publish(FleetService& fleet, const DeviceTable& devices, Pace pace, const std::stop_token& stop);
  bool is_due(const SpoolStatus& status, std::uint64_t keys, bool is_full_pass);
  void check_stored_reports(const FleetService& fleet, const DeviceTable& devices);
  static std::map<std::string, std::string> owners_of_sites(const Accounts& accounts, const DeviceTable& devices);
  void attribute_losses(Accounts& counted, const std::map<std::string, DeviceFigures>& figures);
  void publish_device(FleetService& fleet, const std::string& fingerprint, const SiteAccount& account,
                      const DeviceFigures& figures, const SiteAccounts::SpoolState& spool);
  bool count_and_publish(FleetService& fleet, const DeviceTable& devices, const std::stop_token& stop);
  void save_delivered_times(const FleetService& fleet, const DeviceTable& devices);
  void save();

  const std::string directory_;
  std::atomic<bool> delivers_ = false;

  std::shared_mutex spool_mutex_;  // guards the next member
  Spool* spool_ = nullptr;

  std::mutex save_mutex_;     // keeps saves in order; taken before mutex_
  mutable std::mutex mutex_;  // guards the next members
  std::stop_source detaching_;
  SiteAccounts accounts_;
  bool is_loaded_ = false, has_saved_run_ = false, is_unsaved_ = false, has_news_ = true, has_finding_ = false;
  Nanoseconds save_at_{0};
  std::string save_error_;
  std::map<std::string, Nanoseconds> losses_found_at_;    // by fingerprint
  std::map<std::string, std::uint64_t> silent_subjects_;  // by site

  std::mutex publish_mutex_;  // guards the rest; taken before the others
  SiteCensus census_;
  std::uint32_t counted_run_ = 0;
  std::optional<std::array<std::uint64_t, 5>> counted_state_;
  std::map<std::string, Published> published_;
  // By fingerprint, for devices that keep records. Unlike the fleet view, these are always restored with the spool.
  std::map<std::string, Nanoseconds> delivered_times_;
  Nanoseconds counted_at_{0}, census_took_{0};
  std::int64_t counted_records_ = 0;
  std::optional<Nanoseconds> full_pass_at_;
  std::optional<Nanoseconds> renewed_at_;  // by the wall clock, by which others judge it
  bool published_delivers_ = false;
};

}  // namespace holdfast
