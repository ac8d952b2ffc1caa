// Looks up the rows of a rewritten file in its history, for a RowMatcher.
//
// The unchanged beginning is compared with the history in constant memory. For later rows it loads the digests, which
// takes 12 bytes for each. All progress is in the position, so a new object can continue. One object serves one content
// of the file. `corrupt` means that the history is damaged. Threads: one.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "appliance/intake/sources/directory/follow/position_store.h"

namespace holdfast {

class KnownRows {
 public:
  // Whether the row continues the beginning of the former content, which then includes it in the position's run.
  // Otherwise the history ends with that run afterwards.
  Result<bool> extend_beginning(PositionStore& store, FilePosition& position, std::uint64_t digest);
  // `index` is below the end of the history.
  Result<std::uint64_t> digest_at(const PositionStore& store, const FilePosition& position, std::uint64_t index);

  // Before the calls below.
  Result<void> load(const PositionStore& store, const FilePosition& position);
  bool is_loaded() const { return !digests_.empty(); }
  // Whether a stored copy of the row is not yet matched by a row of this content.
  bool has_copy(std::uint64_t digest) const { return copies_[slot_of(digest)] > 0; }
  bool was_stored(std::uint64_t digest) const { return digests_[slot_of(digest)] != 0; }
  void match(std::uint64_t digest);
  bool has_matched_former_content() const { return unmatched_former_ == 0; }
  // In the former content.
  bool has_equal_rows() const { return has_equal_rows_; }

 private:
  Result<void> fill(const PositionStore& store, const FilePosition& position);
  std::size_t slot_of(std::uint64_t digest) const;

  std::optional<std::uint64_t> block_number_;
  std::vector<std::uint64_t> block_;
  // An open hash table. Digest 0 marks a free slot, so such a row is never known.
  std::vector<std::uint64_t> digests_;
  std::vector<std::uint8_t> copies_;
  std::vector<bool> is_former_;
  std::uint64_t unmatched_former_ = 0;
  bool has_equal_rows_ = false;
};

}  // namespace holdfast
