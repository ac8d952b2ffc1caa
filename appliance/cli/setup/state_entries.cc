#include "appliance/cli/setup/state_entries.h"

#include <fnmatch.h>

#include <vector>

#include "appliance/base/state_marker.h"
#include "appliance/gateway/refill/request_store.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/intake/state/source_state.h"
#include "appliance/service/config/target_state_file.h"
#include "appliance/service/control/rejections.h"
#include "appliance/service/notify/notifier.h"
#include "appliance/service/periodic_requeue.h"
#include "appliance/service/refill/refill_file.h"
#include "appliance/service/status/loss_file.h"
#include "appliance/service/subjects/subject_watch.h"
#include "forwarder/delivery/clock/clock_file.h"
#include "spool/stored_facts.h"

namespace holdfast {

std::span<const StateEntry> state_entries() {
  static const std::vector<StateEntry> entries{
      {"spool", StateRole::device, InImage::dropped},
      {kRetiredSpool, StateRole::device, InImage::dropped},
      {kSpareManifestFile, StateRole::device, InImage::dropped},
      {kClockFile, StateRole::device, InImage::dropped},
      {kLossFile, StateRole::device, InImage::dropped},
      {kNotifyFile, StateRole::device, InImage::dropped},
      {kRefillFile, StateRole::device, InImage::dropped},
      {kRejectionsFile, StateRole::device, InImage::dropped},
      {kRequeueFile, StateRole::device, InImage::dropped},
      {kSubjectsFile, StateRole::device, InImage::dropped},
      {"backlog.history", StateRole::device, InImage::dropped},
      {"control.path", StateRole::device, InImage::dropped},
      {"carry", StateRole::device, InImage::dropped},
      {source_state_name("*"), StateRole::device, InImage::dropped},
      {kept_list_name("*"), StateRole::device, InImage::kept},
      {"sent-*.state", StateRole::device, InImage::dropped},
      {"uplink-*.state", StateRole::device, InImage::dropped},
      {plan_file_name("*"), StateRole::device, InImage::dropped},
      {target_state_name("*"), StateRole::both, InImage::dropped},
      {kStateInUseFile, StateRole::both, InImage::dropped},
      {"custody", StateRole::gateway, InImage::kept},
      {"custody/accounts.state", StateRole::gateway, InImage::kept},
      {"custody/delivered.json", StateRole::gateway, InImage::kept},
      {"fleet.db", StateRole::gateway, InImage::kept},
      {"losses-*", StateRole::gateway, InImage::kept},
      {"notify-*.state", StateRole::gateway, InImage::kept},
      {"outbox", StateRole::gateway, InImage::kept},
      {kRequestsDirectory, StateRole::gateway, InImage::kept},
      {"parts", StateRole::gateway, InImage::kept},
      {"enrolment-tokens", StateRole::gateway, InImage::kept},
      {"claims", StateRole::gateway, InImage::kept},
      {"claims-with-token", StateRole::gateway, InImage::kept},
      {"claims-listed", StateRole::gateway, InImage::kept},
  };
  return entries;
}

const StateEntry* find_state_entry(const std::string& name) {
  for (const StateEntry& entry : state_entries()) {
    for (const char* suffix : {"", ".new", ".unfinished"}) {
      if (::fnmatch((entry.pattern + suffix).c_str(), name.c_str(), FNM_PATHNAME) == 0) return &entry;
    }
  }
  return nullptr;
}

}  // namespace holdfast
