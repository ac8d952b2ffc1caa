// What this process knows of the records whose frames lie in the journal: by sequence, by id, by priority. Bounded by
// the size of the journal. Rebuilt from it by recovery.
//
// Entries stay where they are until their segment is dropped. Threads: the spool holds its state lock.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_set.hpp>
#include <deque>
#include <optional>
#include <vector>

#include "crypto/digest.h"
#include "spool/format/route.h"
#include "spool/index/index.h"
#include "spool/journal/journal.h"
#include "spool/record/identity.h"

namespace holdfast {

enum class Place : std::uint8_t {
  journal,  // durable in the journal, and only there
  filed,    // in a file, with a row in the index, which decides from then on
  left,     // otherwise than by delivery, or the index knows that it left; counted there
};

struct JournalRecord {
  Sequence sequence = 0;
  RecordId id;
  ContentDigest content;
  FrameSpot spot;
  RouteNumber route{};
  TargetBits waiting = 0;
  TargetBits handed_out = 0;  // for these targets a try may have reached the upstream
  TargetBits without = 0;     // optional targets it has left without, or will, that the index has not counted
  std::int64_t accepted_wall_ns = 0;
  Nanoseconds accepted{0};  // monotonic, of this boot
  bool positional = false;  // as LedgerEntry
  Priority priority = 0;
  Place place = Place::journal;
  // `filed` by an earlier life: the file is written again from the frame before the segment is reused.
  bool unproven = false;
  bool this_life = false;  // taken by this life
  bool unfiled = false;    // no file can be made of it: it stays in the journal while that can be (R18, R82)
};
static_assert(sizeof(JournalRecord) <= 120, "a full journal has 200,000 of these in memory");

// Most sources have no stream positions, so JournalRecords stores them apart.
struct NewJournalRecord : JournalRecord {
  std::optional<StreamPosition> position;
};

// For sets of pointers to what has an id, in which it is found by that id: a quarter of a map's size, and so mostly in
// the processor's cache.
struct IdHash {
  using is_transparent = void;
  using is_avalanching = void;  // a keyed digest is as good as a hash
  std::size_t operator()(const RecordId& id) const {
    std::size_t hash = 0;
    static_assert(sizeof hash <= sizeof id.bytes);
    std::memcpy(&hash, id.bytes.data(), sizeof hash);
    return hash;
  }
  std::size_t operator()(const auto* named) const { return (*this)(named->id); }
};
struct SameId {
  using is_transparent = void;
  bool operator()(const auto* a, const auto* b) const { return a->id == b->id; }
  bool operator()(const RecordId& id, const auto* named) const { return id == named->id; }
  bool operator()(const auto* named, const RecordId& id) const { return id == named->id; }
};

// What the header of its frame says of it, and how it is identified.
NewJournalRecord journal_record(const FrameHeader& header, FrameSpot spot, const LedgerEntry& identity);
// As the ledger is to remember it.
inline LedgerEntry ledger_entry(const JournalRecord& record, const std::optional<StreamPosition>& position) {
  return {record.id, position, record.positional, record.content, record.sequence};
}

// Its row in the index, once it is in a file.
IndexedRecord row_of(const JournalRecord& record, std::vector<TargetNumber> waiting);
IndexedRecord row_of(const FrameHeader& header, std::vector<TargetNumber> waiting);

class JournalRecords {
 public:
  struct RecordPosition {
    Sequence record = 0;
    StreamPosition position;
  };
  struct Segment {
    std::uint64_t base = 0;
    std::deque<JournalRecord> records;     // in order of sequence
    std::deque<RecordPosition> positions;  // of the records that have one, in the same order
  };

  void begin_segment(std::uint64_t base);
  // Its sequence is above all others.
  JournalRecord& add(const NewJournalRecord& record);
  void drop_oldest_segment();

  JournalRecord* find(const RecordId& id);
  JournalRecord* find(Sequence sequence);
  std::optional<FrameSpot> spot_of(Sequence sequence) {
    const JournalRecord* record = find(sequence);
    return record == nullptr ? std::nullopt : std::optional(record->spot);
  }
  std::optional<StreamPosition> position_of(Sequence sequence) const;
  std::deque<Segment>& segments() { return segments_; }

  // Records of one priority above `after`, in order, until `visit` returns false.
  template <typename Visit>
  void for_each_above(Priority priority, Sequence after, Visit visit) {
    auto& order = by_priority_[priority];
    auto at = std::upper_bound(order.begin(), order.end(), after, [](Sequence sequence, const JournalRecord* record) {
      return sequence < record->sequence;
    });
    for (; at != order.end(); ++at) {
      if (!visit(**at)) return;
    }
  }

 private:
  std::deque<Segment> segments_;
  // One for each segment, with the newest of equal ids. A shared table would never shrink, and would be rebuilt in a
  // second copy after many removals.
  std::deque<boost::unordered_flat_set<JournalRecord*, IdHash, SameId>> by_id_;
  std::array<std::deque<JournalRecord*>, kPriorities> by_priority_;
};

}  // namespace holdfast
