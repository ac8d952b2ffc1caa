// The work of `holdfast carry list DIR` and `carry remove`: whose files are on a stick, and removing some of them. It
// needs no key, because it reads only names and clear headers. Those are not authentic.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/service/carry/carry_report.h"
#include "spool/base/clock.h"

namespace holdfast {

// Sites by key id in hexadecimal, as far as the caller knows them.
using SitesByKey = std::map<std::string, std::string>;

// Adds `files`, the oldest first, each with name, kind, device, site, bytes, modified_at and has_records.
CarryReport list_stick(const std::string& directory, const SitesByKey& sites);

// A file is selected if it matches everything that is given.
struct StickRemoval {
  std::vector<std::string> names;
  std::string device;  // a key id or a site
  std::optional<Nanoseconds> older_than;
  bool force = false;  // also files with records, which are the only copy if their device is lost
  bool dry_run = false;
};

// Adds `files` as above, for those that were removed. It touches only holdfast's own files, and keeps receipts whose
// bundles stay: the hub would deliver those again and report them as unexpected duplicates.
CarryReport remove_from_stick(const std::string& directory, const SitesByKey& sites, const StickRemoval& removal,
                              const Clock& clock);

}  // namespace holdfast
