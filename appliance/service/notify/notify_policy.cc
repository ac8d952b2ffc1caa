#include "appliance/service/notify/notify_policy.h"

#include <algorithm>
#include <set>
#include <utility>

#include "appliance/service/status/status_answer.h"
#include "forwarder/net/backoff.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kNotifyStartup = 10s;     // after a start or a reload, alerts may still be missing
constexpr Nanoseconds kLongestNoteStep = 1min;  // a longer one was a suspend, in which nothing was seen
constexpr Nanoseconds kLossEndsAfter = 10s, kRemindAfter = std::chrono::days(7);
constexpr int kLongestGathering = 12;  // times `after`
constexpr std::size_t kMostUntoldLosses = 16, kMostSitesNamed = 10;
constexpr std::size_t kMostUntoldEnds = 200, kMostWatchedSubjects = 200;  // an alert has no more subject ids
constexpr Nanoseconds kWithTraffic = 30s;
constexpr Nanoseconds kSaveChangesEvery = 1min, kSaveAgesEvery = 1h;
constexpr BackoffOptions kNotifyBackoff{.first = 5s, .cap = 30min}, kMeteredNotifyBackoff{.first = 1min, .cap = 6h};

std::string loss_key(const Alert& alert) {
  return std::string(alert.code) + ' ' + alert.about;
}

}  // namespace

NotifyPolicy::NotifyPolicy(const NotifyConfig& config, NotifyState state, Nanoseconds stop)
    : config_(config), state_(std::move(state)), began_(state_.now + stop), saved_at_(began_) {
  state_.now = began_;
  for (auto& [key, known] : state_.conditions) {
    if (known.kind == ConditionKind::outage) known.present_for = 0s;
  }
  if (!config_.heartbeat_url.is_set()) state_.heartbeat_failure = {};
  if (!config_.url.is_set()) state_.message_failure = {};
}

void NotifyPolicy::note(Observation seen, Nanoseconds elapsed, Occasion occasion) {
  state_.now += elapsed;
  seen_ = std::move(seen);
  const Nanoseconds step = elapsed <= kLongestNoteStep ? elapsed : 0s;
  std::set<std::size_t> losses;
  for (const auto& [key, condition] : seen_.conditions) {
    note_present(key, condition, step, occasion);
    KnownCondition& known = state_.conditions.at(key);
    if (known.kind == ConditionKind::outage && elapsed > kLongestNoteStep) known.present_for = 0s;
    if (known.kind == ConditionKind::loss && !known.is_told && config_.url.is_set()) losses.insert(condition.alert);
  }
  for (auto known = state_.conditions.begin(); known != state_.conditions.end();) {
    const bool ends = !seen_.conditions.contains(known->first) && has_ended(known->second, step, occasion);
    has_changed_ = has_changed_ || ends;
    if (ends) note_end(known->first, known->second);
    known = ends ? state_.conditions.erase(known) : std::next(known);
  }
  for (const std::size_t alert : losses) {
    const std::string key = loss_key(seen_.alerts[alert]);
    const bool is_new = !state_.untold_losses.contains(key);
    if (is_new && state_.untold_losses.size() >= kMostUntoldLosses) continue;
    state_.untold_losses[key] = describe(alert);
    must_save_ = must_save_ || is_new;
  }
  // The failure of a message that is no longer needed would never end.
  if (state_.message_failure.text.empty() || need(Occasion::end_of_sync) != Need::nothing) return;
  if (occasion == Occasion::running && state_.now - began_ < kNotifyStartup) return;
  state_.message_failure = {};
  has_changed_ = true;
}

