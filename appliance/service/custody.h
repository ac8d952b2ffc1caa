// The spool of this configuration, opened: the directory, the key, the lock, the targets and routes by number. What the
// service and a command that finds none running have in common.
#pragma once

#include <memory>
#include <vector>

#include "appliance/intake/intake_observer.h"
#include "appliance/intake/router.h"
#include "appliance/service/config/config.h"
#include "appliance/service/control/feature.h"
#include "appliance/service/control/refill_service.h"
#include "appliance/service/control/rejections.h"
#include "appliance/service/control/stick_service.h"
#include "appliance/service/status/appliance_status.h"
#include "appliance/service/status/loss_store.h"
#include "appliance/service/status/report_memo.h"
#include "appliance/service/status/source_silences.h"
#include "crypto/secret.h"
#include "forwarder/delivery/clock/timekeeper.h"
#include "forwarder/delivery/state/sent_records.h"
#include "forwarder/uplink/uplinks.h"
#include "spool/fs/posix_file.h"
#include "spool/spool.h"

namespace holdfast {

struct Custody {
  std::unique_ptr<FileSystem> files;
  std::unique_ptr<Spool> spool;
  std::vector<TargetNumber> targets;  // as config.targets
  std::vector<RouteNumber> routes;    // as config.routes; the default route if there are none
  Router router{{}};
  std::unique_ptr<FileSystem> state_files;  // null if it cannot be opened, and no uplink or stick needs it
  std::vector<std::shared_ptr<SentRecords>> sent;  // as config.targets; empty without state_files
  std::shared_ptr<Timekeeper> times;               // null without state_files
  std::unique_ptr<Uplinks> uplinks = std::make_unique<Uplinks>();  // after the spool, whose lock protects their files
  std::unique_ptr<Rejections> rejections;  // null without state_files
  std::unique_ptr<LossStore> losses;       // null without state_files
  std::unique_ptr<SourceSilences> silences;  // null without state_files
  std::unique_ptr<ReportMemo> reports;  // null without gateway targets
  std::shared_ptr<StickService> carry;  // null without gateway targets
  std::shared_ptr<RefillService> refills;  // null unless records are kept, or refills are listed
  IntakeObservers observers;               // of every source
  Features features;                       // those that are open, with `carry` and `refills`
};

// What a feature is opened with. It may keep `config` and what `custody` points to, and may add itself to `custody`.
struct FeatureContext {
  const Config& config;
  const SecretKey& key;
  FileSystem& spool_files;
  Custody& custody;
};

// Makes the directories when they are missing (0700), and takes them back when there will be no spool in them.
// `unavailable`: another process holds the spool. `io`: its file system is read-only. Others as Spool::open.
Result<Custody> open_custody(const Config& config, const SecretKey& key);

// The state directory, with every change kept in memory or in a scratch file (spool/spool_view.h). While it exists, the
// spool is locked against the service and against commands that change it.
struct StateView {
  Descriptor lock;
  std::unique_ptr<FileSystem> spool_disk, spool_files;
  std::unique_ptr<FileSystem> state_disk;
};
// `unavailable`: another process holds the spool. `scratch` may be null.
Result<StateView> open_state_view(const Config& config, std::unique_ptr<File> scratch);
// As open_custody, but writes nothing to the disk. `view` must outlive the result.
Result<Custody> open_custody_in_view(const Config& config, const SecretKey& key, StateView& view);

// The status without sources and targets, as it is when the service is not running. It stores new losses.
ApplianceStatus idle_status(const Config& config, const Custody& custody);
// Stores the losses that `status` counts, and sets its loss alerts.
void update_losses(const Custody& custody, ApplianceStatus& status);

}  // namespace holdfast
