#include "appliance/gateway/custody/hub_balance.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <thread>
#include <utility>

#include "appliance/base/progress.h"
#include "crypto/nonce.h"
#include "spool/base/new_stop_source.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr const char* kAccountsFile = "accounts.state";
constexpr const char* kDeliveredTimesFile = "delivered.json";
constexpr std::size_t kMostAccountsBytes = std::size_t{64} << 20;
// A larger file is saved less often, at about 10 KB a second.
constexpr Nanoseconds kSaveAccountsEvery = std::chrono::seconds(5), kSavePausePerByte = std::chrono::microseconds(100);
constexpr int kCensusPauseFactor = 20;  // a large backlog takes a twentieth of one processor
// Then the hub also checks the reports that other gateways have stored, and repairs entries that the store has lost.
constexpr Nanoseconds kFullPassEvery = std::chrono::minutes(1);
constexpr Nanoseconds kStoredLossesPoll = std::chrono::milliseconds(10);

std::uint32_t place_of_hub(const std::string& directory) {
  std::array<char, 256> host{};
  (void)::gethostname(host.data(), host.size() - 1);
  return crc32c(as_bytes(host.data() + directory)) | 1U;
}

SiteAccounts load_accounts(const std::string& directory) {
  const auto files = open_posix_file_system(directory);
  Bytes bytes;
  if (!files || !read_file_into(**files, kAccountsFile, kMostAccountsBytes, bytes)) return {};
  return SiteAccounts::decode(bytes).value_or(SiteAccounts());
}

std::map<std::string, Nanoseconds> load_delivered_times(const std::string& directory) {
  const auto files = open_posix_file_system(directory);
  Bytes bytes;
  if (!files || !read_file_into(**files, kDeliveredTimesFile, kMostAccountsBytes, bytes)) return {};
  const Json stored = parse_json(as_text(bytes)).value_or(Json());
  std::map<std::string, Nanoseconds> times;
  for (const auto& [fingerprint, time] : stored.fields()) times[fingerprint] = stored_time(time);
  return times;
}

bool reports_kept_records(const FleetEntry& entry) {
  return entry.report && entry.report->health && entry.report->health->refill;
}

}  // namespace

void HubBalance::attach(Spool& spool) {
  const SpoolStatus status = spool.status();
  {
    const std::lock_guard spool_lock(spool_mutex_);
    const std::lock_guard lock(mutex_);
    spool_ = &spool;
    detaching_ = {};
    if (!std::exchange(is_loaded_, true)) accounts_ = load_accounts(directory_);
    accounts_.begin_run({static_cast<std::uint32_t>(spool.run().spool), crc32c(as_bytes(status.era)), spool.taken()},
                        load_le<std::uint16_t>(fresh_nonce().data()));
    has_saved_run_ = false;
    is_unsaved_ = has_news_ = true;
  }
  save();
}

void HubBalance::detach() {
  {
    const std::lock_guard lock(mutex_);
    detaching_.request_stop();
  }
  note_position();
  {
    const std::lock_guard spool_lock(spool_mutex_);
    spool_ = nullptr;
  }
  save();
}

void HubBalance::save() {
  const std::lock_guard save_lock(save_mutex_);
  std::unique_lock lock(mutex_);
  if (!std::exchange(is_unsaved_, false)) return;
  has_finding_ = false;
  const Bytes bytes = accounts_.encode();
  const FileSync sync = has_saved_run_ ? FileSync::content : FileSync::content_and_name;
  lock.unlock();
  const auto files = open_posix_file_system(directory_);
  const Result<void> saved = files ? replace_file(**files, kAccountsFile, bytes, sync) : files.error();
  lock.lock();
  save_at_ =
      Progress::now() + std::max(kSaveAccountsEvery, kSavePausePerByte * static_cast<std::int64_t>(bytes.size()));
  save_error_ = saved ? "" : saved.error().text;
  is_unsaved_ = is_unsaved_ || !saved;
  has_saved_run_ = has_saved_run_ || saved.ok();
}

