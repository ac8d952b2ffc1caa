#include "appliance/service/status/loss_alerts.h"

#include <fmt/format.h>

#include <map>
#include <utility>

#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_text.h"
#include "crypto/digest.h"

namespace holdfast {

std::string lost_records_text(AlertCode code, std::uint64_t records) {
  if (code == "target_left_behind")
    return fmt::format("{} reached the required targets, but not this one", counted(records, "record"));
  if (code == "refill_incomplete") return "the target may still lack records of that period";
  if (code == "records_dropped") return counted(records, "record") + " will not be sent to it again";
  if (code == "duplicate_unexpected") return counted(records, "record") + " may be lost";
  return counted(records, "record") + (records == 1 ? " is lost" : " are lost");
}

std::vector<Alert> counted_losses(const ApplianceStatus& status) {
  const SpoolStatus& spool = status.spool;
  const std::uint64_t epoch = std::uint64_t{crc32c(as_bytes(spool.era))} << 32 | 1, run = epoch + spool.boot;
  std::vector<Alert> losses;
  const auto add = [&](const LossTally& tally, Alert alert) {
    if (tally.count == 0) return;
    alert.tally = tally;
    alert.safety = lost_records_text(alert.code, tally.count);
    losses.push_back(std::move(alert));
  };
  add({epoch, spool.totals.lost}, {"lost", "", "acknowledged records are missing from the disk or corrupt",
                                   "check the disk, and run `holdfast audit`", Health::attention, true});
  Alert evicted{"records_evicted", "", "the spool was full, so it dropped records of the priorities in spool.evict",
                "restore delivery, free disk space or raise the spool's limits"};
  if (!status.evicts || spool.quarantined_by_reason.contains(Reason::partly_stored)) {  // R281
    evicted = {
        "records_evicted", "",
        (status.evicts ? evicted.problem + ", or " : "") +
            "a target has refused a part of more requests than the quarantine can keep, and has only their other parts",
        "see its reason in `holdfast quarantine list`, and repair that or set expect = { body = \"*\" }"};
  }
  add({epoch, without_copies(spool.totals).evicted}, std::move(evicted));
  add({epoch, spool.totals.expired},
      {"records_expired", "",
       "records were not delivered within their route's expire_after, or the deadline that the hub set",
       "restore delivery, or raise expire_after"});
  for (const TargetStatus& target : spool.targets) {
    add({run, target.duplicates_unexpected},
        {"duplicate_unexpected", target.name,
         "target " + target.name + " has discarded new records as already received",
         "check whether another device uses the same site name or message ids"});
    if (!target.active || target.may_lag == 0) continue;
    add({epoch, target.left_without},
        {"target_left_behind", target.name, "optional target " + target.name + " fell too far behind",
         "repair the target, or raise its backlog_records and backlog_bytes"});
  }
  // The latest of each target. A hub raises the alert for its own requests.
  std::map<std::string, const RefillStatus*> incomplete;
  for (const RefillStatus& refill : status.refills) {
    if (refill.state == RefillState::incomplete && !refill.is_from_hub && !refill.is_only_too_early)
      incomplete[refill.targets.at(0)] = &refill;
  }
  for (const auto& [target, refill] : incomplete) {
    add({refill->id, 1},
        {"refill_incomplete", target,
         fmt::format("refill {} to target {} is incomplete", refill_id_text(refill->id), target),
         "see the cause in `holdfast refill list`. Requeue quarantined copies, and restore the rest from a backup or "
         "an archive"});
  }
  for (const SourceView& source : status.sources) {
    for (Alert& alert : losses_of_source(source.status)) losses.push_back(std::move(alert));
  }
  return losses;
}

std::vector<Alert> losses_of_source(const SourceStatus& source) {
  std::vector<Alert> losses;
  for (const Alert& alert : source.alerts) {
    if (alert.is_loss()) losses.emplace_back(alert).about = source.name;
  }
  if (const MissedInput& missed = source.missed; missed.requests > 0) {
    Alert alert{"source_input_refused", source.name,
                fmt::format("it has missed the data of {}. The latest was refused because {}",
                            counted(missed.requests, "refused request"), missed.problem),
                "resolve the cause, and send that data again if the producer still has it. If the producers resend "
                "refused data by themselves, set producers_retry = true on the source"};
    alert.safety = "that data was not stored";
    alert.tally = {missed.series, missed.requests};
    losses.push_back(std::move(alert));
  }
  return losses;
}

Alert with_source_label(const Alert& loss) {
  return loss.code.type().group == AlertGroup::source ? alert_of_source(loss.about, loss) : loss;
}

}  // namespace holdfast
