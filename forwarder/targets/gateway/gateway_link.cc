#include "forwarder/targets/gateway/gateway_link.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Nanoseconds kFirstChoicePause = std::chrono::seconds(1), kLongestChoicePause = std::chrono::minutes(1);
// Each needless check doubles the silence before the next, so slow links and slow targets soon cause none.
constexpr Nanoseconds kFirstCheckAfter = std::chrono::seconds(1), kNeedlessChecksCountFor = std::chrono::minutes(10);
constexpr unsigned kMostCheckDoublings = 4;
constexpr Nanoseconds kOpenCheckLimit = std::chrono::minutes(1);

}  // namespace

bool GatewayChoice::should_choose(bool last_call_failed, Nanoseconds now) {
  has_failed_ = has_failed_ || last_call_failed;
  if (has_no_gateway_) return !last_call_failed;
  return (has_failed_ && now >= after_failure_at_) ||
         (current_ == GatewayInstance::none && now >= while_unaddressed_at_);
}

bool GatewayChoice::should_check(Nanoseconds silent_since, Nanoseconds now) const {
  if (current_ == GatewayInstance::none || (open_ && now - began_at_ < kOpenCheckLimit)) return false;
  const unsigned doublings = now - needless_check_at_ < kNeedlessChecksCountFor ? needless_checks_ : 0;
  return now - std::max(silent_since, needless_check_at_) >= kFirstCheckAfter * (1U << doublings);
}

RollCall GatewayChoice::begin(RollCall::Purpose purpose, Nanoseconds now) {
  open_ = purpose;
  began_at_ = now;
  if (purpose == RollCall::Purpose::choose) {
    has_failed_ = has_no_gateway_ = false;
    pause_ = std::clamp(2 * pause_, kFirstChoicePause, kLongestChoicePause);
    after_failure_at_ = while_unaddressed_at_ = now + pause_;
  }
  return {purpose, current_};
}

bool GatewayChoice::note_answer(const RollAnswer& answer, Nanoseconds now) {
  if (!open_) return false;
  if (open_ == RollCall::Purpose::check && answer.instance == current_) {
    if (now - needless_check_at_ >= kNeedlessChecksCountFor) needless_checks_ = 0;
    needless_checks_ = std::min(needless_checks_ + 1, kMostCheckDoublings);
    needless_check_at_ = now;
  } else if (answer.ready) {
    pause_ = after_failure_at_ = Nanoseconds(0);
  }
  current_ = answer.instance;
  open_.reset();
  return true;
}

void GatewayChoice::note_no_gateway() {
  has_no_gateway_ = true;
  current_ = GatewayInstance::none;
  open_.reset();
}

}  // namespace holdfast