// An earlier or a missing time only makes a refill longer, so a failure is no alert.
void HubBalance::save_delivered_times(const FleetService& fleet, const DeviceTable& devices) {
  const std::vector<HubEntry> hubs = fleet.find(std::string(kWholeHub)).balance.hubs;
  std::map<std::string, Nanoseconds> times;
  Json::Fields fields;
  for (const EnrolledDevice& device : devices.devices()) {
    const std::string fingerprint = device.key.fingerprint();
    const FleetEntry stored = fleet.find(fingerprint);
    const Nanoseconds time = delivered_until(stored.bound(), stored.balance, hubs);
    if (reports_kept_records(stored) && time > Nanoseconds(0))
      fields.emplace_back(fingerprint, stored_time_json(times[fingerprint] = time));
  }
  if (std::exchange(delivered_times_, times) == times) return;
  if (const auto files = open_posix_file_system(directory_))
    (void)replace_file(**files, kDeliveredTimesFile, as_bytes(json_text(std::move(fields))), FileSync::content);
}

std::optional<Alert> HubBalance::alert() const {
  const std::lock_guard lock(mutex_);
  if (save_error_.empty()) return std::nullopt;
  return Alert{"fleet_file", kAccountsFile,
               "cannot save the sites' accounts in " + directory_ + " (" + save_error_ +
                   "), so a restore of this hub might hide a loss",
               "free disk space, or make the directory writable"};
}

void HubBalance::note_bundle(const AuthenticBundle& bundle) {
  if (bundle.is_joined) return;
  const BundleOrigin& origin = bundle.content.origin;
  const std::string fingerprint = bundle.device.key.fingerprint();
  const std::lock_guard lock(mutex_);
  SiteAccount& account = accounts_.devices[fingerprint];
  if (std::exchange(account.reads_marks, origin.reads_marks) != origin.reads_marks) is_unsaved_ = true;
  if (!origin.health || !origin.health->totals) return;
  const auto unaccounted = account.unaccounted;
  if (accounts_.check_report(account, origin.health->totals->marks)) is_unsaved_ = has_news_ = true;
  if (account.unaccounted == unaccounted) return;
  has_finding_ = true;
  losses_found_at_[fingerprint] = system_clock().wall().since_1970;
}

Nanoseconds HubBalance::loss_found_at(const std::string& fingerprint) const {
  const std::lock_guard lock(mutex_);
  const auto found = losses_found_at_.find(fingerprint);
  return found == losses_found_at_.end() ? Nanoseconds(0) : found->second;
}

void HubBalance::note_silent_subjects(std::map<std::string, std::uint64_t> by_site) {
  const std::lock_guard lock(mutex_);
  has_news_ = has_news_ || by_site != silent_subjects_;
  silent_subjects_ = std::move(by_site);
}

void HubBalance::note_position() {
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr) return;
  const std::uint64_t taken = spool_->taken();
  const std::lock_guard lock(mutex_);
  accounts_.note_taken(taken);
}

std::optional<HubMark> HubBalance::note_commit(const std::string& fingerprint, const std::string& site,
                                               std::uint64_t new_records) {
  const std::lock_guard lock(mutex_);
  SiteAccount& account = accounts_.devices[fingerprint];
  account.note_stored(site, new_records);
  is_unsaved_ = has_news_ = true;
  if (!is_loaded_) return std::nullopt;
  const HubMark mark = accounts_.give_mark(account);
  return account.reads_marks ? std::optional(mark) : std::nullopt;
}

bool HubBalance::is_due(const SpoolStatus& status, std::uint64_t keys, bool is_full_pass) {
  std::uint64_t settled = 0;
  for (const TargetStatus& target : status.targets) settled += target.waiting_records + target.settling_records;
  const std::array state{status.totals.taken, status.in_custody, status.quarantined, settled, keys};
  const std::lock_guard lock(mutex_);
  // Settlements reach the rows some time after the status shows them.
  const bool is_changed = std::exchange(counted_state_, state) != state || !census_.departures;
  return std::exchange(has_news_, false) || is_changed || is_full_pass;
}

