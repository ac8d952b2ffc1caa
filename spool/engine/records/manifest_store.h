// Owns the manifest of an open spool. A change is durable before anyone can see it (R2).
// Threads: one at a time (see Upkeep).
#pragma once

#include <string>

#include "spool/engine/state/storage.h"

namespace holdfast {

class ManifestStore {
 public:
  ManifestStore(Storage& storage, Catalog& catalog, const LoadedManifest& saved, const SecretKey& key)
      : storage_(storage),
        catalog_(catalog),
        recipient_(SecretKey::copy_of(key.bytes())),
        manifest_(saved.manifest),
        generation_(saved.generation) {}

  const Manifest& current() const { return manifest_; }  // the reference stays valid across saves
  Result<void> save(Manifest changed);
  // Both add a table entry if there is none.
  Result<TargetNumber> target_number(const std::string& name);
  Result<RouteNumber> number_of_route(const Route& route, Nanoseconds expire_after);
  Result<void> allow_provenance();  // durably marks the spool as a hub's (R170)

  Result<void> raise_floor_and_rotate(const CommitLock&);  // each only when it is due
  Result<void> save_key_usage(const CommitLock&);

 private:
  Storage& storage_;
  Catalog& catalog_;
  const SecretKey recipient_;
  Manifest manifest_;
  std::uint64_t generation_;
};

}  // namespace holdfast
