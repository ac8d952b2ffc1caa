#include "spool/engine/state/storage.h"

#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/state/lost_segments.h"
#include "spool/files/older_files.h"
#include "spool/files/record_files.h"
#include "spool/format/inventory.h"
#include "spool/format/keyring.h"
#include "spool/fs/reserve.h"
#include "spool/journal/batch.h"
#include "spool/journal/segment_file.h"
#include "spool/journal/unread_starts.h"
#include "spool/kept/kept_store.h"
#include "spool/sizing.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

constexpr std::uint32_t kSegments = 4;
constexpr std::uint32_t kNotForOthers = 0077;

// Beyond this, a pack may be counted twice, or be rewritten only when its damage is found again.
constexpr std::size_t kMaxRememberedPacks = 4096;
// The status keeps only its first notices, and must have space for a later loss.
constexpr std::size_t kMaxRepairNotices = 8;

std::array<std::uint8_t, 16> random_uuid() {
  const SecretKey random = SecretKey::random();
  std::array<std::uint8_t, 16> uuid{};
  std::copy_n(random.bytes().begin(), uuid.size(), uuid.begin());
  return uuid;
}

// Empty if none of them exists.
Result<std::string> first_existing_name(FileSystem& fs, std::initializer_list<const char*> names) {
  for (const char* name : names) {
    const auto info = fs.inspect(name);
    if (info) return std::string(name);
    if (info.error().kind != ErrorKind::not_found) return info.error();
  }
  return std::string();
}

struct KeyedManifest {
  LoadedManifest loaded;
  Keyring keyring;
  bool is_from_spare = false;
  bool follows_lost_spool = false;  // (R260)
};

Result<KeyedManifest> unlock_manifest(LoadedManifest loaded, const SecretKey& key) {
  auto opened = Keyring::open(loaded.manifest, key);
  if (!opened) return opened.error();
  if (!manifest_is_signed(loaded.manifest, opened->namer()))
    return Error{ErrorKind::invalid, "manifest authentication failed: it was altered without the key"};
  return KeyedManifest{std::move(loaded), std::move(*opened)};
}

// With another spool's keys, every file would look damaged and the journal would look free.
Result<void> check_keys_fit_files(FileSystem& fs, const Namer& namer) {
  const auto starts = read_segment_starts(fs);
  if (!starts) return starts.error();
  Bytes slot;
  const bool has_inventory = read_range(fs, kInventoryPath, 0, kInventorySlotBytes, slot).ok();
  if (has_inventory && decode_inventory(slot, namer)) return {};
  bool has_other_keys = has_inventory && as_text(slot).starts_with("HFI1");
  for (const SegmentStart& start : *starts) {
    if (read_batch_header(start.block, namer)) return {};
    if (as_text(start.block).starts_with("HFB1")) has_other_keys = true;
  }
  if (has_other_keys) return Error{ErrorKind::invalid, "it belongs to another spool"};
  return {};
}

Result<KeyedManifest> manifest_from_spare(FileSystem& fs, const SpareManifest& spare, const SecretKey& key) {
  const std::optional<Manifest>& copy = spare.manifest();
  if (!copy) return Error{ErrorKind::not_found, "it is missing or damaged"};
  auto keyed = unlock_manifest({*copy}, key);
  if (!keyed) return keyed;
  HOLDFAST_TRY(check_keys_fit_files(fs, keyed->keyring.namer()));
  skip_unsaved_runs(keyed->loaded.manifest);
  keyed->is_from_spare = true;
  return keyed;
}

KeyedManifest new_manifest(const std::string& site, const SecretKey& key, bool follows_lost_spool) {
  Manifest first;
  first.uuid = random_uuid();
  first.site = site;
  first.sequence_floor = 1;
  Keyring keyring = Keyring::make(first, key);
  return {.loaded = {std::move(first)}, .keyring = std::move(keyring), .follows_lost_spool = follows_lost_spool};
}

// Only the spool's own. Errors: as load_manifest(), and `invalid` for a wrong key.
Result<KeyedManifest> existing_manifest(FileSystem& fs, const SecretKey& key) {
  auto loaded = load_manifest(fs);
  if (!loaded) return loaded.error();
  return unlock_manifest(*std::move(loaded), key);
}

