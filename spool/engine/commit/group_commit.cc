#include "spool/engine/commit/group_commit.h"

#include <utility>

#include "spool/record/compared_payload.h"
#include "spool/record/site_component.h"

namespace holdfast {
namespace {

constexpr std::size_t kNameTogether = 32;  // arrivals: what a helper of the crew takes at most

std::vector<RecordId> ids_under_former_sites(const Storage& storage, std::string_view key) {
  const std::vector<std::string>& sites = storage.run.sites.former();
  std::vector<RecordId> ids;
  if (sites.empty() || is_generated_key(key) || !site_component(key)) return ids;
  ids.reserve(sites.size());
  for (const std::string& site : sites) ids.push_back(storage.keyring.namer().record_id(key_with_site(key, site)));
  return ids;
}

void prepare(const Storage& storage, std::span<const Arrival> arrivals, std::span<Prepared> prepared) {
  const Namer& namer = storage.keyring.namer();
  std::uint64_t tag = 0, other_tag = 0;
  const Prepared* tagged = nullptr;  // that it is of: a batch comes from one stream, and is identified in one way
  for (std::size_t i = 0; i < arrivals.size(); ++i) {
    const Arrival& arrival = arrivals[i];
    Prepared& one = prepared[i];
    one.arrival = &arrival;
    one.id = namer.record_id(arrival.identity.key);
    const bool is_own = !arrival.envelope.provenance;  // (R171)
    if (is_own) one.former_ids = ids_under_former_sites(storage, arrival.identity.key);
    one.content = content_of(namer, one.id, arrival.envelope);
    one.positional =
        is_own && arrival.identity.strategy == Strategy::stream_sequence && arrival.refused == Reason::none;
    const Origin& origin = local_origin(arrival.envelope);
    const bool same_tag = tagged != nullptr && tagged->positional == one.positional &&
                          local_origin(tagged->arrival->envelope).stream == origin.stream;
    if (!same_tag) {
      tag = storage.places.tag(origin.stream, one.positional);
      other_tag = storage.places.tag(origin.stream, !one.positional);
    }
    tagged = &one;
    one.other_tag = other_tag;
    if (StreamPlaces::has_position(origin, one.positional))
      one.position = StreamPosition{tag, origin.sequence, origin.timestamp_ns};
    one.frame_size = sealed_frame_size(encoded_size(arrival.identity.key, arrival.envelope));
  }
}

std::vector<Prepared> prepare(const Storage& storage, Crew& crew, std::span<const Arrival> arrivals) {
  std::vector<Prepared> prepared(arrivals.size());
  std::size_t bytes = 0;
  for (const Arrival& arrival : arrivals) bytes += arrival.envelope.payload.size();
  const std::size_t grain = grain_for(arrivals.size(), bytes, kNameTogether);
  crew.share(arrivals.size(), grain, [&](std::size_t first, std::size_t last) {
    prepare(storage, arrivals.subspan(first, last - first), std::span(prepared).subspan(first, last - first));
  });
  return prepared;
}

}  // namespace

void Committer::commit_group(std::span<CommitRequest* const> group) {
  std::function<void()> wake_up;
  {
    Commit commit(storage_, catalog_, crew_, free_segment_);
    const auto refuse_all = [&](const Error& error) {
      for (CommitRequest* request : group) {
        if (!request->error) request->error = error;
      }
    };
    if (const auto error = storage_.life.over()) return refuse_all(*error);
    {
      const auto state = catalog_.lock_state();
      if (const Pressure pressure = state->gauge.pressure(); pressure.paused())
        return refuse_all({ErrorKind::full, std::string("the spool is full: ") + pressure_text(pressure.kind)});
      wake_up = state->wake;
    }
    const auto give_up = [&](const Error& error) {
      if (error.kind == ErrorKind::full)
        catalog_.lock_state()->gauge.note_no_room(RoomFor::commits, storage_.clock.monotonic());
      return storage_.life.fail(error);
    };
    std::size_t arrivals = 0;
    for (const CommitRequest* request : group) arrivals += request->prepared.size();
    commit.expect(arrivals);
    for (CommitRequest* request : group) {
      if (auto taken = commit.take(*request); !taken) request->error = give_up(taken.error());
      if (const auto error = storage_.life.over()) return refuse_all(*error);
    }
    // One sync covers them all before any verdict counts (R7); whoever shares it shares its fate (R14).
    if (auto finished = commit.finish(); !finished) return refuse_all(give_up(finished.error()));
    const auto state = catalog_.lock_state();
    state->gauge.note_journal({state->custody.bytes_to_flush(), state->custody.counts().live});
    for (const CommitRequest* request : group) {
      if (request->error) continue;
      for (const Verdict& verdict : request->verdicts) count(verdict, state->verdicts);
    }
  }
  if (wake_up) wake_up();
}

void count(const Verdict& verdict, VerdictCounts& counts) {
  switch (verdict.kind) {
    case VerdictKind::accepted:
      ++counts.accepted;
      break;
    case VerdictKind::refused:
      ++counts.refused;
      break;
    case VerdictKind::conflict:
      ++counts.conflicts;
      break;
    case VerdictKind::not_taken:
      break;
    case VerdictKind::duplicate:
      counts.duplicate_in_batch += verdict.seen_in == SeenIn::batch ? 1u : 0u;
      counts.duplicate_in_custody += verdict.seen_in == SeenIn::custody ? 1u : 0u;
      counts.duplicate_in_ledger += verdict.seen_in == SeenIn::ledger ? 1u : 0u;
      break;
  }
}

void Committer::join(CommitRequest& mine) {
  std::unique_lock lock(mutex_);
  waiting_.push_back(&mine);
  changed_.wait(lock, [&] { return mine.done || !leading_; });
  if (mine.done) return;
  leading_ = true;
  std::vector<CommitRequest*> group;
  group.swap(waiting_);
  lock.unlock();
  commit_group(group);
  lock.lock();
  for (CommitRequest* request : group) request->done = true;
  leading_ = false;
  changed_.notify_all();
}

Result<std::vector<Verdict>> Committer::put_batch(std::span<const Arrival> arrivals) {
  CommitRequest mine;
  mine.prepared = prepare(storage_, crew_, arrivals);
  join(mine);
  if (mine.error) return *mine.error;
  return std::move(mine.verdicts);
}

}  // namespace holdfast
