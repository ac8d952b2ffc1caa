#include "appliance/gateway/relay/open_jobs.h"

#include <algorithm>
#include <vector>

#include "appliance/gateway/relay/relay_job.h"

namespace holdfast {

void OpenJobs::add(const AuthenticBundle& bundle, const std::shared_ptr<RelayJob>& job) {
  const auto [first, last] = std::ranges::minmax_element(bundle.content.records, {}, &DueRecord::sequence);
  const std::lock_guard lock(mutex_);
  entries_.emplace(bundle.channel.device(), Entry{job, first->sequence, last->sequence});
  if (entries_.size() < sweep_at_) return;
  std::erase_if(entries_, [](const auto& entry) { return entry.second.job.expired(); });
  sweep_at_ = 2 * entries_.size() + kSpareEntries;
}

void OpenJobs::prepare_for(const AuthenticBundle& bundle) {
  std::vector<std::weak_ptr<RelayJob>> overlapping;
  {
    const std::lock_guard lock(mutex_);
    for (auto [next, end] = entries_.equal_range(bundle.channel.device()); next != end; ++next) {
      const Entry& entry = next->second;
      const auto is_in_range = [&](const DueRecord& one) {
        return one.sequence >= entry.first && one.sequence <= entry.last;
      };
      if (!entry.job.expired() && std::ranges::any_of(bundle.content.records, is_in_range))
        overlapping.push_back(entry.job);
    }
  }
  for (const auto& weak : overlapping) {
    if (const std::shared_ptr<RelayJob> job = weak.lock()) job->expect_repeat();
  }
}

}  // namespace holdfast
