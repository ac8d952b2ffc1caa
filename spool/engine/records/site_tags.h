// Counts a record that is about to be dropped against the site of its provenance, or else against the targets that
// lack it, in the same transaction (R241).
// Threads: any; the caller holds neither the index nor the state.
#pragma once

#include <string>
#include <vector>

#include "spool/engine/records/record_reader.h"
#include "spool/record/copy_key.h"
#include "spool/record/drop_counter.h"

namespace holdfast {

inline SiteTag site_tag(const Storage& storage, const std::string& site) {
  // No canonical key has this prefix.
  return SiteTag{load_le<std::uint64_t>(storage.keyring.namer().record_id("site tag " + site).bytes.data())};
}

// On a device, the hub's messages count under the prefix of their keys (spool/IDENTITY.md).
inline constexpr const char* kSiteOfHubMessages = "hub:";

inline bool is_hub_message(const RecordBody& body) {
  return !body.envelope.provenance && body.key.starts_with(kSiteOfHubMessages);
}

// Copies count under their refill, because their site has lost nothing.
inline std::string site_of_copies(RefillId refill) {
  return copy_key(refill, 0, 0, "");
}

// Returns false for a record of this device, which has no such count.
inline bool count_against_site(const Storage& storage, const RecordBody& body, bool is_copy, IndexChange& change) {
  if (is_copy) {
    ++change.dropped_by_site[site_tag(storage, site_of_copies(parse_copy_key(body.key).value_or(CopyKey()).refill))];
  } else if (const auto& provenance = body.envelope.provenance) {
    ++change.dropped_by_site[site_tag(storage, provenance->site)];
  } else if (is_hub_message(body)) {
    ++change.dropped_by_site[site_tag(storage, kSiteOfHubMessages)];
  } else {
    return false;
  }
  return true;
}

// The same, but a record that cannot be read is dropped without any count.
inline bool count_against_site(Storage& storage, Catalog& catalog, const IndexedRecord& row, bool in_file,
                               bool is_from_hub, IndexChange& change) {
  const bool is_copy = is_copy_route(catalog.lock_state()->manifest, row.route);
  if (is_copy) change.add.copies.add({.discarded = 1, .evicted = change.add.evicted > 0 ? 1U : 0U});
  if (!is_copy && !is_from_hub && !catalog.lock_state()->manifest.has_provenance) return false;
  const auto read = read_queued_record(storage, catalog, row.id, row.sequence, in_file);
  const OpenedBody* opened = read ? std::get_if<OpenedBody>(&*read) : nullptr;
  return opened == nullptr || count_against_site(storage, opened->body, is_copy, change);
}

// For records of this device, which the same targets lack.
inline void count_against_targets(const Storage& storage, Catalog& catalog, const std::vector<TargetNumber>& lacking,
                                  std::uint64_t records, IndexChange& change) {
  const std::vector<std::string> names = catalog.lock_state()->manifest.targets;
  if (names.size() < 2 || lacking.empty()) return;
  change.dropped_by_site[site_tag(storage, kDroppedForAnyTarget)] += records;
  for (const TargetNumber target : lacking)
    change.dropped_by_site[site_tag(storage, dropped_for_target(names.at(static_cast<std::size_t>(target) - 1)))] +=
        records;
}

}  // namespace holdfast
