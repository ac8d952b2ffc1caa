#include "appliance/gateway/fleet/fleet_service.h"

#include <algorithm>
#include <thread>
#include <utility>
#include <vector>

#include "crypto/nonce.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

// A stick's reports may be older than the stored ones, and are gone once they are unloaded.
constexpr Nanoseconds kFirstReadLimit = std::chrono::seconds(10), kFirstReadOfAGateway = std::chrono::seconds(2);
constexpr Nanoseconds kFirstReadCheck = std::chrono::milliseconds(20);
// At most about 5 MB. Beyond it, a device's backlog is shown too high until its next report.
constexpr std::size_t kMostDeferredOutcomes = 20'000;

}  // namespace

FleetService::FleetService(const FleetOptions& options, Log& log)
    : by_stick_(options.by_stick),
      gives_checkpoints_(options.gives_checkpoints),
      checkpoints_(load_le<std::uint32_t>(fresh_nonce().data())),
      store_(open_fleet_store(options.place, options.shown, options.by_stick ? &log : nullptr)),
      updater_(options.by_stick, options.contact_every),
      awaits_hub_(options.awaits_hub) {
  const Nanoseconds end = system_clock().monotonic() + kFirstReadLimit;
  store_->wait_until_read(options.by_stick ? kFirstReadLimit : kFirstReadOfAGateway);
  // The first `carry unload` creates the bucket, so its first read may fail.
  while (options.by_stick && store_->is_loading() && !store_->alert() && system_clock().monotonic() < end)
    std::this_thread::sleep_for(kFirstReadCheck);
  name_view();
}

// A backup from before the first receipt must be recognisable too.
void FleetService::name_view() {
  if (!gives_checkpoints_ || has_any_checkpoint(find(std::string(kWholeHub)).balance.hubs)) return;
  const std::lock_guard lock(checkpoint_mutex_);
  begin_checkpoint();
}

void FleetService::begin_checkpoint() {
  const Nanoseconds now = system_clock().monotonic();
  if (!checkpoints_.is_due(now) || !store_->is_read()) return;
  const HubEntry entry =
      checkpoints_.begin(find(std::string(kWholeHub)).balance.hubs, system_clock().wall().since_1970, now);
  BalanceValue value = hub_value(kWholeHub, entry);
  BucketWrite write{std::move(value.key), {}, std::move(value.text), true};
  write.on_stored = [this] {
    const std::lock_guard lock(checkpoint_mutex_);
    checkpoints_.note_stored();
    checkpoint_stored_.notify_all();
  };
  store_->put(std::move(write));
}

std::optional<HubMark> FleetService::checkpoint() {
  std::unique_lock lock(checkpoint_mutex_);
  begin_checkpoint();
  if (const Nanoseconds wait = checkpoints_.wait(system_clock().monotonic()); wait > Nanoseconds(0))
    checkpoint_stored_.wait_for(lock, wait, [this] { return !checkpoints_.is_pending(); });
  return checkpoints_.give(system_clock().monotonic());
}

template <typename Update>
void FleetService::update(FleetEvent event, const Update& update) {
  event.stored = store_->find(event.fingerprint);
  std::vector<HubEntry> hubs = store_->find(std::string(kWholeHub)).balance.hubs;
  // The store shows a value only some time after it was written.
  if (own_hub_) {
    std::erase_if(hubs, [this](const HubEntry& hub) { return hub.hub == own_hub_->hub; });
    hubs.emplace_back(*own_hub_).at = event.at;
  }
  if (store_->is_read()) event.hubs = hubs;
  FleetUpdater::Values values = update(event);
  if (auto losses = updater_.take_losses()) store_->put(*std::move(losses));
  for (FleetContact& value : values) {
    std::string key = fleet_key(event.fingerprint, value);
    store_->put({std::move(key), std::move(value)});
  }
}

bool FleetService::must_defer() {
  if (awaits_hub_ || store_->is_loading()) return true;
  deferred_outcomes_ = 0;
  for (const auto& [fingerprint, waited] : std::exchange(deferred_, {})) {
    const Deferred& one = waited;
    const FleetEvent event{fingerprint, one.site, one.at};
    bool is_newest = false;  // another gateway may have stored a later report
    if (one.health) {
      update(event, [&](const FleetEvent& at) {
        FleetUpdater::Values values = updater_.contact(at, one.health, one.gateway_key);
        is_newest = !values.empty() && values.front().health;
        return values;
      });
    }
    update(event, [&](const FleetEvent& at) {
      updater_.count_untrusted(at, one.untrusted);
      return FleetUpdater::Values();
    });
    if (!is_newest) continue;
    for (const Delivered& message : one.delivered) {
      update(event, [&](FleetEvent at) {
        // A contact with an earlier time than the stored one would be ignored.
        at.at = updater_.latest_entry(at).last_contact().value_or(at.at);
        return updater_.outcomes(at, message.outcomes, message.stamp);
      });
    }
  }
  return false;
}

