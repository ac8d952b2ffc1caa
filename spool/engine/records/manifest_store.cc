#include "spool/engine/records/manifest_store.h"

#include <fmt/format.h>

#include <algorithm>

namespace holdfast {

Result<void> ManifestStore::save(Manifest changed) {
  sign_manifest(changed, storage_.keyring.namer());
  HOLDFAST_TRY(save_manifest(storage_.fs, changed, generation_));
  HOLDFAST_TRY(storage_.run.spare->update(changed));  // (R259)
  manifest_ = changed;
  catalog_.lock_state()->manifest = std::move(changed);
  return {};
}

// The tables only grow: a number keeps its meaning for ever (R4).
Result<TargetNumber> ManifestStore::target_number(const std::string& name) {
  Manifest changed = manifest_;
  const auto known = std::ranges::find(changed.targets, name);
  const auto number = static_cast<TargetNumber>(known - changed.targets.begin() + 1);
  if (known == changed.targets.end()) {
    changed.targets.push_back(name);
    HOLDFAST_TRY(storage_.life.checked(save(std::move(changed))));
    if (storage_.run.boot > 1)
      storage_.life.notice(
          fmt::format("target {} is new: it receives new records, but not those already queued", name));
  }
  catalog_.lock_state()->custody.target(number);
  return number;
}

Result<RouteNumber> ManifestStore::number_of_route(const Route& route, Nanoseconds expire_after) {
  if (route.empty() || route.size() > kMaxRouteTargets) {
    return Error{ErrorKind::invalid,
                 fmt::format("a route must have 1 to {} targets, not {}", kMaxRouteTargets, route.size())};
  }
  for (std::size_t i = 0; i < manifest_.routes.size(); ++i) {
    const auto number = static_cast<RouteNumber>(i + 1);
    if (manifest_.routes[i] == route && expiry_of(manifest_, number) == expire_after) return number;
  }
  Manifest changed = manifest_;
  changed.routes.push_back(route);
  if (expire_after.count() != 0) {
    changed.expiries.resize(changed.routes.size());
    changed.expiries.back() = expire_after;
  }
  HOLDFAST_TRY(storage_.life.checked(save(std::move(changed))));
  return static_cast<RouteNumber>(manifest_.routes.size());
}

Result<void> ManifestStore::allow_provenance() {
  if (manifest_.has_provenance) return {};
  Manifest changed = manifest_;
  changed.has_provenance = true;
  return save(std::move(changed));
}

Result<void> ManifestStore::raise_floor_and_rotate(const CommitLock&) {
  Manifest changed = manifest_;
  const std::uint64_t sealed = storage_.sealer.worn(), at_most = storage_.options.data_key_bytes;
  const bool low = changed.sequence_floor - storage_.next_sequence() < kFloorStep / 2;
  const bool worn = changed.data_key_bytes + sealed >= at_most && !has_several_keys(changed);  // (R95)
  const bool much = sealed >= at_most / kDataKeySteps;
  if (!low && !worn && !much) return {};
  changed.data_key_bytes += sealed;
  if (low) changed.sequence_floor = storage_.next_sequence() + kFloorStep;
  if (worn) storage_.keyring.add_data_key(changed, recipient_);
  HOLDFAST_TRY(save(std::move(changed)));
  storage_.sealer.written_down(sealed);
  storage_.keyring.use_current(manifest_);
  return {};
}

Result<void> ManifestStore::save_key_usage(const CommitLock&) {
  Manifest changed = manifest_;
  const std::uint64_t sealed = storage_.sealer.worn();
  changed.data_key_bytes += sealed;
  storage_.sealer.written_down(sealed);
  return save(std::move(changed));
}

}  // namespace holdfast
