// From a body to a frame, sealed with the current data key, which wears. Threads: several may seal at once, as long as
// nobody exchanges the key: the spool does that under both locks of which a sealing thread holds one.
#pragma once

#include <atomic>
#include <span>
#include <string_view>
#include <vector>

#include "crypto/frame.h"
#include "spool/base/clock.h"
#include "spool/format/done_list.h"
#include "spool/format/keyring.h"
#include "spool/record/envelope.h"
#include "spool/record/priority.h"
#include "spool/record/reason.h"

namespace holdfast {

// When a record was accepted, by both clocks.
struct Accepted {
  WallTime wall;
  Nanoseconds monotonic{0};
};

class Sealer {
 public:
  Sealer(const Keyring& keyring, const Clock& clock, std::uint32_t boot)
      : keyring_(keyring), clock_(clock), boot_(boot) {}

  Accepted now() const { return {clock_.wall(), clock_.monotonic()}; }
  // Without the content digest.
  FrameHeader header(const Accepted& accepted, Sequence sequence, const RecordId& id, RouteNumber route,
                     Priority priority) const;

  // Appends.
  void seal(FrameHeader& header, ByteView plain, Bytes& out);
  // Into a place of sealed_frame_size() bytes.
  void seal_at(std::span<std::uint8_t> frame, FrameHeader& header, ByteView plain);
  // The frame of a record that was read from a pack with both digests. It uses the current data key.
  Bytes reseal(FrameHeader header, const RecordBody& body);
  // Not sealed, and not to be forged. The order of `settlements` changes.
  void append_done(std::vector<TargetSettlement>& settlements, Bytes& out) const;
  // A `note` frame of the journal (spool/FORMAT.md, "Memo"). It appends nothing for version 0.
  void append_memo(const Memo& memo, Bytes& out);
  static std::size_t memo_frame_size(const Memo& memo) {
    return memo.version == 0 ? 0 : sealed_frame_size(sizeof memo.version + memo.content.size());
  }
  // Why a record was set aside, behind its frame; of the words kMaxWords bytes.
  void append_note(const FrameHeader& record, Reason reason, TargetNumber target, std::string_view words, Bytes& out,
                   const std::vector<TargetNumber>& finished = {});

  // Bytes that were sealed with the current data key and are not in the manifest yet.
  std::uint64_t worn() const { return worn_; }
  void count_encrypted(std::uint64_t bytes) { worn_ += bytes; }  // for packs
  void written_down(std::uint64_t bytes) { worn_ -= bytes; }

 private:
  const Keyring& keyring_;
  const Clock& clock_;
  const std::uint32_t boot_;
  std::atomic<std::uint64_t> worn_{0};
};

}  // namespace holdfast
