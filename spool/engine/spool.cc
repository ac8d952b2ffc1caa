// Opening, the names of targets and routes, and the calls that hand over to a component.

#include "spool/spool.h"

#include <algorithm>
#include <utility>

#include "spool/engine/parts.h"
#include "spool/with_spare.h"

namespace holdfast {

constexpr std::size_t kSettleBacklog = 65536;  // settlements that may wait for housekeeping

namespace {

constexpr int kEvictionStepsPerCommit = 16;  // bounds how long verdicts are delayed

// A burst can reach a limit between two rounds of maintenance, and would then be paused until the next. A failure is
// not reported here, because verdicts remain valid: after `io`, the next call to the spool fails.
void evict_until_resumed(Spool::Parts& parts, std::span<const Arrival> refused) {
  const auto paused = [&] { return parts.catalog.lock_state()->gauge.pressure().paused(); };
  if (!paused()) return;
  const auto upkeep = parts.upkeep.lock();
  std::uint64_t bytes = 0;
  for (const Arrival& arrival : refused) bytes += arrival.envelope.payload.size();
  upkeep->eviction.note_refused(bytes);
  for (int step = 0; step < kEvictionStepsPerCommit && paused() && !parts.storage.life.over(); ++step) {
    const auto more = parts.storage.life.checked(evict_some(parts.storage, parts.catalog, upkeep));
    if (!more) return;
    if (*more) continue;
    // Evicted packs are freed with their names.
    if (parts.catalog.lock_index()->pack_totals().leaving == 0) return;
    const auto more_names = parts.storage.life.checked(upkeep->pack_check.remove_dead_names());
    const auto measured = parts.storage.life.checked(update_pressure(parts.storage, parts.catalog, upkeep));
    if (!measured || !more_names || !*more_names) return;
  }
}

// The next run must know that it holds other devices' records (R170).
Result<void> allow_provenance_of(Spool::Parts& parts, std::span<const Arrival> arrivals) {
  const auto has_provenance = [&](const Arrival& arrival) {
    return arrival.envelope.provenance && !is_copy_route(parts.catalog.lock_state()->manifest, arrival.route);
  };
  if (parts.allows_provenance || std::ranges::none_of(arrivals, has_provenance)) return {};
  const auto upkeep = parts.upkeep.lock();
  if (const auto error = parts.storage.life.over()) return *error;
  HOLDFAST_TRY(parts.storage.life.checked(upkeep->manifest.allow_provenance()));
  parts.allows_provenance = true;
  return {};
}

// A burst or a large record must not find its space taken by kept files between two rounds of maintenance (R274).
Result<void> clear_way_for(Spool::Parts& parts, std::span<const Arrival> arrivals) {
  const SpoolOptions& options = parts.storage.options;
  if (options.keep_delivered.count() == 0) return {};
  const bool packs = options.pack && options.linger.count() > 0;
  std::uint64_t bytes = 0;
  for (const Arrival& arrival : arrivals) {
    const std::uint64_t size = sealed_frame_size(encoded_size(arrival.identity.key, arrival.envelope));
    bytes += packs ? size : allocated(size);
  }
  if ((parts.storage.intake_before_measuring -= static_cast<std::int64_t>(bytes)) >= 0) return {};
  if (parts.catalog.lock_state()->kept.bytes == 0) return {};
  const auto upkeep = parts.upkeep.lock();
  if (const auto error = parts.storage.life.over()) return *error;
  return parts.storage.life.checked(update_pressure(parts.storage, parts.catalog, upkeep, bytes));
}

}  // namespace

Spool::Spool(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Spool::~Spool() = default;

Result<std::unique_ptr<Spool>> Spool::open(FileSystem& fs, const Clock& clock, const SpoolOptions& options,
                                           const SecretKey& key) {
  return Parts::open(fs, nullptr, clock, options, key);
}

Result<std::unique_ptr<Spool>> open_spool_with_spare(FileSystem& fs, FileSystem* state, const Clock& clock,
                                                     const SpoolOptions& options, const SecretKey& key) {
  return Spool::Parts::open(fs, state, clock, options, key);
}

Result<std::unique_ptr<Spool>> Spool::Parts::open(FileSystem& fs, FileSystem* state, const Clock& clock,
                                                  const SpoolOptions& options, const SecretKey& key) {
  auto opened = open_storage(fs, state, clock, options, key);
  if (!opened) return opened.error();
  const std::uint64_t unread_starts = opened->unread_starts;
  const bool replaces_another = opened->replaces_another;
  auto parts = std::make_unique<Parts>(std::move(*opened), key);
  HOLDFAST_TRY(parts->upkeep.lock()->keeper.open(replaces_another));
  HOLDFAST_TRY(recover(parts->storage, parts->catalog, parts->upkeep.lock(), unread_starts));
  HOLDFAST_TRY(update_pressure(parts->storage, parts->catalog, parts->upkeep.lock()));
  return std::unique_ptr<Spool>(new Spool(std::move(parts)));
}

Result<TargetNumber> Spool::target_number(const std::string& name) {
  return parts_->upkeep.lock()->manifest.target_number(name);
}

Result<RouteNumber> Spool::route_number(const std::vector<RouteTarget>& targets, Nanoseconds expire_after) {
  return parts_->upkeep.lock()->manifest.number_of_route(targets, expire_after);
}

void Spool::set_active_targets(const std::vector<TargetNumber>& active) {
  const auto state = parts_->catalog.lock_state();
  for (TargetState& known : state->custody.targets()) known.active = false;
  for (const TargetNumber target : active) state->custody.target(target).active = true;
}

std::string Spool::target_name(TargetNumber target) const {
  const auto state = parts_->catalog.lock_state();
  const auto place = static_cast<std::size_t>(target);
  return place == 0 || place > state->manifest.targets.size() ? std::string() : state->manifest.targets[place - 1];
}

const std::string& Spool::site() const {
  return parts_->storage.run.sites.current();
}

const std::vector<std::string>& Spool::former_sites() const {
  return parts_->storage.run.sites.former();
}

bool Spool::serves_other_devices() const {
  return parts_->allows_provenance;
}

void Spool::on_due(std::function<void()> wake) {
  parts_->catalog.lock_state()->wake = std::move(wake);
}

Result<std::vector<Verdict>> Spool::put_batch(std::span<const Arrival> arrivals) {
  HOLDFAST_TRY(allow_provenance_of(*parts_, arrivals));
  HOLDFAST_TRY(clear_way_for(*parts_, arrivals));
  if (parts_->storage.options.evict.empty()) return parts_->committer.put_batch(arrivals);
  evict_until_resumed(*parts_, {});
  auto verdicts = parts_->committer.put_batch(arrivals);
  evict_until_resumed(*parts_, verdicts ? std::span<const Arrival>() : arrivals);
  return verdicts;
}

Pressure Spool::pressure() const {
  return parts_->catalog.lock_state()->gauge.pressure();
}

Result<void> Spool::settle(TargetNumber target, std::span<const Settlement> settlements) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  bool crowded = false;
  {
    const auto state = parts.catalog.lock_state();
    for (const Settlement& settlement : settlements) settle_one(state, target, settlement);
    if (!settlements.empty()) state->custody.target(target).progress = state->clock.monotonic();
    crowded = state->unwritten.settlements() > kSettleBacklog || parts.leaving_files() > kUnlinkBacklog;
  }
  if (!crowded) return {};
  // Whoever settles faster than housekeeping writes, and names go, does some of it.
  const auto upkeep = parts.upkeep.lock();
  HOLDFAST_TRY(parts.storage.life.checked(write_done_frames(parts.storage, parts.catalog)));
  HOLDFAST_TRY(parts.storage.life.checked(apply_settled(parts.catalog, upkeep->changes.leaving)));
  HOLDFAST_TRY(parts.storage.life.checked(upkeep->changes.unlink_some()));
  return {};
}

}  // namespace holdfast