void HubBalance::check_stored_reports(const FleetService& fleet, const DeviceTable& devices) {
  for (const EnrolledDevice& device : devices.devices()) {
    const std::string fingerprint = device.key.fingerprint();
    const FleetEntry stored = fleet.find(fingerprint);
    const std::lock_guard lock(mutex_);
    const HubEntry* own = stored.balance.find_hub(accounts_.hub());
    const auto published = published_.find(fingerprint);
    if (published != published_.end() && (own == nullptr || own->at != published->second.entry.at) &&
        system_clock().wall().since_1970 - published->second.entry.at > kFullPassEvery / 2)
      published_.erase(published);
    const DeviceBound* bound = stored.bound();
    const bool names_hub = bound != nullptr && std::ranges::count(bound->marks, accounts_.hub(), &HubMark::hub) > 0;
    if (own == nullptr && !names_hub) continue;
    SiteAccount& account = accounts_.devices[fingerprint];
    // After a restore, the hub's own earlier entry may know more than the spool.
    std::vector<HubMark> marks =
        own != nullptr && !published_.contains(fingerprint) ? own->marks : std::vector<HubMark>();
    if (names_hub) marks.insert(marks.end(), bound->marks.begin(), bound->marks.end());
    const auto unaccounted = account.unaccounted;
    if (accounts_.check(account, marks)) is_unsaved_ = has_finding_ = true;
    if (account.unaccounted == unaccounted) continue;
    losses_found_at_[fingerprint] = system_clock().wall().since_1970;
    // The view has outlived the spool, so its times are later than the start of the loss.
    if (reports_kept_records(stored)) delivered_times_.try_emplace(fingerprint, 0);
  }
}

// A device's records are under the sites that its account lists, unless an earlier release has stored them. A site
// with several keys is counted once, with the key that has stored the most.
std::map<std::string, std::string> HubBalance::owners_of_sites(const Accounts& accounts, const DeviceTable& devices) {
  std::map<std::string, std::pair<std::uint64_t, std::string>> best;
  for (const EnrolledDevice& device : devices.devices()) {
    const std::string fingerprint = device.key.fingerprint();
    const auto account = accounts.find(fingerprint);
    const auto offer = [&](const std::string& site, std::uint64_t rank) {
      auto& owner = best[site];
      owner = std::max(owner, std::pair(rank, fingerprint));
    };
    offer(device.site, 1);
    for (const std::string& site : device.former_sites) offer(site, 0);
    if (account == accounts.end()) continue;
    for (const std::string& site : account->second.sites) offer(site, 2 + account->second.records);
  }
  // A site that no enrolled key has stays with its latest removed one, which the view joins to a renamed device.
  decltype(best) removed;
  for (const auto& [fingerprint, account] : accounts) {
    for (const std::string& site : account.sites)
      removed[site] = std::max(removed[site], std::pair(account.checked_at, fingerprint));
  }
  best.merge(removed);
  std::map<std::string, std::string> owners;
  for (auto& [site, owner] : best) owners.emplace_hint(owners.end(), site, std::move(owner.second));
  return owners;
}

// A record that cannot be read has no site. It is charged to each device whose records have left the spool meanwhile.
void HubBalance::attribute_losses(Accounts& counted, const std::map<std::string, DeviceFigures>& figures) {
  const std::lock_guard lock(mutex_);
  const std::uint64_t before = accounts_.unattributed.value_or(census_.unattributed);
  const std::uint64_t added = census_.unattributed - std::min(census_.unattributed, before);
  std::map<std::string, std::uint64_t> left;
  std::uint64_t explained = 0;
  for (const auto& [fingerprint, account] : counted) {
    const auto found = figures.find(fingerprint);
    const std::uint64_t held =
        found == figures.end() ? 0 : found->second.holdings.waiting + found->second.holdings.quarantined;
    SiteAccount& live = accounts_.devices[fingerprint];
    is_unsaved_ = is_unsaved_ || held != account.held;
    live.held = live.held - account.held + held;
    if (added > 0) explained += left[fingerprint] = std::min(added, account.held - std::min(held, account.held));
  }
  for (const auto& [fingerprint, records] : left)
    counted[fingerprint].lost = accounts_.devices[fingerprint].lost += explained >= added ? records : added;
  if (std::exchange(accounts_.unattributed, census_.unattributed) != census_.unattributed) is_unsaved_ = true;
  has_finding_ = has_finding_ || added > 0;
}

