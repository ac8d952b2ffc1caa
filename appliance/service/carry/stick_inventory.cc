#include "appliance/service/carry/stick_inventory.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "appliance/service/carry/stick.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

struct InventoryEntry {
  StickFile file;
  std::string_view suffix;
  std::string device{}, site{};  // empty if unknown

  bool has_records() const { return suffix == kBundlesSuffix || suffix == kPartsSuffix; }
  bool describes_bundles() const { return suffix == kReceiptsSuffix || suffix == kUnsentSuffix; }
};

std::string device_in_header(const Stick& stick, const StickFile& file) {
  const auto start = stick.read(file, kMessageHeaderBytes);
  if (!start) return "";
  const auto parsed = read_message_header(*start);
  const auto* header = std::get_if<MessageHeader>(&parsed);
  return header != nullptr ? to_hex(header->device) : "";
}

Result<std::vector<InventoryEntry>> read_inventory(const Stick& stick, const SitesByKey& sites) {
  std::vector<InventoryEntry> entries;
  std::map<std::string, std::string> devices;  // by digest, for files that have no header
  for (const std::string_view suffix :
       {kBundlesSuffix, kReceiptsSuffix, kUnsentSuffix, kPartsSuffix, kAnswersSuffix, kReportSuffix, kClaimSuffix}) {
    const auto files = stick.files(suffix);
    if (!files) return files.error();
    for (const StickFile& file : *files) {
      InventoryEntry& entry = entries.emplace_back(InventoryEntry{file, suffix});
      entry.device = suffix == kClaimSuffix ? file.bundle() : device_in_header(stick, file);
      if (entry.device.empty()) entry.device = devices[file.bundle()];
      devices[file.bundle()] = entry.device;
      if (const auto site = sites.find(entry.device); site != sites.end()) entry.site = site->second;
    }
  }
  std::ranges::sort(entries, {},
                    [](const InventoryEntry& one) { return std::tie(one.file.modified_ns, one.file.name); });
  return entries;
}

Json inventory_json(const InventoryEntry& entry) {
  const auto text_or_null = [](const std::string& text) { return text.empty() ? Json() : Json(text); };
  return Json::Fields{{"name", entry.file.name},
                      {"kind", entry.suffix.substr(1)},
                      {"device", text_or_null(entry.device)},
                      {"site", text_or_null(entry.site)},
                      {"bytes", entry.file.size},
                      {"modified_at", wall_text(entry.file.modified_ns)},
                      {"has_records", entry.has_records()}};
}

bool is_selected_for_removal(const InventoryEntry& entry, const StickRemoval& removal, Nanoseconds now) {
  if (!removal.names.empty() && std::ranges::count(removal.names, entry.file.name) == 0) return false;
  if (!removal.device.empty() && in_lower_case(removal.device) != entry.device && removal.device != entry.site)
    return false;
  return !removal.older_than || now - Nanoseconds(entry.file.modified_ns) > *removal.older_than;
}

Result<std::vector<InventoryEntry>> select_for_removal(const std::vector<InventoryEntry>& entries,
                                                       const StickRemoval& removal, Nanoseconds now,
                                                       CarryReport& report) {
  for (const std::string& name : removal.names) {
    if (std::ranges::none_of(entries, [&](const InventoryEntry& entry) { return entry.file.name == name; }))
      return Error{ErrorKind::invalid,
                   name +
                       " is not one of holdfast's files on the stick, so nothing was removed; give a name that "
                       "`holdfast carry list DIR` shows"};
  }
  std::vector<InventoryEntry> selected;
  std::set<std::string> kept_bundles;
  for (const InventoryEntry& entry : entries) {
    const bool matches = is_selected_for_removal(entry, removal, now);
    if (matches && (removal.force || !entry.has_records())) {
      selected.push_back(entry);
      continue;
    }
    if (entry.suffix == kBundlesSuffix) kept_bundles.insert(entry.file.bundle());
    report.add(CarrySeverity::failure, "file_has_records",
               "kept, because the hub may not have their records; unload the stick, or add --force if the device "
               "still has them or they are not wanted",
               matches ? 1 : 0, "file");
  }
  const std::size_t needed = std::erase_if(selected, [&](const InventoryEntry& entry) {
    return entry.describes_bundles() && kept_bundles.contains(entry.file.bundle());
  });
  report.add(CarrySeverity::note, "file_needed", "kept, because the hub needs them while their bundles are here",
             needed, "file");
  return selected;
}

Result<void> remove_selected_files(const std::string& directory, const SitesByKey& sites, const StickRemoval& removal,
                                   Nanoseconds now, Json::List& removed, CarryReport& report) {
  if (removal.names.empty() && removal.device.empty() && !removal.older_than)
    return Error{ErrorKind::invalid, "name the files to remove, or give --device or --older-than"};
  auto stick = Stick::open(directory);
  if (!stick) return stick.error();
  const auto entries = read_inventory(*stick, sites);
  if (!entries) return entries.error();
  auto selected = select_for_removal(*entries, removal, now, report);
  if (!selected) return selected.error();
  // Should it be cut short, no bundles are left without their receipts.
  std::stable_partition(selected->begin(), selected->end(),
                        [](const InventoryEntry& one) { return one.has_records(); });
  for (const InventoryEntry& entry : *selected) {
    if (!removal.dry_run) HOLDFAST_TRY(stick->remove(entry.file.name));
    removed.push_back(inventory_json(entry));
    report.count("bytes", entry.file.size);
  }
  if (removal.dry_run) return {};
  HOLDFAST_TRY(stick->sync());
  report.set_safe_to_remove();
  return {};
}

}  // namespace

CarryReport list_stick(const std::string& directory, const SitesByKey& sites) {
  CarryReport report({"bytes"});
  report.set("files", Json::List());
  const auto stick = Stick::open(directory);
  const auto entries = stick ? read_inventory(*stick, sites) : stick.error();
  if (!entries) {
    report.add(entries.error());
    return report;
  }
  for (const InventoryEntry& entry : *entries) report.count("bytes", entry.file.size);
  report.set("files", json_list(*entries, inventory_json));
  return report;
}

CarryReport remove_from_stick(const std::string& directory, const SitesByKey& sites, const StickRemoval& removal,
                              const Clock& clock) {
  CarryReport report({"bytes"});
  Json::List removed;
  const Result<void> result =
      remove_selected_files(directory, sites, removal, clock.wall().since_1970, removed, report);
  if (!result) report.add(result.error());
  report.set("dry_run", removal.dry_run);
  report.set("files", std::move(removed));
  return report;
}

}  // namespace holdfast
