#include "forwarder/targets/gateway/bundle_planner.h"

#include <algorithm>
#include <cmath>

#include "forwarder/bundle/bundle.h"

namespace holdfast {
namespace {

constexpr Priority kLastUrgentPriority = 2;   // as for uplinks
constexpr std::size_t kColumnBytes = 32;      // about what a record's numbers take before compression
constexpr std::size_t kSealedOverhead = 128;  // about what an empty bundle takes
constexpr double kShortfall = 0.25;           // a bundle may be this much below its preferred size
constexpr double kShareOfLimit = 0.9;         // leaves a margin for the error of the estimate
constexpr double kAssumedContent = 1024;      // the weight of the first guess
// In a bundle of several records.
constexpr std::size_t kMostBundled = BundlePlanner::kMostInFlight / BundlePlanner::kBundlesInFlight;
static_assert(kMostBundled <= kMaxBundledRecordBytes);

}  // namespace

BundlePlanner::BundlePlanner(bool compress)
    : sealed_(compress ? kAssumedContent / 4 : kAssumedContent), content_(kAssumedContent) {}

void BundlePlanner::add(std::size_t place, const DueRecord& record, Nanoseconds now, std::size_t group) {
  Entry entry{place,
              kColumnBytes + record.envelope.payload.size(),
              bundled_size(record),
              record.priority <= kLastUrgentPriority,
              now,
              group};
  for (const Header& header : record.envelope.headers) entry.content += header.value.size();
  queued_content_ += entry.content;
  (entry.urgent ? urgent_ : others_).push_back(entry);
}

void BundlePlanner::clear() {
  urgent_.clear();
  others_.clear();
  queued_content_ = 0;
}

bool BundlePlanner::should_wait(double estimate, Load in_flight, Nanoseconds now) const {
  if (in_flight.sealed == 0) return false;
  const Entry& first = (urgent_.empty() ? others_ : urgent_).front();
  if (in_flight.bundled + std::max(first.bundled, kMostBundled) > kMostInFlight) return true;
  return urgent_.empty() && estimate < (1 - kShortfall) * kPreferredBytes &&
         now - others_.front().added_at < kLongestGathering;
}

BundlePlanner::Plan BundlePlanner::next(Load in_flight, std::size_t max_bytes, Nanoseconds now) {
  const auto queued = static_cast<double>(queued_content_);
  const double estimate = queued * ratio();
  if (empty() || should_wait(estimate, in_flight, now)) return {};
  const double wanted =
      std::max<double>(kPreferredBytes, (estimate + static_cast<double>(in_flight.sealed)) / kBundlesInFlight);
  // Equal parts, so that no small remainder is left.
  const double share = queued / std::max(1.0, std::floor(estimate / wanted + kShortfall));
  const double limit = kShareOfLimit * static_cast<double>(max_bytes) / ratio();

  Plan plan, skipped;
  std::size_t content = 0, bundled = 0;
  while (!empty() && plan.size() < kMaxBundleRecords && static_cast<double>(content) < share) {
    std::deque<Entry>& queue = urgent_.empty() ? others_ : urgent_;
    const Entry& entry = queue.front();
    if (!plan.empty() && entry.group != plan.front().group) {
      skipped.push_back(entry);
      queue.pop_front();
      continue;
    }
    const bool fits = bundled + entry.bundled <= kMostBundled && static_cast<double>(content + entry.content) <= limit;
    if (!fits && !plan.empty()) break;
    content += entry.content;
    bundled += entry.bundled;
    plan.push_back(entry);
    queue.pop_front();
  }
  for (; !skipped.empty(); skipped.pop_back()) (skipped.back().urgent ? urgent_ : others_).push_front(skipped.back());
  queued_content_ -= content;
  std::ranges::sort(plan, {}, &Entry::place);
  return plan;
}

void BundlePlanner::learn(const Plan& plan, std::size_t sealed_bytes) {
  sealed_ = sealed_ / 2 + static_cast<double>(std::max(sealed_bytes, kSealedOverhead + 1) - kSealedOverhead);
  content_ /= 2;
  for (const Entry& entry : plan) content_ += static_cast<double>(entry.content);
}

void BundlePlanner::halve(Plan& plan) {
  std::stable_partition(plan.begin(), plan.end(), [](const Entry& entry) { return entry.urgent; });
  for (const std::size_t kept = plan.size() / 2; plan.size() > kept; plan.pop_back()) {
    queued_content_ += plan.back().content;
    (plan.back().urgent ? urgent_ : others_).push_front(plan.back());
  }
  std::ranges::sort(plan, {}, &Entry::place);
}

}  // namespace holdfast
