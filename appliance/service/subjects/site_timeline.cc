#include "appliance/service/subjects/site_timeline.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::size_t kMostSiteGaps = 4;  // earlier ones are joined, which can only delay an alert
// A little less than the interval of a device's heartbeat, because a report's time is not exact.
constexpr Nanoseconds kSilenceBeforeHeartbeat = std::chrono::hours(23);

}  // namespace

// A backlog can follow newer records, and then fills the gap that they have left.
void SiteTimeline::note_sign(Nanoseconds time) {
  if (time >= newest_sign_) {
    if (time - newest_sign_ >= every_) gaps_.push_back({newest_sign_, time});
    newest_sign_ = time;
  } else {
    auto gap = std::ranges::find_if(gaps_, [time](const Gap& one) { return one.from < time && time < one.until; });
    if (gap == gaps_.end()) return;
    gap = gaps_.insert(gap, *gap);
    gap[0].until = gap[1].from = time;
    std::erase_if(gaps_, [this](const Gap& one) { return one.until - one.from < every_; });
  }
  if (gaps_.size() <= kMostSiteGaps) return;
  gaps_[1].from = gaps_[0].from;
  gaps_.erase(gaps_.begin());
}

void SiteTimeline::note_record(std::uint64_t sequence, Nanoseconds accepted) {
  if (sequence >= first_sequence_ && sequence < next_sequence_) return;  // sent again
  note_sign(accepted);
  newest_record_ = std::max(newest_record_, accepted);
  if (next_sequence_ == 0 || sequence != next_sequence_) {
    first_sequence_ = sequence;
    series_from_ = series_until_ = accepted;
  }
  next_sequence_ = sequence + 1;
  series_until_ = std::max(series_until_, accepted);
}

void SiteTimeline::note_report(const SiteReport& report) {
  if (report.made_at == Nanoseconds(0) || report == report_) return;
  // A source that was blocked at the previous report may have been so until this one.
  excused_until_ = std::max(excused_until_, std::min(report_.excused_until, report.made_at));
  const bool is_same_run = report.run == report_.run && report_.made_at > Nanoseconds(0);
  if (!is_same_run) restarted_at_ = report.made_at;
  // It was running without any message at the previous report, and still is.
  if (is_same_run && report_.made_at - newest_record_ >= every_) newest_sign_ = std::max(newest_sign_, report.made_at);
  // It has been running for a day without any message.
  if (is_same_run && report.arrived_until - newest_record_ >= kSilenceBeforeHeartbeat)
    newest_sign_ = std::max(newest_sign_, report.arrived_until);
  note_sign(report.made_at);
  report_ = report;
}

// Counts only since the last gap and the last excuse.
Nanoseconds SiteTimeline::silence_between(Nanoseconds from, Nanoseconds until) const {
  for (const Gap& gap : gaps_) {
    if (gap.from < until) from = std::max(from, gap.until);
  }
  return until - std::max({from, excused_until_, report_.excused_until});
}

std::optional<Nanoseconds> SiteTimeline::overdue_silence(Nanoseconds last, Nanoseconds now) const {
  const Nanoseconds arrived = report_.arrived_until;
  // The middle of a backlog proves nothing about the present.
  const bool is_current =
      now - series_until_ < every_ || arrived >= std::chrono::floor<std::chrono::seconds>(newest_record_);
  const Nanoseconds in_series =
      is_current ? silence_between(std::max(last, series_from_), series_until_) : Nanoseconds(0);
  const Nanoseconds unbroken = std::max(in_series, silence_between(std::max(last, restarted_at_), arrived));
  const Nanoseconds total =
      std::max(silence_between(last, arrived), silence_between(last, std::min(arrived, newest_record_)));
  if (unbroken < every_ && total / kInterruptedSilenceFactor < every_) return std::nullopt;
  return std::max(unbroken, total);
}

}  // namespace holdfast