void NotifyPolicy::note_present(const std::string& key, const NotifyCondition& condition, Nanoseconds step,
                                Occasion occasion) {
  const auto [place, is_new] = state_.conditions.try_emplace(key);
  KnownCondition& known = place->second;
  if (is_new) {
    const auto earlier = state_.conditions.find(condition.told_with);
    known.is_told = earlier != state_.conditions.end() && earlier->second.is_told;
    known.is_muted = known.is_told && condition.is_sequel;
    known.since = state_.now;
    state_.untold_ends.erase(key);
    has_changed_ = true;
  } else {
    known.present_for += step;
  }
  // Only a `sync` can have had the alert before its first observation.
  if (occasion == Occasion::end_of_sync && state_.now - began_ >= condition.age)
    known.since = std::min(known.since, state_.now - condition.age);
  if (!is_new && known.kind < condition.kind) {  // an outage has turned out to be a fault
    known.is_told = false;
    known.present_for = 0s;
  }
  if (is_new || !known.is_told) known.kind = condition.kind;
  known.scope = condition.scope;
  if (const Alert& alert = seen_.alerts[condition.alert]; alert.subject_ids.size() <= 1) known.problem = alert.problem;
  known.absent_for = 0s;
  has_changed_ = has_changed_ || (!known.is_told && known.present_for < config_.after);
}

bool NotifyPolicy::has_ended(KnownCondition& known, Nanoseconds step, Occasion occasion) const {
  if (known.kind == ConditionKind::outage) known.present_for = 0s;
  if (!seen_.has_examined(known.scope)) return false;
  if (occasion == Occasion::end_of_sync) return true;
  known.absent_for += step;
  if (state_.now - began_ < kNotifyStartup) return false;
  const Nanoseconds wait = known.kind == ConditionKind::loss ? std::min(config_.after, kLossEndsAfter) : config_.after;
  return !known.is_told || known.absent_for >= wait;
}

void NotifyPolicy::note_end(const std::string& key, const KnownCondition& known) {
  // An alert about devices ends as a whole. A subject may only have made way for one that fell silent later.
  const auto continues = [&](const auto& one) {
    const auto& [other, condition] = one;
    const Alert& alert = seen_.alerts[condition.alert];
    if (!alert.subject_ids.empty())
      return alert.subject_ids.size() >= kMostWatchedSubjects && key.starts_with(std::string_view(alert.code));
    return !alert.sites.empty() && key.starts_with(condition.site.empty() ? other : condition.told_with);
  };
  if (!known.is_told || known.is_muted || state_.untold_ends.size() >= kMostUntoldEnds) return;
  if (std::ranges::none_of(seen_.conditions, continues)) state_.untold_ends[key] = known.problem;
}

// They wait for an end or for news that is about to follow, so that one message has both.
bool NotifyPolicy::are_ends_due() const {
  return !state_.untold_ends.empty() && std::ranges::none_of(state_.conditions, [&](const auto& one) {
    const auto& [key, known] = one;
    if (seen_.conditions.contains(key)) return !known.is_told && is_trouble(known);
    return known.is_told && seen_.has_examined(known.scope);
  });
}

// Time in which nothing was seen counts as age, but a condition must also be seen for `after`. Otherwise, a fault of a
// few seconds at a shutdown and at the next start would have lasted all night.
bool NotifyPolicy::has_lasted(const KnownCondition& known, Occasion occasion) const {
  if (known.kind == ConditionKind::loss) return true;
  const Nanoseconds least = known.kind == ConditionKind::outage ? config_.outage_after : config_.after;
  if (state_.now - known.since < least) return false;
  return occasion == Occasion::end_of_sync || known.present_for >= std::min(least, config_.after);
}

// Of a present condition.
bool NotifyPolicy::is_trouble(const KnownCondition& known) const {
  if (known.is_muted) return false;
  return known.kind != ConditionKind::outage || known.is_told || state_.now - known.since >= config_.outage_after;
}

bool NotifyPolicy::is_well() const {
  return std::ranges::none_of(seen_.conditions,
                              [&](const auto& one) { return is_trouble(state_.conditions.at(one.first)); });
}

