// The file of a LossStore, <state_dir>/losses.state. It is a SlotFile, and is allocated before the first loss.
//
// A slot is little-endian, and each text or list follows its length as a u32:
//   u32 CRC-32C of the body, u32 size of the body, then the body: "HFL1", u64 generation, i64 wall time in ns,
//   u8 whether that was trusted, and the entries
//   entry: code, about, notice, problem, action, safety, u8 flags (1 active, 2 on hold, 4 a source id follows),
//   u64 series, u64 reading, u64 count, u32 age and u32 quiet time in seconds, and the two lists of u32
// The valid slot with the higher generation applies. Entries with unknown codes are skipped. If the entries do not fit,
// the longest sentences are left out, which leaves space for about 50 entries.
//
// Threads: one at a time. The spool's lock keeps other processes away.
#pragma once

#include <cstdint>
#include <vector>

#include "appliance/base/alert.h"
#include "spool/base/clock.h"
#include "spool/fs/slot_file.h"

namespace holdfast {

inline constexpr const char* kLossFile = "losses.state";
inline constexpr std::size_t kLossSlotBytes = 8192;

// The losses of one code and subject.
struct StoredLoss {
  Alert alert;  // as last raised, without a source's label
  bool active = false;
  std::uint64_t count = 0;  // since it became active
  Nanoseconds age{0};
  Nanoseconds quiet{0};                       // since the last loss, or since the last gateway confirmed it
  std::vector<std::uint32_t> confirmed_by{};  // checksums of the names of the gateway targets that show it
  std::vector<std::uint32_t> carried_in{};    // checksums of the digests of bundles on sticks that report it
  Nanoseconds raised_at{0};                   // monotonic; not stored
  // Whether a `sync` has yet to report it, or is doing so. Not stored.
  enum class News : std::uint8_t { none, waiting, shown } news = News::none;
};

class LossFile {
 public:
  struct Content {
    WallTime at;
    std::vector<StoredLoss> losses{};
  };

  // `directory` is the state directory, and outlives this.
  explicit LossFile(FileSystem& directory) : slots_(directory, kLossFile, kLossSlotBytes) {}

  // Call it first. It creates a missing file. The result is empty if no slot is valid.
  Content load();
  // A power loss leaves the last content that was synced, or a later one. After a failed sync, every call fails (I4).
  Result<void> save(const Content& content, FileSync sync);

 private:
  Result<void> write(Bytes slot, FileSync sync);

  SlotFile slots_;
  std::uint64_t generation_ = 0;
  bool has_synced_loaded_ = false;
  Result<void> writable_;
};

}  // namespace holdfast
