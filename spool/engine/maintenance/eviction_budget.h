// Limits how much eviction may free for a resource that the spool shares with other programs: disk space, or inodes.
//
// The spool may always make up for its own growth. Any other shortage needs a grant. Grants become rare when they do
// not help, and end once others have taken a quarter of what the spool had at the first, until they give space back. So
// neither a snapshot nor a program that keeps writing can empty the spool (R115). Pure; all amounts have one unit.
#pragma once

#include <cstdint>
#include <optional>

#include "spool/base/clock.h"

namespace holdfast {

struct Shortage {
  std::uint64_t to_resume = 0;  // to be freed before the intake can continue; 0 while it is not blocked
  std::uint64_t wanted = 0;     // the same with margins; 0: there is no shortage
};

class EvictionBudget {
 public:
  explicit EvictionBudget(std::uint64_t smallest_step) : smallest_step_(smallest_step) {}

  // Call with each measurement. `used` is the spool's own share.
  void observe(Shortage shortage, std::uint64_t used, std::uint64_t free);
  // How much may be freed now.
  std::uint64_t available() const;
  bool may_grant(Nanoseconds now) const;
  void grant(Nanoseconds now);
  // `used` is the spool's share after the eviction.
  void spend(std::uint64_t freed, std::uint64_t used);

 private:
  struct Grant {
    Nanoseconds at{0};
    Nanoseconds pause{0};  // until the next one, if this one helps
    Shortage shortage;
    std::uint64_t used = 0;
    std::uint64_t spent = 0;  // since then
    bool shortage_ended = false;
  };
  struct FirstGrant {
    std::uint64_t capacity = 0;
    std::uint64_t used = 0;
  };
  bool used_by_the_spool(const Grant& last) const;
  bool nearly_sufficed(const Grant& last) const;

  std::uint64_t smallest_step_;
  Shortage shortage_;
  std::optional<std::uint64_t> used_;
  std::uint64_t growth_ = 0;   // of the spool, during this shortage, and not yet made up for
  std::uint64_t granted_ = 0;  // and not yet spent
  std::optional<Grant> last_;
  std::uint64_t capacity_ = 0;  // what others leave to the spool: used and free
  std::optional<FirstGrant> first_;
};

}  // namespace holdfast