// Devices that fail together are noticed one by one, so their message waits while more of them follow (N3).
bool NotifyPolicy::has_news(Occasion occasion) const {
  bool has_device = false, is_gathering = false;
  for (const auto& [key, condition] : seen_.conditions) {
    const KnownCondition& known = state_.conditions.at(key);
    if (known.is_told) continue;
    const bool is_ripe = has_lasted(known, occasion);
    const bool may_wait = !condition.site.empty() && known.kind != ConditionKind::loss &&
                          known.present_for < kLongestGathering * config_.after;
    if (is_ripe && !may_wait) return true;
    if (may_wait) (is_ripe ? has_device : is_gathering) = true;
  }
  return !state_.untold_losses.empty() || (has_device && !is_gathering);
}

NotifyPolicy::Need NotifyPolicy::need(Occasion occasion) const {
  if (!config_.url.is_set()) return Need::nothing;
  if (has_news(occasion)) return Need::news;
  const auto is_open = [](const auto& one) { return one.second.is_told && !one.second.is_muted; };
  const auto is_muted = [&](const auto& one) { return state_.conditions.at(one.first).is_muted; };
  if (std::ranges::none_of(state_.conditions, is_open) && std::ranges::all_of(seen_.conditions, is_muted))
    return state_.owes_all_clear ? Need::all_clear : Need::nothing;
  if (are_ends_due()) return Need::ends;
  const bool still_holds = std::ranges::any_of(
      state_.conditions, [&](const auto& one) { return is_open(one) && seen_.conditions.contains(one.first); });
  const bool is_old = state_.sent_at.empty() || state_.now - state_.sent_at.back() >= kRemindAfter;
  return still_holds && is_old ? Need::reminder : Need::nothing;
}

std::optional<Notice> NotifyPolicy::due_message(Occasion occasion) const {
  if (occasion == Occasion::running && state_.now < message_retry_.at) return std::nullopt;
  if (!state_.sent_at.empty() && state_.now - state_.sent_at.back() < config_.after) return std::nullopt;
  const Need needed = need(occasion);
  if (needed == Need::nothing) return std::nullopt;
  // The last word of a day is never that all is well, because the next fault could not be reported.
  std::size_t most = kMostMessagesADay - (needed == Need::all_clear ? 1 : 0);
  if (needed == Need::ends) most /= 2;  // the rest is kept for faults
  const auto is_recent = [&](Nanoseconds at) { return state_.now - at <= 24h; };
  if (std::cmp_greater_equal(std::ranges::count_if(state_.sent_at, is_recent), most)) return std::nullopt;

  Notice notice{.alerts = {}, .is_reminder = needed == Need::reminder || needed == Need::ends};
  if (needed == Need::all_clear) return notice;
  notice.ends = state_.untold_ends;
  std::set<std::size_t> fresh, old;
  for (const auto& [key, condition] : seen_.conditions) {
    const KnownCondition& known = state_.conditions.at(key);
    if (!is_trouble(known)) continue;
    notice.conditions.push_back(key);
    (known.is_told ? old : fresh).insert(condition.alert);
  }
  std::set<std::string> present;
  for (const std::size_t alert : fresh) {
    old.erase(alert);
    present.insert(loss_key(seen_.alerts[alert]));
    notice.alerts.push_back(describe(alert));
  }
  for (const auto& [key, alert] : state_.untold_losses) {
    notice.losses.push_back(key);
    if (!present.contains(key)) notice.alerts.push_back(alert);
  }
  for (const std::size_t alert : old) notice.alerts.push_back(describe(alert));
  return notice;
}

