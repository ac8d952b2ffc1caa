// The ledger: remembers identities after the journal segment that committed them is gone, so that a redelivery is
// recognised. It only answers whether an arriving identity was seen; it never decides that a record has left.
//
// Two kinds of memory: positions in a stream, packed one row a run of neighbours (9 to 13 bytes each, kept for as long
// as the stream could redeliver them, and a window beyond), and ids, in sorted runs with a filter (24 bytes on
// disk, and about 2 in memory while ids are looked up, kept for the window). A fresh message is told apart without
// touching the disk. Each entry says which record it was, and so in which directory that one's file would be.
//
// Every record's position is remembered, whatever names it: where it is not the identity, it is a witness of what the
// stream was (how a source finds out that its stream went back).
//
// Written only inside Index::apply, in its transaction. Threads: as Index.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "crypto/digest.h"
#include "spool/base/clock.h"
#include "spool/ledger/floor_history.h"
#include "spool/ledger/ledger_batch.h"
#include "spool/record/identity.h"
#include "spool/sqlite/database.h"

namespace holdfast {

// What is remembered of an identity: the first 4 bytes of its content digest, and which record it was.
struct Seen {
  std::array<std::uint8_t, 4> content{};
  std::uint64_t record = 0;
};

class Ledger {
 public:
  // Makes its tables when they are not there.
  static Result<std::unique_ptr<Ledger>> open(Database& database);
  ~Ledger();

  // Inside a transaction of the caller's, whose end is told: keep() when it was committed, undo() when it was rolled
  // back. `now` is running time: monotonic time summed over lives. Idempotent: an entry remembered twice is one, with
  // the content and the age that it had first. An id that comes again as a later record is that one from then on.
  Result<void> remember(const LedgerBatch& batch, Nanoseconds now);
  void keep();
  void undo();

  // Does not touch the disk. False for nearly every fresh identity, unless find() has had few questions of late.
  bool maybe_seen(const RecordId& id, const std::optional<StreamPosition>& position) const;
  // Exact for positions. Of an id 12 bytes are kept: that some two of ten million share them has a chance of about
  // 2^-50, and then the contents differ, which makes the newcomer a conflict: kept, not dropped.
  Result<std::optional<Seen>> find(const RecordId& id, const std::optional<StreamPosition>& position);

  // By the first eight bytes of an id. It reads a page of each run.
  Result<std::optional<Seen>> find_by_start(const RecordId& id);
  // The greatest sequence among the ids.
  std::uint64_t highest_record() const;

  // Whether an identity that find() does not know may have been forgotten while its record is still here. `oldest`: the
  // oldest record that is.
  bool may_have_forgotten(const std::optional<StreamPosition>& position, std::uint64_t oldest) const;

  // Forgets ids older than `window`, and the oldest above `max_ids`; a bounded piece of work a call, in a transaction
  // of its own. True: there is more. Ids go in runs of at most 1,000,000 whose ages lie within a sixteenth of the
  // window: one is kept that much longer than it need be, never shorter, and the newest `max_ids` always. None goes for
  // its age that was remembered after `needed_since`, for its acknowledgement may not have reached the server, or whose
  // record may still be here.
  struct IdLimits {
    Nanoseconds window{0};
    std::uint64_t max_ids = 0;
    Nanoseconds needed_since = Nanoseconds::max();                            // running time
    std::uint64_t oldest_record = std::numeric_limits<std::uint64_t>::max();  // that is here
    // For a spool that is short of space. Above `fitting_ids` the oldest run goes in any case. While `enough_ids`
    // remain, it goes as if it were old. New runs have at most `largest_run` ids.
    std::uint64_t fitting_ids = UINT64_MAX, enough_ids = UINT64_MAX, largest_run = UINT64_MAX;
  };
  Result<bool> prune(Nanoseconds now, const IdLimits& limits);
  // The running time of the newest id that prune() has forgotten since the ledger was opened.
  std::optional<Nanoseconds> forgotten_until() const { return forgotten_until_; }
  // What a source has just been told of its stream. Positions below `floor.gone` are forgotten when they have been gone
  // for a window; while the stream has more than `max_positions`, the oldest below `floor.acknowledged` go, too (and
  // are not recognised if they come again all the same). In rows of some hundreds, at most kPrunedRows a call, in a
  // transaction of its own: some are kept longer. True: there is more.
  struct PositionLimits {
    Nanoseconds window{0};
    std::uint64_t max_positions = 0;
  };
  Result<bool> prune_positions(std::uint64_t stream_tag, const PositionFloor& floor, Nanoseconds now,
                               const PositionLimits& limits);

  // The positions of the greatest sequence at or below one: several where a sequence was given again.
  Result<std::vector<StreamPosition>> last_positions(std::uint64_t stream_tag, std::uint64_t at_or_below);
  Result<std::optional<std::uint64_t>> first_sequence(std::uint64_t stream_tag);
  std::uint64_t positions(std::uint64_t stream_tag) const;
  std::uint64_t ids() const;
  std::size_t memory_bytes() const;  // of filters and fences: at most about 1.8 an id

 private:
  Ledger(Database& database, std::unique_ptr<PositionLedger> positions, std::unique_ptr<IdLedger> ids);
  template <typename Work>
  Result<bool> alone(Work work);

  Database& database_;
  std::unique_ptr<PositionLedger> positions_;
  std::unique_ptr<IdLedger> ids_;
  std::optional<Nanoseconds> forgotten_until_;
};

inline constexpr std::size_t kPrunedRows = 1024;

}  // namespace holdfast
