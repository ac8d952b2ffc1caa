#include "spool/engine/state/storage.h"

#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/state/lost_segments.h"
#include "spool/engine/state/manifest_choice.h"
#include "spool/files/older_files.h"
#include "spool/fs/reserve.h"
#include "spool/journal/unread_starts.h"
#include "spool/kept/kept_store.h"
#include "spool/sizing.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

constexpr std::uint32_t kSegments = 4;
constexpr std::uint32_t kNotForOthers = 0077;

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
