// The refills of one spool, in `refills.state`. RULES.md has the format.
//
// Threads: one at a time. Only the holder of the spool's lock may save.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/refill.h"
#include "spool/fs/slot_file.h"
#include "spool/kept_records.h"

namespace holdfast {

inline constexpr const char* kRefillFile = "refills.state";
inline constexpr std::size_t kMostListedRefills = 160;  // they fit into a slot with the longest target names

struct StoredRefill {
  RefillId id = 0;
  std::string target{};
  RefillPeriod period{};
  Sequence below = 0;  // later records are not sent
  bool is_from_hub = false;
  bool is_followed = false;  // the hub still asks for it

  RefillState state = RefillState::waiting;
  KeptCursor cursor{};
  bool is_read = false;  // every copy has been committed
  std::optional<std::uint64_t> total{};
  std::uint64_t committed = 0, sent = 0, already_there = 0;
  std::uint64_t loss_mark = 0;  // changes if the spool loses a record or its counts
  bool may_have_lost_copies = false;
  bool is_too_early = false;      // the period began before the kept records when they were counted
  bool is_unchecked = false;      // as in RefillStatus
  bool was_unconfigured = false;  // its target or keep_delivered was removed
  Nanoseconds ended_at{0};        // since 1970; 0 until a trusted clock has seen it ended

  // Of the records that it has counted.
  bool lacks_copies() const { return sent != committed || cursor.has_gap || may_have_lost_copies || is_unchecked; }
  bool operator==(const StoredRefill&) const = default;
};

// Without `wait`. `already_there` is empty if it is 0.
RefillStatus status_of_refill(const StoredRefill& refill, const std::string& site);

struct RefillSlot {
  std::uint64_t generation = 0;
  std::vector<StoredRefill> refills{};  // oldest first
};
Bytes encode_refill_slot(const RefillSlot& slot);
// Ignores what follows the content.
std::optional<RefillSlot> decode_refill_slot(ByteView bytes);

class RefillFile {
 public:
  // The state directory outlives it.
  explicit RefillFile(FileSystem& directory);

  // Call it first. `corrupt`: neither slot is valid, and save() replaces both.
  Result<std::vector<StoredRefill>> load();
  Result<void> sync_loaded() { return file_.sync_loaded(); }
  // Without a sync, a power loss may bring back the last synced content. Only the first save needs free space.
  Result<void> save(const std::vector<StoredRefill>& refills, FileSync sync);

 private:
  SlotFile file_;
  std::uint64_t generation_ = 0;
};

// For another process than the spool's, so it takes no lock.
Result<std::vector<RefillStatus>> read_refills(const std::string& state_dir, const std::string& site);

}  // namespace holdfast
