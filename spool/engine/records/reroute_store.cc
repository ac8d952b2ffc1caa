#include "spool/engine/records/reroute_store.h"

#include <algorithm>
#include <utility>

#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr const char* kReroutePath = "reroutes";

Result<void> replace_reroute_file(FileSystem& fs, ByteView bytes) {
  return replace_file(fs, kReroutePath, bytes, FileSync::content_and_name, ".tmp");
}

}  // namespace

Result<void> RerouteStore::load() {
  const auto bytes = read_file(storage_.fs, kReroutePath, kMaxRerouteFileBytes);
  if (!bytes && bytes.error().kind == ErrorKind::not_found) return {};
  if (!bytes && (bytes.error().kind == ErrorKind::io || bytes.error().kind == ErrorKind::unavailable))
    return bytes.error();
  if (bytes) catalog_.lock_state()->reroute_disk_bytes = allocated(bytes->size());
  auto decoded = bytes ? decode_reroutes(*bytes, storage_.keyring.namer()) : std::nullopt;
  if (decoded) {
    reroutes_ = *std::move(decoded);
  } else if (catalog_.lock_index()->rebuilt()) {
    storage_.life.notice(
        "the file `reroutes` is corrupt, so queued records wait for their original targets again; repeat any earlier "
        "`holdfast spool retarget` or `holdfast spool discard target=NAME`");
  }
  return {};
}

Sequence RerouteStore::highest_sequence() const {
  Sequence highest = 0;
  for (const Reroute& reroute : reroutes_) highest = std::max(highest, reroute.last);
  return highest;
}

Result<void> RerouteStore::add(std::span<const Reroute> added, Sequence oldest) {
  std::vector<Reroute> next = reroutes_;
  // A refill must not send what was discarded for its target (R275).
  const bool keeps_discards = storage_.options.keep_delivered.count() > 0 && next.size() < kMaxReroutes / 2;
  std::erase_if(next,
                [&](const Reroute& one) { return one.last < oldest && !(keeps_discards && one.to == TargetNumber{}); });
  for (const Reroute& reroute : added) {
    if (!next.empty() && next.back() == Reroute{reroute.from, reroute.to, reroute.first, next.back().last}) {
      next.back().last = std::max(next.back().last, reroute.last);
    } else if (next.size() < kMaxReroutes) {
      next.push_back(reroute);
    } else {
      // Earlier changes of these records must not be repeated without this one.
      std::erase_if(next, [&](const Reroute& one) { return one.first <= reroute.last && reroute.first <= one.last; });
      storage_.life.notice(
          "too many scattered records were retargeted or discarded for one target to list them all; if the index is "
          "ever rebuilt, repeat the command");
    }
  }
  if (next == reroutes_ && next.size() == kMaxReroutes) return {};
  const Bytes bytes = encode_reroutes(next, storage_.keyring.namer());
  HOLDFAST_TRY(replace_reroute_file(storage_.fs, bytes));
  catalog_.lock_state()->reroute_disk_bytes = allocated(bytes.size());
  reroutes_ = std::move(next);
  return {};
}

}  // namespace holdfast
