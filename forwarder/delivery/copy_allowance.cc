#include "forwarder/delivery/copy_allowance.h"

#include <algorithm>

namespace holdfast {
namespace {

// A window's cost is only an estimate, and it may be sent over another uplink than the one that is open now.
constexpr std::int64_t kCopyWindowsPerBudget = 10;

}  // namespace

// Records that are ready do not prevent a window, because on a link with a long delay there is always one.
CopyAllowance copy_allowance(Backlog& backlog, const Blame& blame, const LinkGate& link) {
  const auto is_copy = [](const auto& entry) { return entry.second.record.refill != 0; };
  const bool has_only_refused = backlog.has_only_refused();
  if (!link.is_open() || backlog.has_unread() || backlog.is_full() || std::ranges::any_of(backlog.ready(), is_copy) ||
      (blame.is_down() && !backlog.is_empty()))
    return {.has_only_refused = has_only_refused};
  CopyAllowance allowance{backlog.window().records, backlog.window().bytes};
  allowance.has_only_refused = has_only_refused;
  const TargetLink* uplinks = link.uplinks();
  if (uplinks == nullptr) return allowance;
  allowance.cost = [uplinks](std::size_t bytes) { return uplinks->cost(bytes); };
  if (const auto smallest = uplinks->smallest_budget()) allowance.window_cost = *smallest / kCopyWindowsPerBudget;
  if (const std::optional<CopyShare>& share = link.access().copy_share) {
    allowance.share = share->bytes;
    allowance.left = share->left - uplinks->estimate(backlog.window_bytes(), backlog.ready().size());
  }
  return allowance;
}

}  // namespace holdfast
