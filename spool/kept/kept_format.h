// The names of kept files, and the content of kept.state (spool/FORMAT.md, "Kept records"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "spool/record_time.h"

namespace holdfast {

inline constexpr const char* kKeptDirectory = "kept";
inline constexpr const char* kKeptStateFile = "kept.state";
// Files share a directory, their *group*. A reader lists it for each page.
inline constexpr std::uint64_t kKeptGroupFiles = 256;

// Which records a file or a group has. Times are since 1970.
struct KeptSpan {
  Sequence first = UINT64_MAX, last = 0;
  std::uint64_t records = 0;
  std::uint64_t undated = 0;  // of those: without a trusted time, and so not covered by the next two
  Nanoseconds earliest = Nanoseconds::max(), latest = Nanoseconds::min();

  void add(Sequence sequence, std::optional<Nanoseconds> accepted);
  void add(const KeptSpan& other);
};

struct KeptFile {
  std::uint64_t number = 0;  // files are numbered without gaps, in the order of keeping
  KeptSpan span{};
  std::uint64_t bytes = 0;  // allocated
  // When it was kept. The second is 0 if no clock was trusted.
  Nanoseconds running_time{0}, true_time{0};
  bool is_pack = true;  // otherwise one frame
};

std::string kept_group_path(std::uint64_t group);
std::string kept_name(const KeptFile& file);
std::string kept_path(const KeptFile& file);
// Both accept only what the functions above write.
std::optional<std::uint64_t> parse_kept_group(std::string_view name);
std::optional<KeptFile> parse_kept_name(std::string_view name);

// No delivered record that is missing has a higher sequence or a later time.
struct KeptHorizon {
  Sequence sequence = 0;  // 0: none is missing
  Nanoseconds time = Nanoseconds::min();
  RunTime undated{};  // if it has a run, the time is that of this moment, which no trusted clock has dated yet

  void raise(const KeptHorizon& other);
  Nanoseconds latest() const { return undated.run == 0 ? time : Nanoseconds::max(); }
};

struct KeptState {
  std::uint64_t generation = 0;
  std::uint64_t spool = 0;  // the start of its uuid
  std::uint32_t run = 0;
  std::uint64_t first = 0, next = 0;      // only files with these numbers count
  std::uint64_t covered_below = 0;        // the horizon covers the files below this number, so they may be missing
  std::uint64_t records = 0, bytes = 0;   // of the files
  std::uint64_t lost = 0;                 // Totals::lost when the horizon last took it into account
  Sequence freed_directory = UINT64_MAX;  // its emptied packs have been kept, and may be gone
  Nanoseconds began{0};                   // the first trusted time, or 0
  KeptHorizon horizon{};
  // The same for records that were dropped after these targets had confirmed them (R279).
  KeptHorizon dropped{};
  std::uint64_t dropped_targets = 0;  // see kept_target_bit()
};

inline std::uint64_t kept_target_bit(TargetNumber target) {
  return std::uint64_t{1} << (static_cast<std::uint32_t>(target) % 64);
}

Bytes encode_kept_state(const KeptState& state, const Namer& namer);
// Ignores bytes after the state. Empty if it is damaged.
std::optional<KeptState> decode_kept_state(ByteView slot, const Namer& namer);

}  // namespace holdfast
