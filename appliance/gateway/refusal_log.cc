#include "appliance/gateway/refusal_log.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "crypto/text.h"
#include "forwarder/bundle/refusal.h"

namespace holdfast {
namespace {

// In each period a code is logged once for each device, and for so many devices.
constexpr Nanoseconds kRefusalLogPeriod = std::chrono::minutes(1);
constexpr std::size_t kMostLoggedDevices = 10;
constexpr std::size_t kMostRecentEnrolled = 20, kMostRecentUnknown = 5;

}  // namespace

RefusalLog::RefusalLog(Log& log) : log_(log) {
  for (const Code& code : bundle_codes()) {
    if (!std::string_view(code.code).starts_with("receipt_")) tallies_.try_emplace(code.code);
  }
}

std::optional<std::uint64_t> RefusalLog::admit(Tally& tally, RecentRefusal refusal) {
  const Nanoseconds now = Progress::now();
  const KeyId device = refusal.device.value_or(KeyId{});
  const std::uint64_t count = refusal.count;
  std::vector<Recent>& list = refusal.site.empty() ? unknown_ : enrolled_;
  const auto earlier = std::ranges::find_if(list, [&](const Recent& one) {
    return one.refusal.device == refusal.device && one.refusal.code == refusal.code;
  });
  if (earlier != list.end()) {
    refusal.count += earlier->refusal.count;
    list.erase(earlier);
  } else if (list.size() == (refusal.site.empty() ? kMostRecentUnknown : kMostRecentEnrolled)) {
    list.erase(list.begin());
  }
  list.push_back({std::move(refusal), now});

  tally.count += count;
  if (now >= tally.period_ends) {
    tally.period_ends = now + kRefusalLogPeriod;
    tally.logged.clear();
  }
  if (tally.logged.size() < kMostLoggedDevices && tally.logged.insert(device).second)
    return std::exchange(tally.unlogged, 0);
  tally.unlogged += count;
  return std::nullopt;
}

void RefusalLog::note_rejected(Reason reason, const KeyId& device, const std::string& site, std::uint64_t records) {
  const std::string_view code = reason_text(reason);
  std::unique_lock lock(mutex_);
  const auto unlogged = admit(rejections_[code], {code, true, device, site, "", records});
  lock.unlock();
  if (!unlogged) return;
  log_.warning(
      "a target rejected a device's records",
      {{"reason", OwnWords{code}}, {"site", ConfigName{site}}, {"records", records}, {"not_logged", *unlogged}});
}

std::vector<RecentRefusal> RefusalLog::recent() const {
  const std::lock_guard lock(mutex_);
  const Nanoseconds now = Progress::now();
  std::vector<RecentRefusal> all;
  all.reserve(enrolled_.size() + unknown_.size());
  for (const std::vector<Recent>* list : {&enrolled_, &unknown_}) {
    for (auto one = list->rbegin(); one != list->rend(); ++one) all.emplace_back(one->refusal).age = now - one->at;
  }
  return all;
}

void RefusalLog::note(const char* code, const std::optional<KeyId>& device, const std::string& site,
                      const std::string& claimed_site, std::string_view why) {
  std::unique_lock lock(mutex_);
  const auto unlogged = admit(tallies_[code], {code, false, device, site, std::string(why), 1});
  lock.unlock();
  if (!unlogged) return;
  const std::string key = device ? to_hex(*device) : "";
  log_.warning("refused a device's records", {{"code", OwnWords{code}},
                                              {"site", ConfigName{site}},
                                              {"bundle_site", ConfigName{claimed_site}},
                                              {"key", OwnWords{key}},
                                              {"why", OwnWords{why.empty() ? code_text(code) : why}},
                                              {"not_logged", *unlogged}});
}

RefusalCounts RefusalLog::counts() const {
  RefusalCounts counts;
  const std::lock_guard lock(mutex_);
  for (const auto& [code, tally] : tallies_) counts.emplace(code, tally.count);
  return counts;
}

}  // namespace holdfast