Json NotifyPolicy::describe(std::size_t alert) const {
  Alert copy = seen_.alerts[alert];
  copy.since = state_.now;
  std::set<std::string_view> told;
  for (const auto& [key, condition] : seen_.conditions) {
    if (condition.alert != alert) continue;
    const KnownCondition& known = state_.conditions.at(key);
    copy.since = std::min(*copy.since, known.since);
    if (known.is_told) told.insert(condition.site);
  }
  std::vector<std::string> sites = std::move(copy.sites);
  copy.sites = {};
  Json fields = alerts_answer({copy}, state_.now).list().front();
  if (sites.empty()) return fields;
  fields.set("site_count", std::uint64_t{sites.size()});
  std::ranges::stable_partition(sites, [&](const std::string& site) { return !told.contains(site); });
  sites.resize(std::min(sites.size(), kMostSitesNamed));
  fields.set("sites", json_list(sites));
  return fields;
}

void NotifyPolicy::schedule(Retry& retry, bool has_failed, bool is_metered) const {
  retry.failures = has_failed ? retry.failures + 1 : 0;
  const BackoffOptions& options = is_metered ? kMeteredNotifyBackoff : kNotifyBackoff;
  retry.at = state_.now + (has_failed ? Backoff::ceiling(options, retry.failures) : 0s);
}

void NotifyPolicy::message_ended(const Notice& notice, const SendFailure& failure, bool is_metered) {
  schedule(message_retry_, !failure.text.empty(), is_metered);
  has_changed_ = std::exchange(state_.message_failure, failure) != failure || has_changed_;
  if (!failure.text.empty()) return;
  for (const std::string& key : notice.conditions) {
    if (const auto known = state_.conditions.find(key); known != state_.conditions.end()) known->second.is_told = true;
  }
  for (const std::string& key : notice.losses) state_.untold_losses.erase(key);
  for (const auto& [key, problem] : notice.ends) state_.untold_ends.erase(key);
  state_.owes_all_clear = !notice.is_all_clear();
  if (notice.is_all_clear()) state_.untold_ends.clear();
  state_.sent_at.push_back(state_.now);
  if (state_.sent_at.size() > kMostMessagesADay) state_.sent_at.erase(state_.sent_at.begin());
  must_save_ = true;
}

bool NotifyPolicy::is_heartbeat_due(Occasion occasion) const {
  if (!config_.heartbeat_url.is_set()) return false;
  if (occasion == Occasion::end_of_sync) return true;  // its exit status has decided
  if (!is_well()) return false;
  const Nanoseconds every = config_.heartbeat_every.value_or(kDefaultHeartbeatEvery);
  if (state_.now - began_ < std::min(every, kNotifyStartup) || state_.now < heartbeat_retry_.at) return false;
  if (state_.heartbeat_at && state_.now - *state_.heartbeat_at < every) return false;
  return config_.uplinks.empty() || config_.heartbeat_every ||
         (traffic_at_ && state_.now - *traffic_at_ <= kWithTraffic);
}

void NotifyPolicy::heartbeat_ended(const SendFailure& failure, bool is_metered) {
  const Nanoseconds every = config_.heartbeat_every.value_or(kDefaultHeartbeatEvery);
  schedule(heartbeat_retry_, !failure.text.empty(), is_metered);
  // Without a cost, a sign of life must not wait for a long backoff.
  if (!is_metered) heartbeat_retry_.at = std::min(heartbeat_retry_.at, state_.now + every);
  has_changed_ = std::exchange(state_.heartbeat_failure, failure) != failure || has_changed_;
  if (!failure.text.empty()) return;
  state_.heartbeat_at = state_.now;
  must_save_ = must_save_ || every >= kSaveAgesEvery;
}

bool NotifyPolicy::needs_saving() const {
  const Nanoseconds unsaved = state_.now - saved_at_;
  // Without a trusted clock, a power cut loses the time since the last save.
  return must_save_ || (has_changed_ && unsaved >= kSaveChangesEvery) ||
         (!state_.conditions.empty() && unsaved >= kSaveAgesEvery);
}

void NotifyPolicy::note_saved() {
  saved_at_ = state_.now;
  has_changed_ = must_save_ = false;
}

}  // namespace holdfast
