// Housekeeping in rounds, and the last of them: a clean stop.

#include <algorithm>
#include <utility>

#include "spool/engine/parts.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kUpkeepPause = std::chrono::milliseconds(100);
constexpr Nanoseconds kTidyPause = std::chrono::seconds(1);

bool done_frames_are_due(Spool::Parts& parts) {
  const auto state = parts.catalog.lock_state();
  return state->unwritten.done_is_due(parts.storage.clock.monotonic());
}

Result<void> raise_floor_and_rotate(Spool::Parts& parts) {
  const auto commit_lock = parts.storage.lock_commit();
  Manifest changed = parts.manifest;
  const std::uint64_t sealed = parts.storage.sealer.worn(), at_most = parts.storage.options.data_key_bytes;
  const bool low = changed.sequence_floor - parts.storage.next_sequence() < kFloorStep / 2;
  const bool worn = changed.data_key_bytes + sealed >= at_most;
  const bool much = sealed >= at_most / kDataKeySteps;
  if (!low && !worn && !much) return {};
  changed.data_key_bytes += sealed;
  if (low) changed.sequence_floor = parts.storage.next_sequence() + kFloorStep;
  if (worn) parts.storage.keyring.add_data_key(changed, parts.recipient);
  HOLDFAST_TRY(parts.save(std::move(changed)));
  parts.storage.sealer.written_down(sealed);
  parts.storage.keyring.use_current(parts.manifest);
  return {};
}

// Once a second or so: what must be ready before it is needed, and what can be forgotten.
Result<void> tidy(Spool::Parts& parts) {
  HOLDFAST_TRY(raise_floor_and_rotate(parts));
  HOLDFAST_TRY(parts.leaving.remove_waiting_quarantined());
  const auto index = parts.catalog.lock_index();
  HOLDFAST_TRY(unless_full(index->tidy(parts.storage.clock.monotonic())));
  return unless_full(parts.prune_ledger(index));
}

// While records leave by the thousand the processor and the medium are theirs; not when the room is wanted.
bool names_may_wait(Spool::Parts& parts) {
  const bool may_wait = parts.leaving.may_wait(parts.storage.clock.monotonic());
  return may_wait && !parts.catalog.lock_state()->gauge.pressure().paused();
}

Result<Nanoseconds> one_round(Spool::Parts& parts) {
  const std::lock_guard upkeep(parts.upkeep_mutex);
  bool more = false, full = false;
  // A full disk is a state, not a failure: what can leave goes on leaving, whatever else has no room (R29).
  const auto step = [&](auto result) -> Result<void> {
    if constexpr (std::is_same_v<decltype(result), Result<bool>>) more = more || (result && *result);
    if (result.ok()) return {};
    full = full || result.error().kind == ErrorKind::full;
    return result.error().kind == ErrorKind::full ? Result<void>() : parts.storage.life.fail(result.error());
  };
  // Whether there is a reserve decides what may be done (R75).
  const Nanoseconds now = parts.storage.clock.monotonic();
  if (now - parts.tidied >= kTidyPause) {
    parts.tidied = now;
    HOLDFAST_TRY(step(tidy(parts)));
    HOLDFAST_TRY(step(parts.update_pressure()));
  }
  if (done_frames_are_due(parts)) HOLDFAST_TRY(step(parts.write_done_frames()));
  HOLDFAST_TRY(step(parts.apply_settled()));
  if (!names_may_wait(parts)) HOLDFAST_TRY(step(parts.unlink_some()));
  HOLDFAST_TRY(step(parts.set_aside_rejected()));
  HOLDFAST_TRY(step(parts.flush_lingering()));
  HOLDFAST_TRY(step(parts.reconcile_step()));
  HOLDFAST_TRY(step(parts.update_pressure()));
  return more && !full ? Nanoseconds(0) : kUpkeepPause;
}

}  // namespace

Result<Nanoseconds> Spool::maintain() {
  if (const auto error = parts_->storage.life.over()) return *error;
  auto rest = one_round(*parts_);
  parts_->catalog.call_sent_back();
  return rest;
}

Result<void> Spool::close(Nanoseconds deadline) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const std::lock_guard upkeep(parts.upkeep_mutex);
  // What has no room on a full disk is left to the next life; the other steps are done all the same.
  bool full = false;
  const auto step = [&](Result<void> done) -> Result<void> {
    full = full || (!done && done.error().kind == ErrorKind::full);
    return done.ok() || done.error().kind == ErrorKind::full ? Result<void>() : parts.storage.life.fail(done.error());
  };
  HOLDFAST_TRY(step(parts.set_aside_rejected()));
  HOLDFAST_TRY(step(parts.apply_settled()));
  while (!full && parts.storage.clock.monotonic() < deadline && !parts.storage.journal->in_use().empty())
    HOLDFAST_TRY(step(parts.retire_oldest()));
  if (!parts.storage.journal->in_use().empty()) HOLDFAST_TRY(step(parts.write_done_frames()));
  HOLDFAST_TRY(step(parts.apply_settled()));
  for (bool more = true; more && parts.storage.clock.monotonic() < deadline;) {
    const auto went = parts.unlink_some();
    more = went && *went;
    HOLDFAST_TRY(step(went ? Result<void>() : Result<void>(went.error())));
  }
  HOLDFAST_TRY(step(parts.sync_files()));
  {
    const auto commit_lock = parts.storage.lock_commit();
    Manifest changed = parts.manifest;
    const std::uint64_t sealed = parts.storage.sealer.worn();
    changed.data_key_bytes += sealed;
    parts.storage.sealer.written_down(sealed);
    HOLDFAST_TRY(step(parts.save(std::move(changed))));
  }
  HOLDFAST_TRY(step(parts.catalog.lock_index()->close()));
  parts.storage.life.end({ErrorKind::io, "the spool is closed"});
  return {};
}

}  // namespace holdfast
