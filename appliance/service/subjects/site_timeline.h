// Judges the silence of a subject that another site accepts, by that site's own time (U4 and U5 in RULES.md).
//
// Pure; times are since 1970. Threads: one at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "appliance/service/subjects/subject_watch.h"

namespace holdfast {

// U3. An interruption can swallow one message, so this factor excuses two.
inline constexpr int kInterruptedSilenceFactor = 3;

// For one site and one [[expect]].
class SiteTimeline {
 public:
  explicit SiteTimeline(Nanoseconds every) : every_(every) {}

  // For each record of the site, whatever its subject, in any order.
  void note_record(std::uint64_t sequence, Nanoseconds accepted);
  // The same report may be given again.
  void note_report(const SiteReport& report);
  // The proven silence of a subject that was last accepted at `last`, if that makes it overdue.
  std::optional<Nanoseconds> overdue_silence(Nanoseconds last, Nanoseconds now) const;
  Nanoseconds arrived_until() const { return report_.arrived_until; }

 private:
  // At least `every` without a sign that the site was running.
  struct Gap {
    Nanoseconds from, until;
  };

  void note_sign(Nanoseconds time);
  Nanoseconds silence_between(Nanoseconds from, Nanoseconds until) const;

  Nanoseconds every_;
  std::vector<Gap> gaps_;  // the latest few, in order
  Nanoseconds newest_sign_{0}, newest_record_{0};
  // The latest records with consecutive sequences.
  std::uint64_t first_sequence_ = 0, next_sequence_ = 0;
  Nanoseconds series_from_{0}, series_until_{0};
  SiteReport report_;
  Nanoseconds restarted_at_{0}, excused_until_{0};  // no later than these
};

}  // namespace holdfast
