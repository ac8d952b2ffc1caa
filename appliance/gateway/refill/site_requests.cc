#include "appliance/gateway/refill/site_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/status/status_text.h"
#include "forwarder/refill_claims.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kMostRefillRestarts = 8;  // each costs the device the whole period again
constexpr std::size_t kMostListedRequests = 128;  // the file is rewritten for each bundle of copies
constexpr Nanoseconds kLargestSiteClockError = std::chrono::minutes(1);
constexpr const char* kSiteLacksDeliveryTimes =
    "the device's version cannot honour --delivered-since. Upgrade it, or use --since";
constexpr const char* kSiteHadOtherSpool = "the site had another spool in that period";

std::uint64_t count_without(std::uint64_t count, std::uint64_t part) {
  return count - std::min(count, part);
}

// K12 and K13. The restore of a hub says nothing about the rows that its targets lack.
RefillId new_attempt_id(const SiteRequest& request) {
  const RefillId id = new_refill_id(is_replacing(request.id));
  return request.is_automatic || keeps_claims(request.id) ? keeping_claims(id) : id;
}

std::string gap_on_device(const SiteRequest& request, const RefillReport& report) {
  if (report.kept_since && *report.kept_since > request.period.since)
    return "the device has kept every record only since " + wall_text(Nanoseconds(*report.kept_since).count());
  if (report.is_only_too_early) return "the period may begin before the device's kept records";
  return "the device could not send every record. `holdfast refill list` there gives the cause";
}

}  // namespace

void CopyCount::add(const CopyCount& other) {
  received += other.received;
  unwanted += other.unwanted;
  already_there += other.already_there;
  is_unchecked = is_unchecked || other.is_unchecked;
}

RefillOrder SiteRequest::order() const {
  if (!period.by_delivery) return {attempt.id, period.since, period.until};
  const Nanoseconds since = std::max(std::min(arrived_since, period.since) - kLargestSiteClockError, Nanoseconds(0));
  return {attempt.id, since, period.until + kLargestSiteClockError, true};
}

void SiteRequest::give_up(std::string why, Nanoseconds now) {
  state = RefillState::incomplete;
  gap = std::move(why);
  is_only_too_early = false;
  ended_at = now;
}

RefillStatus SiteRequest::status(const std::string& site) const {
  RefillStatus status{.id = id, .site = site, .targets = targets, .period = period, .state = state, .detail = gap};
  status.is_unchecked = attempt.copies.is_unchecked && !is_automatic;
  status.is_only_too_early = is_only_too_early && state == RefillState::incomplete;
  // A stateless gateway counts a copy again if its receipt was lost.
  if (attempt.total) status.total = count_without(*attempt.total, attempt.copies.unwanted);
  status.sent = std::min(attempt.delivered, status.total.value_or(UINT64_MAX));
  if (attempt.copies.already_there > 0) status.already_there = std::min(attempt.copies.already_there, status.sent);
  if (state == RefillState::waiting) status.detail = "it waits for the device's next report over a link";
  if (is_open() && attempt.spool != 0 && attempt.state == RefillState::waiting && attempt.copies.received == 0)
    status.detail = "the device begins once its earlier records have their receipts, also from sticks";
  if (is_open() && has_ended(attempt.state)) status.detail = "its copies wait for the hub's targets";
  if (allows_repeats && restarts > 0 && status.detail.empty())
    status.detail = "it had to begin again, so the target may have got some copies more than once";
  if (has_left_out_dropped)
    status.detail.append(status.detail.empty() ? "" : "; ")
        .append("it leaves out records that were discarded or have expired at the hub; --include-dropped sends them");
  return status;
}

const SiteRequest* SiteRequests::current() const {
  const auto found = std::ranges::find_if(
      requests, [](const SiteRequest& request) { return request.is_open() && !has_ended(request.attempt.state); });
  return found == requests.end() ? nullptr : &*found;
}

SiteRequest* SiteRequests::find_attempt(RefillId attempt) {
  const auto found = std::ranges::find_if(
      requests, [attempt](const SiteRequest& request) { return request.is_open() && request.attempt.id == attempt; });
  return found == requests.end() ? nullptr : &*found;
}

bool SiteRequests::add(SiteRequest request) {
  if (std::cmp_greater_equal(std::ranges::count_if(requests, &SiteRequest::is_open), kMostOpenRefills)) return false;
  request.attempt = {new_attempt_id(request)};
  request.after_loss = seen_loss;
  if (requests.size() >= kMostListedRequests) {
    const auto value = [](const SiteRequest& one) { return std::pair(one.is_open(), one.raises_alert()); };
    requests.erase(std::ranges::min_element(requests, {}, value));
  }
  requests.push_back(std::move(request));
  return true;
}

