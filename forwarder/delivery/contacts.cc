#include "forwarder/delivery/contacts.h"

#include <utility>

namespace holdfast {
namespace {

ContactReason time_on_credit(const Plan& plan, const ContactLink& link, const ContactNeeds& needs) {
  const bool is_spent = !link.is_open || !link.has_budget;
  const bool waits =
      plan.reason == LinkWait::budget || (is_spent && (needs.has_records || needs.download_lacks_uplink));
  return plan.first == nullptr && needs.wants_time && waits ? ContactReason::time_on_credit : ContactReason::none;
}

ContactReason download_contact(const Plan& plan, const ContactNeeds& needs, Nanoseconds now) {
  if (needs.download_at > now) return ContactReason::none;
  const bool has_alarm = plan.first != nullptr && is_urgent(plan.first->record) && plan.first->is_untried();
  return has_alarm ? ContactReason::download_by_alarm : ContactReason::download;
}

// The gateway may have learned the time since the records began to wait for it.
ContactReason time_contact(const Plan& plan, const ContactLink& link, const ContactNeeds& needs, Nanoseconds now) {
  const bool asks_again =
      plan.reason == LinkWait::clock && needs.seeks_time && link.has_budget && now >= link.down_until.value_or(now);
  return asks_again || needs.first_needs_time ? ContactReason::time : ContactReason::none;
}

// As in a report.
Nanoseconds in_whole_milliseconds(Nanoseconds time) {
  return std::chrono::floor<std::chrono::milliseconds>(time);
}

}  // namespace

Contacts::Contacts(ContactOptions options, ReportingTarget* reporter, Nanoseconds now)
    : options_(std::move(options)), reporter_(reporter), heartbeat_(options_.at_start, options_.heartbeat, now) {}

// While records are pending, their attempts take the place of contacts.
Contact Contacts::next(const Plan& plan, const ContactLink& link) const {
  const bool has_attempt = plan.first != nullptr || (plan.until != kNever && plan.reason == LinkWait::none);
  const bool is_first = link.is_open && !link.is_metered && !has_attempt && !heartbeat_.has_reached();
  const Nanoseconds at = heartbeat_.due(is_first, link.is_open && !(link.down_until && has_attempt));
  if (at == kNever) return {};
  return {is_first ? ContactReason::first_contact : beat_reason_, at};
}

std::array<ContactReason, 3> Contacts::before_records(const Plan& plan, const ContactLink& link,
                                                      const ContactNeeds& needs, Nanoseconds now) {
  return {time_on_credit(plan, link, needs), download_contact(plan, needs, now), time_contact(plan, link, needs, now)};
}

// Records that are gathered or retried will carry a report.
Nanoseconds Contacts::look_for_news(const Plan& plan, const ContactLink& link, bool has_sent, Nanoseconds now) {
  const bool may_report = reporter_ != nullptr && options_.heartbeat && !heartbeat_.is_overdue(now) && link.is_open &&
                          !link.down_until && plan.reason != LinkWait::gathering;
  const bool is_ordered = may_report && std::exchange(report_ordered_, false);
  if (is_ordered && wants_ordered_report(link)) {
    kicked_at_.reset();
    report_now(now);
    return kNever;
  }
  if (!report_ordered_) kicked_at_.reset();
  if (is_ordered) news_.look_early();  // a sync can end before the next regular look
  const Nanoseconds look_at = may_report ? look_if_due(plan, link, has_sent, now) : kNever;
  if (next(plan, link).at > now) orders_answered_ = orders_seen_;
  return look_at;
}

Nanoseconds Contacts::look_if_due(const Plan& plan, const ContactLink& link, bool has_sent, Nanoseconds now) {
  const bool in_reserve = !link.has_budget;
  if (const Nanoseconds look_at = news_.next_look(in_reserve); now < look_at) return look_at;
  if (reporter_->has_news(plan.reason == LinkWait::budget)) {
    news_.found(link.is_metered, in_reserve, now);
    hasten(ContactReason::news, now);
  } else {
    news_.found_none(now);
  }
  // Alerts follow the outcomes of this step with a delay.
  return has_sent ? news_.next_look(in_reserve) : kNever;
}

// So that the hub learns until when this site is complete (B4). Only a loss is worth the urgent reserve.
bool Contacts::wants_ordered_report(const ContactLink& link) const {
  if (options_.has_unreported_loss && options_.has_unreported_loss()) return true;
  if (!options_.is_report_due || !link.has_budget) return false;
  const Nanoseconds asked_at = in_whole_milliseconds(report_asked_at_);
  if (asked_at > Nanoseconds(0) && !reporter_->has_reported(asked_at)) return true;
  return !reporter_->has_reported(link.is_metered ? std::nullopt : kicked_at_) || options_.is_report_due();
}

void Contacts::report_now(Nanoseconds now) {
  if (reporter_ == nullptr) return;
  reporter_->make_report_due();
  hasten(ContactReason::report, now);
}

void Contacts::hasten(ContactReason reason, Nanoseconds now) {
  beat_reason_ = reason;
  heartbeat_.hasten(now);
}

void Contacts::note_success(Nanoseconds now) {
  if (!report_ordered_) orders_answered_ = orders_seen_;
  note_heard(now);
}

void Contacts::note_failure(const char* code, bool is_metered, std::uint64_t random, Nanoseconds now) {
  orders_answered_ = orders_seen_;
  heartbeat_.failed(code, is_metered, random, now);
}

void Contacts::note_heard(Nanoseconds now) {
  beat_reason_ = ContactReason::heartbeat;
  heartbeat_.heard(now);
}

void Contacts::note_kick(Nanoseconds since) {
  kicked_at_ = in_whole_milliseconds(since);
  heartbeat_.retry_now();
}

}  // namespace holdfast