void FleetService::defer_delivered(Deferred& deferred, std::span<const FleetOutcome> outcomes,
                                   const std::optional<ReportStamp>& stamp) {
  // The bundles on a stick may belong to another report, so they must not be subtracted from this one.
  if (by_stick_ || !deferred.health || deferred_outcomes_ + outcomes.size() > kMostDeferredOutcomes) return;
  Delivered message{{}, stamp};
  for (FleetOutcome outcome : outcomes) {
    if (!outcome.code.empty() || outcome.rejected) continue;
    outcome.subject = outcome.code = {};
    outcome.hub_faults = {};
    message.outcomes.push_back(outcome);
  }
  deferred_outcomes_ += message.outcomes.size();
  if (!message.outcomes.empty()) deferred.delivered.push_back(std::move(message));
}

template <typename Update>
void FleetService::record(const PublicKey& device, const std::string& site, const Update& update_entry) {
  const std::lock_guard lock(mutex_);
  const bool defers = must_defer();
  update({device.fingerprint(), site, system_clock().wall().since_1970}, [&](const FleetEvent& event) {
    Deferred* deferred =
        defers && deferred_.size() < ContactQueue::kMostDevices ? &deferred_[event.fingerprint] : nullptr;
    if (deferred != nullptr && !deferred->health) *deferred = {site, "", event.at, {}, deferred->untrusted};
    return update_entry(event, deferred);
  });
}

void FleetService::note_bundle(const PublicKey& device, const std::string& site,
                               const std::optional<DeviceHealth>& health, const std::optional<KeyId>& gateway_key) {
  const std::string key = gateway_key ? to_hex(*gateway_key) : "";
  record(device, site, [&](const FleetEvent& event, Deferred* deferred) {
    if (deferred == nullptr || !health || !health->totals) return updater_.contact(event, health, key);
    for (const Delivered& message : deferred->delivered) deferred_outcomes_ -= message.outcomes.size();
    *deferred = {site, key, event.at, health, deferred->untrusted};
    return updater_.contact(event, std::nullopt, key);
  });
}

bool FleetService::note_outcomes(const PublicKey& device, const std::string& site,
                                 std::span<const FleetOutcome> outcomes, const std::optional<ReportStamp>& stamp) {
  if (outcomes.empty()) return false;
  bool keeps_checkpoints = false;
  record(device, site, [&](const FleetEvent& event, Deferred* deferred) {
    if (deferred == nullptr) {
      FleetUpdater::Values values = updater_.outcomes(event, outcomes, stamp);
      keeps_checkpoints = updater_.keeps_checkpoints(event);
      return values;
    }
    std::vector<FleetOutcome> without_times(outcomes.begin(), outcomes.end());
    for (FleetOutcome& outcome : without_times)
      deferred->untrusted += std::exchange(outcome.has_untrusted_time, false) ? 1U : 0U;
    defer_delivered(*deferred, without_times, stamp);
    return updater_.outcomes(event, without_times);
  });
  return gives_checkpoints_ && keeps_checkpoints;
}

void FleetService::end_file() {
  const std::lock_guard lock(mutex_);
  updater_.end_file();
}

void FleetService::put_hub(const HubEntry& entry, std::string_view fingerprint, bool must_sync) {
  BalanceValue value = hub_value(fingerprint, entry);
  store_->put({std::move(value.key), {}, std::move(value.text), must_sync});
  if (fingerprint != kWholeHub) return;
  const std::lock_guard lock(mutex_);
  own_hub_ = entry;
  awaits_hub_ = false;
  (void)must_defer();
}

SiteBalance FleetService::balance_of(const std::string& fingerprint) {
  const std::lock_guard lock(mutex_);
  const FleetEntry entry =
      updater_.latest_entry({fingerprint, "", system_clock().wall().since_1970, find(fingerprint)});
  return site_balance(entry.bound(), entry.balance, find(std::string(kWholeHub)).balance.hubs);
}

void FleetService::clear(const std::string& fingerprint, LossGroup group, Nanoseconds noticed) {
  ClearedAt cleared = find(fingerprint).balance.cleared;
  Nanoseconds& at = cleared.at(static_cast<std::size_t>(group));
  at = std::max(at, noticed);
  BalanceValue value = cleared_value(fingerprint, cleared);
  store_->put({std::move(value.key), {}, std::move(value.text), true});
}

std::optional<Alert> FleetService::alert() {
  name_view();
  const std::lock_guard lock(mutex_);
  (void)must_defer();
  return store_->alert();
}

void FleetService::note_refusal(const PublicKey& device, const std::string& site, std::string_view code, bool authentic,
                                const std::optional<KeyId>& unknown_key) {
  const std::string key = unknown_key ? to_hex(*unknown_key) : "";
  record(device, site,
         [&](const FleetEvent& event, Deferred*) { return updater_.refusal(event, code, authentic, key); });
}

FleetView FleetService::view(std::span<const FleetMember> members) const {
  return store_->view(members, system_clock().wall().since_1970);
}

}  // namespace holdfast
