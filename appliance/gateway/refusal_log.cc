#include "appliance/gateway/refusal_log.h"

#include <utility>

#include "appliance/base/progress.h"
#include "crypto/text.h"
#include "forwarder/bundle/refusal.h"

namespace holdfast {
namespace {

// In each period a code is logged once for each device, and for so many devices.
constexpr Nanoseconds kRefusalLogPeriod = std::chrono::minutes(1);
constexpr std::size_t kMostLoggedDevices = 10;

}  // namespace

RefusalLog::RefusalLog(Log& log) : log_(log) {
  for (const Code& code : bundle_codes()) {
    if (!std::string_view(code.code).starts_with("receipt_")) tallies_.try_emplace(code.code);
  }
}

void RefusalLog::note(const char* code, const std::optional<KeyId>& device, const std::string& site,
                      const std::string& claimed_site, std::string_view why) {
  std::uint64_t unlogged = 0;
  {
    const std::lock_guard lock(mutex_);
    Tally& tally = tallies_[code];
    ++tally.count;
    if (const Nanoseconds now = Progress::now(); now >= tally.period_ends) {
      tally.period_ends = now + kRefusalLogPeriod;
      tally.logged.clear();
    }
    if (tally.logged.size() == kMostLoggedDevices || !tally.logged.insert(device.value_or(KeyId{})).second) {
      ++tally.unlogged;
      return;
    }
    unlogged = std::exchange(tally.unlogged, 0);
  }
  const std::string key = device ? to_hex(*device) : "";
  log_.warning("refused a device's records", {{"code", OwnWords{code}},
                                              {"site", ConfigName{site}},
                                              {"bundle_site", ConfigName{claimed_site}},
                                              {"key", OwnWords{key}},
                                              {"why", OwnWords{why.empty() ? code_text(code) : why}},
                                              {"not_logged", unlogged}});
}

RefusalCounts RefusalLog::counts() const {
  RefusalCounts counts;
  const std::lock_guard lock(mutex_);
  for (const auto& [code, tally] : tallies_) counts.emplace(code, tally.count);
  return counts;
}

}  // namespace holdfast
