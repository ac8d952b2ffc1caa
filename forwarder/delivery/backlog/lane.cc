#include "forwarder/delivery/backlog/lane.h"

#include "spool/base/check.h"

namespace holdfast {
namespace {

// If the oldest record of a held subject fails so often for other reasons, it may be at fault itself.
constexpr std::uint32_t kOtherFailuresOfOldest = 3;

}  // namespace

bool Lane::hold(bool is_named, std::uint64_t accepted) {
  is_proven_ = is_proven_ || is_named;
  if (pause_.is_active()) return false;
  accepted_before_ = accepted;
  return true;
}

void Lane::fail_test(const TrackedRecord& test, const Outcome& outcome, bool refuses_subject, std::uint64_t accepted,
                     Nanoseconds now) {
  is_proven_ = is_proven_ || (pause_.is_active() && accepted > accepted_before_);
  if (is_proven_ && !causes_) causes_ = std::make_shared<const WaitCauses>(causes_of(outcome, now));
  release_test(test);
  if (!pause_.is_active()) accepted_before_ = accepted;
  if (!refuses_subject_ || refuses_subject) return;
  if (++other_failures_ < kOtherFailuresOfOldest && outcome.kind != OutcomeKind::rejected) return;
  has_next_ = false;
  end_refusal_of_subject();
}

void Lane::end_refusal_of_subject() {
  refuses_subject_ = false;
  oldest_.reset();
}

void Lane::block(TrackedRecord& blocker) {
  CHECK(!partial_);
  is_blocked_ = blocker.blocks = true;
}

void Lane::note_failure_in_order(TrackedRecord& failed, bool may_block, bool has_delivered, Nanoseconds now) {
  CHECK(!partial_);
  if (failed.blocks || !is_blocked_) is_blocked_ = failed.blocks = may_block;
  if (!run_ && !is_blocked_ && RejectedRun::is_member(failed))
    run_ = std::make_unique<RejectedRun>(RejectedRun{.oldest = failed.mark(), .began = now});
  // One site's subjects must not use up the lanes of all.
  if (failed.blocks && !run_ && !relayed_site(failed.record).empty()) oldest_ = failed.mark();
  has_delivered_ = has_delivered;
  if (!is_blocked_) end_refusal_of_subject();
}

std::size_t Lane::rank() const {
  if (has_delivered_ || is_urgent(oldest_)) return 0;
  return is_receiving_ ? 1 : 2;
}

void Lane::restart_subject_tests(bool has_delivered) {
  other_failures_ = 0;
  has_delivered_ = has_delivered;
  is_receiving_ = false;
}

std::optional<Mark> Lane::refuse_subject(Mark refused) {
  CHECK(!run_ && !partial_);
  if (!std::exchange(refuses_subject_, true)) search_from_ = 0;
  if (newest_ == refused) newest_.reset();
  if (oldest_ && oldest_->sequence < refused.sequence) return std::nullopt;
  return std::exchange(oldest_, refused);
}

void Lane::replace_oldest(Mark mark) {
  CHECK(refuses_subject_ && oldest_.has_value());
  oldest_ = mark;
  search_from_ = mark.sequence + 1;
  if (newest_ == mark) newest_.reset();
}

bool Lane::add_partly_delivered(const DueRecord& record, const Outcome& outcome) {
  CHECK(!is_blocked_ && !run_ && !oldest_);
  partly_delivered_.insert(record.sequence);
  if (!partial_) partial_ = std::make_unique<PartialLane>(outcome);
  return partial_->add(record.envelope.subject);
}

void Lane::skip(Mark mark) {
  return_to(mark.sequence);
  last_ = std::max(last_, mark.sequence);
  if (mark.sequence <= counted_.at(mark.priority)) return;
  counted_.at(mark.priority) = mark.sequence;
  ++skipped_;
}

void Lane::take_back(Mark mark, bool is_counted) {
  if (!is_counted && mark.sequence <= counted_.at(mark.priority)) ++skipped_;
  skip(mark);
  search_from_ = std::min(search_from_, mark.sequence);
}

void Lane::take_next(TrackedRecord& next) {
  CHECK(!has_next_ && !oldest_ && !is_blocked_);
  has_next_ = next.was_skipped = true;
  if (keeps_order_) block(next);
  if (run_) run_->set_successor(next);
}

void Lane::release_test(const TrackedRecord& test) {
  if (test.is_untried() && !test.is_newest) has_next_ = false;
  if (std::uint32_t& untried = untried_.at(test.record.priority); test.is_untried() && untried > 0) --untried;
}

std::unique_ptr<TrackedRecord> Lane::exchange_last(TrackedRecord last) {
  last.unload();
  return std::exchange(last_record_, std::make_unique<TrackedRecord>(std::move(last)));
}

}  // namespace holdfast