void SiteRequests::cancel(SiteRequest& request, Nanoseconds now) {
  if (!request.is_open()) return;
  if (request.attempt.spool != 0) abandoned.push_back(request.attempt.id);
  request.state = RefillState::cancelled;
  request.gap.clear();
  request.ended_at = now;
}

void SiteRequests::restart(SiteRequest& request, Nanoseconds now) {
  if (++request.restarts > kMostRefillRestarts)
    return request.give_up("it had to begin again too often. Let the device use only this gateway", now);
  abandoned.push_back(std::exchange(request.attempt, {new_attempt_id(request)}).id);
  request.state = RefillState::waiting;
}

void SiteRequests::note_report(const DeviceHealth& health, Nanoseconds now) {
  if (!health.refill || !health.totals) {
    while (const SiteRequest* next = current()) find_attempt(next->attempt.id)->give_up(kSiteKeepsNothing, now);
    return;
  }
  const RefillReport& report = *health.refill;
  if (SiteRequest* request = find_attempt(report.id); request != nullptr && !has_ended(request->attempt.state)) {
    RefillAttempt& attempt = request->attempt;
    attempt.state = report.state;
    attempt.sent = report.sent;
    attempt.total = has_ended(report.state) ? std::max(report.sent, report.total.value_or(0)) : report.total;
    request->state = RefillState::sending;
    // Each copy is counted before its receipt, so a hub that knows of fewer was restored.
    if (report.state == RefillState::cancelled || (has_ended(report.state) && report.sent > attempt.copies.received)) {
      restart(*request, now);
    } else if (report.state == RefillState::incomplete) {
      request->is_only_too_early = report.is_only_too_early && !request->is_automatic && request->gap.empty();
      request->gap = gap_on_device(*request, report);
    }
  }
  while (current() != nullptr && current()->period.by_delivery && !report.knows_delivery_times)
    find_attempt(current()->attempt.id)->give_up(kSiteLacksDeliveryTimes, now);
  if (const SiteRequest* next = current()) {
    SiteRequest& asked = *find_attempt(next->attempt.id);
    const std::uint64_t spool = std::uint64_t{health.totals->spool} + 1;
    if (asked.attempt.spool == 0) asked.attempt.spool = spool;
    if (asked.attempt.spool != spool) asked.gap = kSiteHadOtherSpool;
  }
}

void SiteRequests::note_copies(RefillId attempt, const CopyCount& copies, const HubHistory& hub) {
  SiteRequest* request = find_attempt(attempt);
  if (request == nullptr) {
    // They were on their way into the spool when the attempt ended.
    if (copies.received > 0 && std::ranges::count(abandoned, attempt) == 0) abandoned.push_back(attempt);
    return;
  }
  request->state = RefillState::sending;
  if (request->attempt.copies.received == 0) request->attempt.hub.digest = hub.digest;
  request->attempt.hub.run = hub.run;
  request->attempt.copies.add(copies);
}

void SiteRequests::note_held(const RefillAttempt& before, const CopiesAtHub& held, Nanoseconds former_spool_until,
                             Nanoseconds now) {
  SiteRequest* request = find_attempt(before.id);
  if (request == nullptr) return;
  if (before.copies.received > 0 && before.hub.digest != held.history.digest) return restart(*request, now);
  const std::uint64_t delivered =
      count_without(before.copies.received, before.copies.unwanted + held.waiting + held.failed);
  request->attempt.delivered = std::max(request->attempt.delivered, delivered);
  if (!has_ended(before.state) || held.waiting > 0) return;
  if (held.failed > 0)
    return request->give_up(fmt::format("the hub has quarantined or dropped {} of the copies", count_text(held.failed)),
                            now);
  if (former_spool_until > request->order().since) return request->give_up(kSiteHadOtherSpool, now);
  if (request->attempt.copies.is_unchecked && !request->is_automatic)
    return request->give_up((request->gap.empty() ? "" : request->gap + ", and ") + kUncheckedGap, now);
  request->state = request->gap.empty() ? RefillState::done : RefillState::incomplete;
  request->ended_at = now;
}

void SiteRequests::forget_old(Nanoseconds now) {
  std::erase_if(requests, [now](const SiteRequest& request) {
    return !request.is_open() && !request.raises_alert() && now - request.ended_at > kRefillsListedFor;
  });
}

}  // namespace holdfast