// Chooses the manifest with which a run begins: the spool's own, the spare copy (R259), or a new one. It saves nothing.
// Threads: one, under the spool's lock.
Result<KeyedManifest> choose_manifest(FileSystem& fs, const SpareManifest& spare, const std::string& site,
                                      const SecretKey& key) {
  auto own = existing_manifest(fs, key);
  if (own) return own;
  const bool are_missing = own.error().kind == ErrorKind::not_found;
  const bool are_damaged = own.error().kind == ErrorKind::corrupt && !stored_site(fs);
  if (!are_missing && !are_damaged) return own;
  const auto used = first_existing_name(fs, {"journal", "index.sqlite3", "records", "quarantine"});
  if (!used) return used.error();
  const bool held_records =
      spare.state() == SpareManifest::State::in_use || spare.state() == SpareManifest::State::lost;
  auto restored = manifest_from_spare(fs, spare, key);
  if (!restored && (restored.error().kind == ErrorKind::io || restored.error().kind == ErrorKind::unavailable))
    return restored;

  // Keys are never made again while records exist (R3).
  if (are_missing && used->empty()) {
    // An operator who has replaced the key as well has started again on purpose.
    if (!restored) return new_manifest(site, key, held_records && !spare.manifest());
    // Another site means a clone, which must not share the keys.
    const bool is_same_site = site.empty() || site == current_site(restored->loaded.manifest);
    if (!held_records || !is_same_site) return new_manifest(site, key, false);
  }
  if (!restored) {
    const std::string problem =
        are_missing ? fmt::format("both copies of the manifest are missing, but {} exists", *used) : own.error().text;
    return Error{are_missing ? ErrorKind::invalid : ErrorKind::corrupt,
                 fmt::format("{}, and {} cannot be used ({}); restore a manifest from lost+found or a backup, or move "
                             "the spool away to start without its records",
                             problem, kSpareManifestFile, restored.error().text)};
  }
  restored->follows_lost_spool = held_records && *used != "journal" && *used != "index.sqlite3";
  // A gateway then counts the backlog that it last heard of as gone.
  if (restored->follows_lost_spool) restored->loaded.manifest.uuid = random_uuid();
  return restored;
}

Result<void> check_directory(FileSystem& fs) {
  auto root = fs.inspect("");
  if (!root) return root.error();
  if (!root->ours)
    return Error{ErrorKind::invalid, "the spool directory belongs to another user; run holdfast as its owner"};
  if ((root->mode & kNotForOthers) != 0) {
    return Error{
        ErrorKind::invalid,
        fmt::format("the spool directory has mode {:04o}, which gives other users access; set it to 0700", root->mode)};
  }
  return {};
}

// Its syncs: those that cannot be believed (R22), and those that stand for the sync of each file (R21).
Result<void> trust_file_system(FileSystem& fs, const SpoolOptions& options, RunInfo& run) {
  auto now = fs.space();
  if (!now) return now.error();
  run.unsafe_fs = !now->safe;
  if (run.unsafe_fs && !options.allow_unsafe_fs) {
    return Error{
        ErrorKind::invalid,
        fmt::format("the spool directory is on {}, which may lose synced data; move it or set spool.allow_unsafe_fs",
                    now->type)};
  }
  run.whole_sync = options.sync == SyncMode::automatic && now->syncs_whole;
  return {};
}

Result<void> take_lock(FileSystem& fs, RunInfo& run) {
  auto locked = fs.lock("LOCK");
  if (!locked && locked.error().kind == ErrorKind::unavailable) {
    return Error{ErrorKind::unavailable, "the spool is locked by another process (LOCK); is holdfast already running?"};
  }
  if (!locked) return locked.error();
  run.lock_file = std::move(*locked);
  return {};
}

