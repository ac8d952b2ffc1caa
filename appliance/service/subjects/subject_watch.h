// When each subject was last heard, and the alert for [[expect]] (RULES.md).
//
// Threads: any. Only forget(), tick() and save() wait for the disk. The next save makes up for one that fails.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/intake/intake_observer.h"
#include "appliance/service/config/config.h"
#include "appliance/service/control/feature.h"

namespace holdfast {

inline constexpr const char* kSubjectsFile = "subjects.state";

// An [[expect]]: each subject that matches must be heard this often.
struct Expectation {
  std::vector<std::string> subjects;
  Nanoseconds every{0};
};

using Expectations = std::vector<Expectation>;

Expectations expectations_of(const Config& config);
// For FeatureType.
void read_expectations(ConfigTable& top, Config& config);
void check_expectations(const Config& config, Findings& findings);

// What a hub knows from a site's latest report. Times are since 1970, by the site's clock, and zero if unknown.
struct SiteReport {
  Nanoseconds made_at{0};
  Nanoseconds arrived_until{0};  // all that the site accepted until then has arrived
  Nanoseconds excused_until{0};  // until then, it could not accept messages, or gave some to another hub
  std::uint64_t run = 0;         // changes when the device restarts
  bool operator==(const SiteReport&) const = default;
};

class SubjectWatch : public Feature, public IntakeObserver {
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
};

// Reads its file in `state`, and the keys of the open spool in `spool`. `state` and `clock` outlive the result.
std::shared_ptr<SubjectWatch> open_subject_watch(const Config& config, FileSystem& spool, FileSystem& state,
                                                 const SecretKey& key, const Clock& clock);

}  // namespace holdfast