void HubBalance::publish_device(FleetService& fleet, const std::string& fingerprint, const SiteAccount& account,
                                const DeviceFigures& figures, const SiteAccounts::SpoolState& spool) {
  const auto known = published_.find(fingerprint);
  std::vector<SiteLoss> readings{{LossKind::gone, spool.epoch, figures.dropped}, {LossKind::gone, 0, account.lost}};
  for (const auto& [parting, records] : account.unaccounted)
    readings.push_back({LossKind::unaccounted, parting, records});
  if (known != published_.end() && known->second.holdings == figures.holdings &&
      known->second.entry.marks == account.marks && known->second.readings == readings &&
      known->second.entry.silent_subjects == figures.silent_subjects)
    return;
  const FleetEntry stored = fleet.find(fingerprint);
  const HubEntry* before = known != published_.end() ? &known->second.entry : stored.balance.find_hub(spool.hub);
  HubEntry entry{spool.hub, system_clock().wall().since_1970, figures.holdings, account.marks,
                 before != nullptr ? before->losses : SiteLosses()};
  entry.silent_subjects = figures.silent_subjects;
  const std::vector<HubEntry> hubs = fleet.find(std::string(kWholeHub)).balance.hubs;
  const Nanoseconds complete = complete_until(stored.bound(), stored.balance, hubs);
  const Nanoseconds delivered = delivered_until(stored.bound(), stored.balance, hubs);
  if (entry.holdings.quarantined > 0) entry.quarantined_since = delivered;
  // Records without a trusted time were still to come when the site was last complete, unless they were requeued.
  const bool was_requeued = before != nullptr && before->holdings.quarantined > entry.holdings.quarantined;
  if (entry.holdings.oldest == Nanoseconds(0) && !was_requeued) entry.holdings.oldest = complete;
  bool has_loss = false;
  for (SiteLoss seen : readings) {
    seen.from = delivered;
    if (const auto saved = delivered_times_.find(fingerprint);
        saved != delivered_times_.end() && seen.kind == LossKind::unaccounted)
      seen.from = std::min(delivered, saved->second);
    seen.until = entry.at;
    lower_reading(entry.losses, seen.kind, seen.id, seen.reading);
    has_loss = note_reading(entry.losses, seen, stored.balance.cleared) || has_loss;
  }
  fleet.put_hub(entry, fingerprint, has_loss);
  published_[fingerprint] = {std::move(entry), figures.holdings, std::move(readings)};
}

// The marks are read before the census, so that it has all the records that they confirm.
bool HubBalance::count_and_publish(FleetService& fleet, const DeviceTable& devices, const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  Accounts counted = accounts_.devices;
  const std::map<std::string, std::uint64_t> silent_subjects = silent_subjects_;
  const SiteAccounts::SpoolState spool{accounts_.hub(), accounts_.epoch()};
  const std::stop_token detached = detaching_.get_token();
  lock.unlock();
  std::stop_source interrupted;
  const std::stop_callback on_stop(stop, [&] { interrupted.request_stop(); });
  const std::stop_callback on_detach(detached, [&] { interrupted.request_stop(); });
  if (std::exchange(counted_run_, spool_->run().number) != spool_->run().number) census_ = {};
  if (!spool_->count_by_site(census_, interrupted.get_token())) return false;
  std::map<std::string, DeviceFigures> figures;
  const Totals totals = spool_->status().totals;
  if (!census_.sites.empty() || totals.expired + totals.discarded > 0) {
    const std::map<std::string, std::string> owners = owners_of_sites(counted, devices);
    for (const auto& [site, fingerprint] : owners) {
      const auto holdings = census_.sites.find(site);
      const std::uint64_t dropped = spool_->dropped_of(site);
      if (holdings == census_.sites.end() && dropped == 0) continue;
      if (holdings != census_.sites.end()) figures[fingerprint].holdings.add(holdings->second);
      figures[fingerprint].dropped += dropped;
      counted.try_emplace(fingerprint);
    }
    // A site's other keys are not complete either, because the one that has its numbers may be removed at any time.
    for (const EnrolledDevice& device : devices.devices()) {
      const auto bound_by = [&](const std::string& site) {
        const auto held = census_.sites.find(site);
        if (held == census_.sites.end() || owners.at(site) == device.key.fingerprint()) return;
        const SiteHoldings& holdings = held->second;
        figures[device.key.fingerprint()].holdings.add(
            {.oldest = holdings.quarantined > 0 ? Nanoseconds(0) : holdings.oldest});
      };
      bound_by(device.site);
      std::ranges::for_each(device.former_sites, bound_by);
    }
  }
  for (const EnrolledDevice& device : devices.devices()) {
    if (const auto silent = silent_subjects.find(device.site); silent != silent_subjects.end())
      figures[device.key.fingerprint()].silent_subjects = silent->second;
  }
  attribute_losses(counted, figures);
  for (const auto& [fingerprint, account] : counted) {
    const auto found = figures.find(fingerprint);
    publish_device(fleet, fingerprint, account, found == figures.end() ? DeviceFigures() : found->second, spool);
  }
  return true;
}

