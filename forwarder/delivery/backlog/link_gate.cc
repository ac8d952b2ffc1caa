#include "forwarder/delivery/backlog/link_gate.h"

#include <utility>

namespace holdfast {
namespace {

constexpr Nanoseconds kIdleBeforeDisconnect = std::chrono::seconds(2);  // bridges the pauses within a burst
// A link that flaps must not cause a paid connection attempt each time.
constexpr Nanoseconds kStableAfter = std::chrono::seconds(30), kBackoffEndsEvery = std::chrono::minutes(10);
constexpr std::int64_t kRetrySharesKeptFromTransfers = 2;
constexpr std::int64_t kBytesPerOverheadByte = 8;  // of parts on the link
// A modem may still be dialling, and `sync` waits only 10 s.
constexpr Nanoseconds kFirstTimeRequestPause = std::chrono::seconds(2);
constexpr Nanoseconds kLongestTimeRequestPause = std::chrono::hours(1);

}  // namespace

LinkGate::LinkGate(std::shared_ptr<TargetLink> link, Target& target, const Clock& clock,
                   std::shared_ptr<CarriedRecords> carried)
    : link_(std::move(link)), target_(target), clock_(clock), carried_(std::move(carried)) {
  if (link_) status_.uplinks = link_->uplink_names();
}

bool LinkGate::choose_uplink() {
  if (!link_) return false;
  const Uplink* before = choice_.uplink;
  choice_ = link_->choose();
  if (choice_.uplink != before) disconnect();
  link_->use(choice_.uplink);
  status_.uplink = is_open() ? choice_.uplink->config().name : "";
  status_.wait = choice_.wait;
  status_.waits_for = choice_.waits_for;
  status_.route_interface = choice_.route_interface;
  return is_open() && backoff_ends(choice_.uplink != before, clock_.monotonic());
}

bool LinkGate::backoff_ends(bool returned, Nanoseconds now) {
  const bool moved = std::exchange(last_used_, choice_.uplink) != choice_.uplink;
  const bool opened = std::exchange(openings_, choice_.access.openings) != choice_.access.openings;
  if (returned) returned_at_ = now;
  const bool rested = !backoff_ended_at_ || now - *backoff_ended_at_ >= kBackoffEndsEvery;
  const bool stable = returned_at_ && now - *returned_at_ >= kStableAfter && rested;
  if (!moved && !opened && !(choice_.access.metered ? stable : returned)) return false;
  returned_at_.reset();
  if (stable) backoff_ended_at_ = now;
  return true;
}

// A transfer that cannot finish in this period leaves a fifth of the budget to the records that come later.
std::int64_t LinkGate::spare_after_part(std::size_t bytes, std::size_t left, bool urgent) const {
  const auto share = urgent ? std::nullopt : retry_share();
  const auto rest = static_cast<std::int64_t>(left - std::min(left, bytes));
  return std::min(rest + rest / kBytesPerOverheadByte, share ? kRetrySharesKeptFromTransfers * share->bytes : 0);
}

BudgetFit LinkGate::fit(std::size_t bytes, bool urgent) const {
  if (!is_metered()) return BudgetFit::fits;
  if (!goes_in_parts(bytes)) return link_->fit(bytes, urgent);
  return link_->fit(std::min(bytes, kLargeRecordBytes), urgent, spare_after_part(kLargeRecordBytes, bytes, urgent));
}

bool LinkGate::fits_part(std::size_t bytes, std::size_t left, bool urgent) const {
  return !is_metered() ||
         link_->fit(std::min(bytes, left), urgent, spare_after_part(bytes, left, urgent)) == BudgetFit::fits;
}

bool LinkGate::lend_time_request(const std::function<bool()>& ask) {
  Uplink* uplink = link_ && clock_.monotonic() >= time_request_at_ ? link_->choose_for_time() : nullptr;
  if (uplink == nullptr) return false;
  disconnect();
  if (!link_->begin_time_request(*uplink)) return false;
  const bool was_reached = ask();
  disconnect();
  link_->end_time_request(was_reached);
  time_request_pause_ = std::clamp(2 * time_request_pause_, kFirstTimeRequestPause, kLongestTimeRequestPause);
  time_request_at_ = clock_.monotonic() + time_request_pause_;
  return true;
}

std::int64_t LinkGate::needed(std::size_t bytes) const {
  return cost(bytes) + (goes_in_parts(bytes) ? spare_after_part(kLargeRecordBytes, bytes, false) : 0);
}

void LinkGate::close_if_idle() {
  if (is_metered() && clock_.monotonic() - active_at_ >= kIdleBeforeDisconnect) disconnect();
}

void LinkGate::disconnect() {
  if (!link_->is_connected()) return;
  target_.disconnect();
  link_->disconnected();
}

}  // namespace holdfast
