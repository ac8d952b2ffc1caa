#include "appliance/cli/commands/image_prepare.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "appliance/base/locked_file.h"
#include "appliance/cli/client/respondent.h"
#include "appliance/cli/setup/state_entries.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/service/terminal/terminal.h"
#include "forwarder/settings/quantity.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

bool place_is_taken(const FilePlace& place) {
  const auto found = place.directory->inspect(place.name);
  return found || found.error().kind != ErrorKind::not_found;
}

// Opens the spool as its owner, so that a refusal leaves no file of root's behind.
Result<Custody> open_if_empty(Config& config, const ImageLayout& layout) {
  if (const auto files = open_posix_file_system(spool_directory(config))) {
    // Counting the records must not rename the device.
    if (const auto site = stored_site(**files)) config.appliance.site = config.spool.site = *site;
  }
  const uid_t caller = ::geteuid();
  const gid_t callers_group = ::getegid();
  const auto key = take_key_and_become_owner(config, layout.identity.spool_key.path());
  if (!key) return within("cannot check that the spool is empty", key.error());
  auto custody = open_custody(config, *key);
  if (!custody) return within("cannot check that the spool is empty", custody.error());
  const auto audit = custody->spool->audit();
  HOLDFAST_TRY(custody->spool->close(system_clock().monotonic() + std::chrono::seconds(20)));
  if (!audit) return audit.error();
  if (audit->in_custody > 0 || audit->quarantined > 0)
    return Error{ErrorKind::exists,
                 fmt::format("the spool holds records ({} queued, {} quarantined), so nothing was removed; let the "
                             "service deliver them, or use `holdfast spool discard` and `holdfast quarantine drop`",
                             count_text(audit->in_custody), count_text(audit->quarantined))};
  if (::seteuid(caller) != 0 || ::setegid(callers_group) != 0)
    return Error{ErrorKind::invalid, "cannot switch back from the user who owns the spool"};
  return custody;
}

// Only holdfast's own names: the directory may also hold the operator's files.
Result<std::vector<FilePlace>> state_to_remove(const std::shared_ptr<FileSystem>& state, const std::string& path) {
  std::vector<FilePlace> places;
  if (!state) return places;
  std::error_code error;
  for (std::filesystem::directory_iterator file(path, error), end; file != end; file.increment(error)) {
    const std::string name = file->path().filename();
    const StateEntry* entry = find_state_entry(name);
    if (entry != nullptr && entry->in_image == InImage::dropped) places.push_back({state, name, path});
  }
  if (error) return Error{ErrorKind::invalid, fmt::format("cannot list {}: {}", path, error.message())};
  std::ranges::sort(places, {}, &FilePlace::name);
  return places;
}

// The site comes first, because the service does not start without it.
std::vector<FilePlace> identity_to_remove(const IdentityFiles& files) {
  std::vector<FilePlace> finished{files.site, files.spool_key};
  for (const FilePlace& key : files.device_keys)
    finished.insert(finished.end(), {key, key.with_suffix(kPublicKeySuffix), key.with_suffix(kEnrolmentSuffix)});
  std::vector<FilePlace> places;
  for (const FilePlace& place : finished) places.insert(places.end(), {place, place.with_suffix(kUnfinishedSuffix)});
  std::erase_if(places, [](const FilePlace& place) { return !place_is_taken(place); });
  return places;
}

Result<void> remove_durably(const FilePlace& place) {
  const Result<void> removed = unless_missing(place.directory->remove(place.name));
  if (!removed) return within(place.path(), removed.error());
  return place.directory->sync_directory("");
}

Result<void> remove_state_entry(const FilePlace& place) {
  std::error_code error;
  std::filesystem::remove_all(place.path(), error);
  if (error) return Error{ErrorKind::invalid, fmt::format("cannot remove {}: {}", place.path(), error.message())};
  return place.directory->sync_directory("");
}

}  // namespace

Result<std::vector<std::string>> prepare_image(Config config, const ImageLayout& layout,
                                               const PrepareOptions& options) {
  if (ControlClient::connect(config.control.socket).ok())
    return Error{ErrorKind::unavailable, "the service is running; stop it first (`systemctl stop holdfast`)"};
  const auto set_access = access_for_service(config, "");
  if (!set_access) return set_access.error();
  auto opened = open_state_directory(config.appliance.state_dir);
  if (!opened && opened.error().kind != ErrorKind::not_found) return opened.error();
  const std::shared_ptr<FileSystem> state = opened ? std::move(*opened) : nullptr;
  const FilePlace retired{state, kRetiredSpool, config.appliance.state_dir};

  std::optional<Custody> custody;
  if (state && place_is_taken({state, "spool"})) {
    auto empty = open_if_empty(config, layout);
    if (!empty) return empty.error();
    custody = std::move(*empty);
  }
  const auto listed = state_to_remove(state, config.appliance.state_dir);
  if (!listed) return listed.error();
  const std::vector<FilePlace>& state_files = *listed;
  const std::vector<FilePlace> identity_files = identity_to_remove(layout.identity);
  std::vector<std::string> paths;
  std::vector<const SourceWithFiles*> sources;
  for (const SourceConfig& source : config.sources) {
    if (source.files == nullptr || !state) continue;
    sources.push_back(source.files);
    std::ranges::move(source.files->stored_files(), std::back_inserter(paths));
  }
  for (const auto* places : {&state_files, &identity_files})
    std::ranges::transform(*places, std::back_inserter(paths), &FilePlace::path);
  if (options.dry_run) return paths;
  if (options.ask && !paths.empty() && !confirm(fmt::format("{}\nPermanently delete these?", fmt::join(paths, "\n"))))
    return Error{ErrorKind::exists, "nothing was removed"};

  HOLDFAST_TRY(remove_durably(layout.settings));
  HOLDFAST_TRY(remove_durably(layout.identity.site));
  HOLDFAST_TRY(remove_durably(layout.state_marker));
  for (const SourceWithFiles* source : sources) HOLDFAST_TRY(source->prepare_for_image());
  if (custody) {
    HOLDFAST_TRY(remove_state_entry(retired));
    HOLDFAST_TRY(state->rename("spool", retired.name, Rename::no_replace));
    HOLDFAST_TRY(state->sync_directory(""));
    custody.reset();
    HOLDFAST_TRY(remove_state_entry(retired));
  }
  for (const FilePlace& place : state_files) {
    if (place.name != "spool") HOLDFAST_TRY(remove_state_entry(place));
  }
  for (const FilePlace& place : identity_files) HOLDFAST_TRY(remove_durably(place));
  HOLDFAST_TRY(write_public_file(layout.settings, options.settings.text(), *set_access));
  return paths;
}

}  // namespace holdfast