void HubBalance::publish(FleetService& fleet, const DeviceTable& devices, Pace pace, const std::stop_token& stop) {
  const std::lock_guard publish_lock(publish_mutex_);
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr) return;
  const Nanoseconds now = Progress::now();
  const SpoolStatus status = spool_->status();
  const auto records = static_cast<std::int64_t>(status.in_custody + status.quarantined);
  // A backlog that has shrunk is counted sooner.
  const Nanoseconds cost = records >= counted_records_ ? census_took_ : census_took_ / counted_records_ * records;
  const bool may_count = pace == Pace::at_once || now - counted_at_ >= kCensusPauseFactor * cost;
  const bool is_full_pass = !full_pass_at_ || now - *full_pass_at_ >= kFullPassEvery;
  if (may_count && !fleet.is_loading() && is_due(status, devices.devices().size(), is_full_pass)) {
    if (!full_pass_at_) delivered_times_.merge(load_delivered_times(directory_));
    if (is_full_pass) check_stored_reports(fleet, devices);
    if (count_and_publish(fleet, devices, stop)) {
      if (is_full_pass) {
        full_pass_at_ = now;
        save_delivered_times(fleet, devices);
      }
      counted_at_ = Progress::now();
      census_took_ = counted_at_ - now;
      counted_records_ = records;
    } else {
      counted_state_.reset();
    }
  }
  std::unique_lock lock(mutex_);
  const HubEntry whole{.hub = accounts_.hub(),
                       .at = system_clock().wall().since_1970,
                       .place = place_of_hub(directory_),
                       .delivers = delivers_};
  const bool must_save = has_finding_ || now >= save_at_;
  lock.unlock();
  if (full_pass_at_ && (!renewed_at_ || whole.delivers != published_delivers_ ||
                        std::chrono::abs(whole.at - *renewed_at_) >= kRenewHubEntryEvery)) {
    fleet.put_hub(whole, kWholeHub, !renewed_at_);
    renewed_at_ = whole.at;
    published_delivers_ = whole.delivers;
  }
  if (must_save) save();
}

void HubBalance::publish(FleetService& fleet, const DeviceTable& devices, const std::stop_token& stop) {
  publish(fleet, devices, Pace::spare_the_processor, stop);
}

void HubBalance::publish_within(FleetService& fleet, const DeviceTable& devices, Nanoseconds limit) {
  std::stop_source late = new_stop_source();
  const std::jthread timer([&](const std::stop_token& done) {
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait_for(lock, done, limit, [] { return false; });
    late.request_stop();
  });
  publish(fleet, devices, Pace::at_once, late.get_token());
  const auto is_stored = [&](const auto& device) {
    const HubEntry& own = device.second.entry;
    if (own.losses.empty()) return true;
    const FleetEntry stored = fleet.find(device.first);
    const HubEntry* shown = stored.balance.find_hub(own.hub);
    return shown != nullptr && shown->at >= own.at;
  };
  for (; !late.stop_requested(); std::this_thread::sleep_for(kStoredLossesPoll)) {
    const std::lock_guard publish_lock(publish_mutex_);
    if (std::ranges::all_of(published_, is_stored)) return;
  }
}

}  // namespace holdfast
