#include "spool/engine/state/pack_repairs.h"

#include "spool/files/record_files.h"

namespace holdfast {
namespace {

// Beyond this, a pack may be counted twice, or be rewritten only when its damage is found again.
constexpr std::size_t kMaxRememberedPacks = 4096;
// The status keeps only its first notices, and must have space for a later loss.
constexpr std::size_t kMaxRepairNotices = 8;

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

}  // namespace holdfast
