// The device's side of delivery by stick: it makes bundles and applies receipts. It never sees the stick, which the
// service's sandbox may hide; `holdfast carry load` does that I/O and calls these control commands:
//
//     carry begin     returns the targets, the key ids and the end of the backlog; can prune the lists
//     carry lookup    the ListState of bundles
//     carry receipt   takes a receipt in parts, and settles the listed records that still match
//     carry bundle    returns the next bundle after a position, once its list is durable. It has the records of one
//                     site, `former_site` or else the configured one; `other_sites` names those that it passed over.
//                     Urgent records have bundles of their own. `skipped` lists records that exceed `max_bytes`, and
//                     `large` those that exceed any bundle
//     carry parts     makes one file of parts. Its `step` is `offer` for the first message, `part` for each further
//                     one, then `end`. Of an older file, `withdraw` says that it was removed
//     carry report    returns a bundle with only the device's health, and the device's enrolment claim
//     carry confirm   the bundles or files of parts were read back from a stick: their records count as carried
//     carry list      the loads that have no receipt yet
//
// A crash can lose settlements, which costs a resend. Threads: any; commands run one at a time.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <set>

#include "appliance/service/carry/carried_lists.h"
#include "appliance/service/carry/carried_parts.h"
#include "appliance/service/carry/part_file.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/control/stick_service.h"
#include "appliance/service/status/loss_store.h"
#include "appliance/service/status/report_memo.h"
#include "forwarder/bundle/open_transfers.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/delivery/clock/timekeeper.h"
#include "forwarder/delivery/state/carried_records.h"
#include "forwarder/delivery/state/sent_records.h"
#include "forwarder/reading/present_times.h"

namespace holdfast {

// A bundle is closed once its records take this much, uncompressed.
inline constexpr std::size_t kCarriedBundleBytes = std::size_t{1} << 20;
// More than the receipt of a carried bundle can take.
inline constexpr std::size_t kMaxCarriedReceiptBytes = std::size_t{1} << 20;

enum class CarryStep : std::uint8_t { list, begin, lookup, receipt, bundle, parts, report, confirm };

class CarryService final : public StickService {
 public:
  // `numbers` and `sent` are those of config.targets. The spool, the file system (rooted in state_dir) and the clock
  // outlive it. The lists' content digests are keyed with `spool_key`, so they confirm no guess about a payload.
  CarryService(const Config& config, const std::vector<TargetNumber>& numbers,
               const std::vector<std::shared_ptr<SentRecords>>& sent, Spool& spool, FileSystem& state_files,
               const Clock& clock, const SecretKey& spool_key, LossStore* losses = nullptr,
               std::shared_ptr<Timekeeper> times = nullptr, ReportMemo* reports = nullptr);

  Result<Json> run(const Premises& premises, CarryStep step, const Json& arguments);
  std::shared_ptr<CarriedRecords> records_of(const std::string& target) override;
  void share_transfers(const std::string& name, Target& target) const override;
  // The alerts about sticks, and the records that are on their way in parts.
  void add_to_status(ApplianceStatus& status) override;
  // Null unless the target sends bundles.
  std::shared_ptr<OpenTransfers> transfers_of(const std::string& target) const;
  // Prunes the lists, at most once an hour, renews the alerts, and ends transfers. Call from one thread.
  void maintain() override;
  // About large records that sticks do not deliver. Only the first call waits for the disk.
  std::vector<Alert> alerts();
  // Renewed with the alerts.
  std::set<std::string> targets_on_sticks() override;

 private:
  class TargetRecords;
  struct Gateway {
    TargetConfig config;
    TargetNumber number{};
    std::shared_ptr<SentRecords> sent;
    std::shared_ptr<OpenTransfers> transfers = std::make_shared<OpenTransfers>();
  };
  struct Selection;
  struct Matches;
  // Spool::oldest_due() by target, for one pass over the lists. It can be slow after large receipts.
  using OldestPending = std::map<TargetNumber, Sequence>;

  Result<Json> begin(const Json& arguments);
  Result<Json> receive_receipt(const Json& arguments);
  Result<Json> next_bundle(const Premises& premises, const Json& arguments);
  Result<Json> list_loads();
  DeviceHealth stick_report(const Premises& premises, const TargetConfig& target) const;
  Result<Json> make_report(const Premises& premises, const Json& arguments);

  // In carry_service_parts.cc.
  Result<Json> run_parts_step(const Json& arguments);
  Result<Json> offer_record(const Json& arguments);
  Result<Json> apply_answer(const Gateway& gateway, const BundleList& list, const PartAnswer& answer);
  std::vector<Alert> renew_alerts();
  std::set<std::string> find_targets_on_sticks();
  void end_transfers(const Gateway& gateway);

  static DueCursor cursor_after(Priority priority, Sequence sequence);
  static Result<Channel> channel_to(const TargetConfig& target);
  static Json refused_receipt(Refusal refusal);
  BundleLoad load_of(const Gateway& gateway, const Channel& channel, const Json& arguments) const;
  ListState state_of(const ShortDigest& bundle);

  Result<const Gateway*> find_gateway(const std::string& name) const;
  std::uint64_t waiting_for(const Gateway& gateway) const;
  ContentDigest digest_of(const DueRecord& record) const;
  bool is_marked(const std::string& target, const DueRecord& record);
  bool closes_file_left_behind(const DueRecord& record) const;
  // Whether the record must stay on the device (D13). One that is rejected goes to the quarantine.
  Result<bool> withhold(const Gateway& gateway, DueRecord& record, Selection& chosen);
  Result<Selection> select(const Gateway& gateway, const Json& arguments);
  Result<Json> apply_receipt(ByteView message);
  Result<Json> apply_to_bundle(const Gateway& gateway, const BundleList& list, const Receipt& receipt);
  Result<Json> settle(const Gateway& gateway, const BundleList& list, std::span<const Outcome> outcomes,
                      bool is_first_receipt);
  std::string site_of(const DueRecord& record) const;
  Result<Matches> still_matching(const Gateway& gateway, std::span<const ListedRecord> records);
  bool is_gone(const ListSummary& list, bool thorough, OldestPending& oldest);
  void prune_lists(bool thorough, std::uint64_t most_records);

  const std::string site_;
  const std::vector<UplinkConfig> uplinks_;
  const std::vector<SourceConfig> sources_;
  const PresentTimes present_times_;
  const std::vector<Gateway> gateways_;
  Spool& spool_;
  const Clock& clock_;
  LossStore* const losses_;                  // may be null
  ReportMemo* const reports_;                // may be null
  const std::shared_ptr<Timekeeper> times_;  // may be null
  const Namer namer_;
  const std::uint32_t run_;
  CarriedLists lists_;
  CarriedParts parts_;
  std::atomic<std::uint64_t> receipts_ = 0;
  std::atomic<Sequence> highest_loaded_ = 0;
  Nanoseconds pruned_at_, maintained_at_;

  std::mutex alerts_mutex_;                      // guards the next three
  std::map<std::string, std::string> withheld_;  // by target: why a load has left records that wait for a setting
  std::optional<std::vector<Alert>> alerts_;
  std::set<std::string> targets_on_sticks_;

  std::mutex command_mutex_;                 // guards the rest
  std::set<std::string> files_left_behind_;  // the ids of large files of which this load has skipped a piece
  std::string upload_id_;
  Bytes upload_;
  std::unique_ptr<PartFile> part_file_;  // holds a large record in memory
  Nanoseconds part_file_used_at_{0};
};

// For so many large records of one target.
Alert not_carried_alert(const CarriedParts::Stuck& first, std::uint64_t records);

}  // namespace holdfast