// The index is new. If it has a loss already, an interrupted start has counted this one (R260).
Result<void> count_lost_spool(Catalog& catalog, Sequence first_sequence) {
  if (catalog.lock_index()->totals().lost > 0) return {};
  IndexChange change;
  change.add.taken = change.add.lost = 1;
  // An index with segments is the former one, which an operator has put back with its journal.
  const auto segments = catalog.lock_index()->segments();
  if (!segments) return segments.error();
  if (segments->empty()) change.lost_segments[0] = first_sequence - 1;
  return catalog.apply(change, Durability::durable);
}

}  // namespace

bool PackRepairs::is_new(const PackKey& pack) {
  const std::lock_guard lock(mutex_);
  if (counted_.size() >= kMaxRememberedPacks) counted_.clear();
  return counted_.insert(pack).second;
}

void PackRepairs::report(const std::string& text) {
  const std::lock_guard lock(mutex_);
  if (reported_.size() < kMaxRepairNotices && reported_.insert(text).second) life_.notice(text);
}

void PackRepairs::note_beyond_repair(const PackKey& pack) {
  if (is_new(pack)) request_rewrite(pack);
}

void PackRepairs::note_repaired(const PackKey& pack) {
  if (!is_new(pack)) return;
  ++repaired_packs_;
  report("a damaged pack in " + record_directory(pack.directory) + " was repaired; check the disk");
  request_rewrite(pack);
}

void PackRepairs::note_relinked(Sequence directory) {
  ++relinked_names_;
  report("missing names in " + record_directory(directory) + " were linked again");
}

void PackRepairs::request_rewrite(const PackKey& pack) {
  const std::lock_guard lock(mutex_);
  if (to_rewrite_.size() < kMaxRememberedPacks) to_rewrite_.insert(pack);
}

std::optional<PackKey> PackRepairs::take_rewrite() {
  const std::lock_guard lock(mutex_);
  if (to_rewrite_.empty()) return std::nullopt;
  return to_rewrite_.extract(to_rewrite_.begin()).value();
}

std::string era_of_run(std::uint32_t run) {
  return fmt::format("since boot {}", run);
}

Result<LockedManifest> lock_manifest(FileSystem& fs, FileSystem* state, const SecretKey& key) {
  RunInfo run;
  HOLDFAST_TRY(check_directory(fs));
  HOLDFAST_TRY(take_lock(fs, run));
  auto existing = existing_manifest(fs, key);
  if (!existing) return existing.error();
  SpareManifest spare(state);
  HOLDFAST_TRY(spare.load());
  return LockedManifest{std::move(run.lock_file), std::move(existing->loaded), std::move(existing->keyring),
                        std::move(spare)};
}

Result<void> with_the_reserve(FileSystem& fs, const std::function<Result<void>()>& work) {
  Result<void> done = work();
  if (done || done.error().kind != ErrorKind::full || !fs.remove(kReservePath)) return done;
  return work();
}

