// The device's loss alerts, as stored state (docs/guides/monitoring.md, "Loss alerts").
//
// It compares each counter of losses with the reading that it has stored, and raises an alert when one has grown. The
// alert is synced before it is shown. Later changes to it are only written, which spares the flash memory. Counters
// that the spool or a source stores also reveal a loss that a crash kept from being noted here.
//
// An alert ends when it is cleared, or when its source's LossNotice is gone. If its type has a time, it also ends that
// long after every gateway has confirmed a report with it. That is running time. A stop counts for at most a tenth of
// it, so that a wrong clock cannot end an alert.
//
// Threads: any. A call can wait for the disk.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/service/status/loss_file.h"
#include "forwarder/device_health.h"

namespace holdfast {

class LossStore {
 public:
  // `directory` is the state directory. It and the clock outlive this. `gateways` are the names of the gateway targets.
  // `counted` is from counted_losses(), before any thread can add to the counters. `source_ids` is by name.
  LossStore(FileSystem& directory, const Clock& clock, std::vector<std::string> gateways,
            const std::vector<Alert>& counted, std::map<std::string, std::string> source_ids = {});
  ~LossStore();
  LossStore(const LossStore&) = delete;
  LossStore& operator=(const LossStore&) = delete;

  // Notes some or all counters, which were read at the monotonic time `at`. Returns the present alerts.
  std::vector<Alert> update(const std::vector<Alert>& counted, Nanoseconds at);
  // The same for one source's counters.
  void note_source(const SourceStatus& source);

  // For `sync`, which reports each loss of a source once: whether this run has noted one that no earlier catch-up has
  // shown. A catch-up may ask repeatedly.
  bool show_new_loss(std::string_view source);
  void begin_catch_up(std::string_view source);
  // For the end of a `sync`: whether this run has noted a loss with this code since the previous call.
  bool take_new(AlertCode code);

  // Whether the gateway has yet to confirm an alert, or the end of one.
  bool has_unreported(std::string_view gateway);
  // The records of alerts that the gateway has not confirmed, and that the spool's totals have lost with an index.
  std::uint64_t missing_from_totals(std::string_view gateway);
  // The gateway has confirmed a report of this run.
  void confirm(std::string_view gateway, const DeviceHealth& report);
  // The report is in the bundle with this digest, on a stick. Its receipt may arrive in a later run.
  void note_carried(ByteView bundle, const DeviceHealth& report);
  void confirm_carried(std::string_view gateway, ByteView bundle);

  // Ends the alerts with this code, or all if it is empty, and returns them. `unavailable`: that could not be saved.
  Result<std::vector<Alert>> clear(std::string_view code);

 private:
  void follow_rename(Alert& alert) const;
  void note(Alert alert, Nanoseconds at);
  void advance();
  bool has_notice(const Alert& alert) const;
  bool is_reported(const StoredLoss& loss) const;
  void add_confirmation(StoredLoss& loss, std::string_view gateway);
  void end(StoredLoss& loss);
  Alert shown(const StoredLoss& loss) const;
  void mark_unsaved(FileSync sync);
  void save();

  FileSystem& directory_;
  const Clock& clock_;
  const std::vector<std::string> gateways_;
  const std::map<std::string, std::string> source_ids_;

  std::mutex mutex_;  // guards the rest
  LossFile file_;
  std::vector<StoredLoss> losses_;
  Nanoseconds now_, saved_at_;
  std::optional<FileSync> unsaved_;
  std::string save_error_;
};

}  // namespace holdfast
