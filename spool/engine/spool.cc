// Opening, the names of targets and routes, and what everything else shares.

#include "spool/spool.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "spool/engine/parts.h"

namespace holdfast {

Spool::Spool(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Spool::~Spool() = default;

Result<std::unique_ptr<Spool>> Spool::open(FileSystem& fs, const Clock& clock, const SpoolOptions& options,
                                           const SecretKey& key) {
  auto opened = open_storage(fs, clock, options, key);
  if (!opened) return opened.error();
  auto parts = std::make_unique<Parts>(*opened, key);
  HOLDFAST_TRY(parts->recover(opened->unread_starts));
  HOLDFAST_TRY(parts->update_pressure());
  return std::unique_ptr<Spool>(new Spool(std::move(parts)));
}

Result<void> Spool::Parts::save(Manifest changed) {
  sign_manifest(changed, storage.keyring.namer());
  HOLDFAST_TRY(save_manifest(storage.fs, changed, manifest_generation));
  manifest = changed;
  catalog.lock_state()->manifest = std::move(changed);
  return {};
}

// The tables only grow: a number keeps its meaning for ever (R4).
Result<TargetNumber> Spool::target_number(const std::string& name) {
  Parts& parts = *parts_;
  const std::lock_guard upkeep(parts.upkeep_mutex);
  Manifest changed = parts.manifest;
  const auto known = std::ranges::find(changed.targets, name);
  const auto number = static_cast<TargetNumber>(known - changed.targets.begin() + 1);
  if (known == changed.targets.end()) {
    changed.targets.push_back(name);
    HOLDFAST_TRY(parts.storage.life.checked(parts.save(std::move(changed))));
    if (parts.storage.run.boot > 1)
      parts.storage.life.notice(
          fmt::format("target {} is new: it gets what is taken from now on, and nothing that waits", name));
  }
  const auto state = parts.catalog.lock_state();
  state->custody.target(number);
  return number;
}

Result<RouteNumber> Spool::route_number(const std::vector<RouteTarget>& targets) {
  const std::lock_guard upkeep(parts_->upkeep_mutex);
  return parts_->number_of_route(targets);
}

Result<RouteNumber> Spool::Parts::number_of_route(const Route& route) {
  if (route.empty() || route.size() > kMaxRouteTargets) {
    return Error{ErrorKind::invalid,
                 fmt::format("a route has 1 to {} targets, not {}", kMaxRouteTargets, route.size())};
  }
  Manifest changed = manifest;
  const auto known = std::ranges::find(changed.routes, route);
  const auto number = static_cast<RouteNumber>(known - changed.routes.begin() + 1);
  if (known == changed.routes.end()) {
    changed.routes.push_back(route);
    HOLDFAST_TRY(storage.life.checked(save(std::move(changed))));
  }
  return number;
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
  return parts_->storage.run.site;
}

void Spool::on_due(std::function<void()> wake) {
  parts_->catalog.lock_state()->wake = std::move(wake);
}

Result<void> Spool::Parts::update_pressure() {
  auto space = storage.fs.space();
  if (!space) return space.error();
  PressureGauge::Used used;
  {
    const auto index = catalog.lock_index();
    used.bytes = index->file_bytes() + index->quarantine_bytes() + index->disk_bytes();
    used.records = index->records();
    used.reserve_spent = index->reserve_spent();
  }
  const auto state = catalog.lock_state();
  // With nothing in custody there is nothing to make room for: a small disk may never have any again.
  used.reserve_spent = used.reserve_spent && used.records + state->custody.counts().live > 0;
  used.bytes += leaving.bytes() + state->journal_disk_bytes;
  state->gauge.read(*space, used, {state->custody.counts().live_bytes, state->custody.counts().live},
                    storage.clock.monotonic());
  return {};
}

Pressure Spool::pressure() const {
  return parts_->catalog.lock_state()->gauge.pressure();
}

}  // namespace holdfast