Result<OpenedStorage> open_storage(FileSystem& fs, FileSystem* state, const Clock& clock, const SpoolOptions& options,
                                   const SecretKey& key) {
  const Nanoseconds life_began = clock.monotonic();
  RunInfo run;
  HOLDFAST_TRY(check_directory(fs));
  HOLDFAST_TRY(trust_file_system(fs, options, run));
  HOLDFAST_TRY(take_lock(fs, run));
  run.spare = std::make_unique<SpareManifest>(state);
  SpareManifest& spare = *run.spare;
  HOLDFAST_TRY(spare.load());
  auto known = choose_manifest(fs, spare, options.site, key);
  if (!known) return known.error();
  if (known->follows_lost_spool) HOLDFAST_TRY(spare.set_state(SpareManifest::State::lost));  // (R260)
  const bool was_lost = spare.state() == SpareManifest::State::lost;
  const bool replaces_another = known->loaded.manifest.boot == 0 && spare.state() == SpareManifest::State::in_use;
  const bool follows_another =
      replaces_another || (known->loaded.manifest.boot == 0 && spare.state() == SpareManifest::State::empty);
  Manifest& next = known->loaded.manifest;
  Keyring& keyring = known->keyring;
  // A life that was cut may have sealed this much without writing it down.
  next.data_key_bytes += options.data_key_bytes / kDataKeySteps;
  const bool rotating = has_several_keys(next);  // the other key could not open a new data key (R95)
  if (next.data_key_bytes >= options.data_key_bytes && !rotating) keyring.add_data_key(next, key);
  next.version = FormatVersion::newest;  // older releases must refuse the spool before this run stores anything (R96)
  run.boot = ++next.boot;
  if (options.keep_delivered.count() > 0) HOLDFAST_TRY(announce_keeping_run(fs, keyring.namer(), run.boot));
  // Durable before the first sequence is given (R5).
  const Sequence first_sequence = next.sequence_floor;
  next.sequence_floor += kFloorStep;
  note_site(next, options.site, first_sequence);  // durable before a key has the new site (R103)
  sign_manifest(next, keyring.namer());
  HOLDFAST_TRY(with_the_reserve(fs, [&] { return save_manifest(fs, next, known->loaded.generation); }));
  keyring.use_current(next);
  run.sites = SiteHistory(next);
  HOLDFAST_TRY(spare.update(next));

  RecordFiles files(fs, keyring.namer());  // the namer keeps its address when the keyring is moved
  HOLDFAST_TRY(files.prepare());
  HOLDFAST_TRY(unless_full(with_the_reserve(fs, [&] { return move_older_files(fs, files, run.whole_sync); })));
  auto index = Index::open(fs, next.uuid, era_of_run(next.boot));
  if (!index) return index.error();
  const auto space = fs.space();
  if (!space) return space.error();
  HOLDFAST_TRY((*index)->limit_wal(wal_budget(options.limits, *space)));
  auto catalog =
      std::make_unique<Catalog>(std::move(*index), std::make_unique<MemoryState>(clock, options, next), life_began);
  if (was_lost) HOLDFAST_TRY(count_lost_spool(*catalog, first_sequence));
  HOLDFAST_TRY(spare.set_state(SpareManifest::State::in_use));

  const auto rescued =
      rescue_returned_segments({fs, keyring.namer(), next, *catalog, files, run.whole_sync, kSegments});
  if (!rescued) return rescued.error();
  const auto unread = unread_starts(fs);
  if (!unread) return unread.error();
  const auto make_room = [owner = catalog.get()] { owner->lock_index()->give_reserve(); };
  auto journal = Journal::open(fs, keyring.namer(),
                               {options.journal_bytes / kSegments / kBlock * kBlock, kSegments,
                                /*give_up_unread=*/*unread >= kStartsToWait, make_room});
  if (!journal) return journal.error();

  auto storage =
      std::make_unique<Storage>(fs, clock, options, std::move(run), std::move(keyring), files, std::move(*journal));
  storage->start_at(first_sequence);
  for (const std::string& notice : *rescued) storage->life.notice(notice);
  if (was_lost)
    storage->life.notice(
        "LOST: an unknown number of acknowledged records were in the spool, whose directory was missing or empty "
        "(counted as 1); check the disk, and look for its files in lost+found");
  if (replaces_another)
    storage->life.notice("this spool is new; the former one had another key or site, and may have held records");
  if (known->is_from_spare && !was_lost)
    storage->life.notice(
        fmt::format("both copies of the manifest were missing or corrupt; they were restored from {}; check the disk",
                    kSpareManifestFile));
  if (!spare.problem().empty())
    storage->life.notice(fmt::format("the manifest has no spare copy: {}; check the state directory's space and owner",
                                     spare.problem()));
  if (known->loaded.one_was_bad)
    storage->life.notice("one copy of the manifest was missing or corrupt; it was restored from the other");
  if (const SiteHistory& sites = storage->run.sites; sites.periods().back().first_sequence == first_sequence)
    storage->life.notice(
        fmt::format("the site was renamed from {} to {}; queued records keep their keys and their site",
                    sites.former().front(), sites.current()));
  if (rotating)
    storage->life.notice(
        "a key rotation is unfinished, so more than one key opens the spool; stop the service and finish it with "
        "`holdfast key rotate`");
  if (catalog->lock_index()->rebuilt() && next.boot > 1)
    storage->life.notice("the index was missing or corrupt, so this run began with a rebuild from the record files");
  return OpenedStorage{std::move(storage), std::move(catalog), std::move(known->loaded), *unread, follows_another};
}

}  // namespace holdfast
