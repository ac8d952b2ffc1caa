// Counts a record that is about to be dropped against the site of its provenance, in the same transaction (R241).
// Threads: any; the caller holds neither the index nor the state.
#pragma once

#include <string>

#include "spool/engine/records/record_reader.h"
#include "spool/record/copy_key.h"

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

inline void count_against_site(const Storage& storage, const RecordBody& body, bool is_copy, IndexChange& change) {
  if (is_copy) {
    ++change.dropped_by_site[site_tag(storage, site_of_copies(parse_copy_key(body.key).value_or(CopyKey()).refill))];
  } else if (const auto& provenance = body.envelope.provenance) {
    ++change.dropped_by_site[site_tag(storage, provenance->site)];
  } else if (is_hub_message(body)) {
    ++change.dropped_by_site[site_tag(storage, kSiteOfHubMessages)];
  }
}

// A record that cannot be read is dropped all the same, without a site.
inline void count_against_site(Storage& storage, Catalog& catalog, const IndexedRecord& row, bool in_file,
                               bool is_from_hub, IndexChange& change) {
  const bool is_copy = is_copy_route(catalog.lock_state()->manifest, row.route);
  if (is_copy) change.add.copies.add({.discarded = 1, .evicted = change.add.evicted > 0 ? 1U : 0U});
  if (!is_copy && !is_from_hub && !catalog.lock_state()->manifest.has_provenance) return;
  const auto read = read_queued_record(storage, catalog, row.id, row.sequence, in_file);
  if (const OpenedBody* opened = read ? std::get_if<OpenedBody>(&*read) : nullptr)
    count_against_site(storage, opened->body, is_copy, change);
}

}  // namespace holdfast
