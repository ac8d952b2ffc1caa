// What the core needs of the feature "subjects" (appliance/service/subjects/RULES.md): when each subject was last
// heard, and the alert for [[expect]].
//
// Threads: any. Only forget() and the two saves wait for the disk.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/intake/intake_observer.h"
#include "appliance/service/config/config.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

class Html;

inline constexpr const char* kSubjectsFile = "subjects.state";

// What a hub knows from a site's latest report. Times are since 1970, by the site's clock, and zero if unknown.
struct SiteReport {
  Nanoseconds made_at{0};
  Nanoseconds arrived_until{0};  // all that the site accepted until then has arrived
  Nanoseconds excused_until{0};  // until then, it could not accept messages, or gave some to another hub
  std::uint64_t run = 0;         // changes when the device restarts
  bool operator==(const SiteReport&) const = default;
};

class SubjectWatch : public IntakeObserver {
 public:
  // Call every few seconds while sources run.
  virtual void note(const ApplianceStatus& status) = 0;
  virtual void note_report(const std::string& site, const SiteReport& report) = 0;
  // Each site that has a watched subject, with the number of those that are overdue.
  virtual std::map<std::string, std::uint64_t> overdue_by_site() const = 0;
  virtual std::vector<Alert> alerts() const = 0;
  virtual Html page_section(std::size_t most_bytes) const = 0;
  // The commands `subjects list` and `subjects forget`.
  virtual Result<Json> list(const Json& arguments) const = 0;
  virtual Result<Json> forget(const Json& arguments) = 0;
  // A failure is ignored, and the next save makes up for it.
  virtual void save_if_due() = 0;
  virtual void save() = 0;
};

// Reads its file in `state`, and the keys of the open spool in `spool`. `state` and `clock` outlive the result. Defined
// by the feature, or else in appliance/cli/absent_features.cc, where it returns null.
std::shared_ptr<SubjectWatch> open_subject_watch(const Config& config, FileSystem& spool, FileSystem& state,
                                                 const SecretKey& key, const Clock& clock);

}  // namespace holdfast
