// The front door of the spool: custody of records on local disk, from commit to departure.
//
//     put_batch   makes arrivals durable; only what it says is taken may be acknowledged (I1)
//     due         records that wait for a target, in order
//     settle      what became of them
//     maintain    one round of the housekeeping: writes what was settled, flushes, reuses, reconciles
//     close       a clean stop
//
// What survives a power cut: everything that put_batch said is taken. What settle() was told survives once a
// later sync has covered it, which maintain() sees to after 4 s; before that a cut costs a duplicate, nothing else.
//
// Failures. `full`: no room or a limit is reached; nothing was taken, the caller stops pulling until pressure() has
// passed; settling goes on. `io`: this life is over: every later call says the same, the process leaves with 75, and
// the next life recovers (I4). `unavailable`: out of descriptors or memory for the moment; try again. Nothing else
// comes out of put_batch, due, settle, maintain.
//
// Threads: any thread may call anything. Concurrent put_batch calls commit together. maintain() is called by one
// thread, in a loop. Ownership: the FileSystem and the Clock must outlive the spool.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "spool/arrival.h"
#include "spool/base/clock.h"
#include "spool/due.h"
#include "spool/fs/file_system.h"
#include "spool/kept_records.h"
#include "spool/record/record_fate.h"
#include "spool/record_list.h"
#include "spool/site_census.h"
#include "spool/spool_options.h"
#include "spool/spool_status.h"

namespace holdfast {

struct OfferedCopies;  // offered_copies.h

class Spool {
 public:
  struct Parts;  // its inside: of this room alone

  // Takes the lock, reads or makes the manifest, recovers. `unavailable`: another process holds it. `invalid`: the key
  // is wrong (the text says which id is wanted), the directory belongs to or can be read by others, the file system
  // cannot be believed, a newer format. Makes nothing but LOCK when it refuses. `fs` is rooted in the spool directory.
  static Result<std::unique_ptr<Spool>> open(FileSystem& fs, const Clock& clock, const SpoolOptions& options,
                                             const SecretKey& key);
  ~Spool();

  // The number of a target name, or of a set of targets; made durably when new. Not on a hot path.
  Result<TargetNumber> target_number(const std::string& name);
  Result<RouteNumber> route_number(const std::vector<RouteTarget>& targets, Nanoseconds expire_after = {});
  // Which targets the configuration has: others' records are kept and reported, and do not make the journal wait.
  void set_active_targets(const std::vector<TargetNumber>& targets);
  // Which routes the configuration has. Records expire only if one of these has an expiry, and only in maintain().
  // `route_for` tells which of them a message would take now, if any. With it, a record of an earlier run expires no
  // sooner than that route allows, and never without one (R131). It must not call the spool.
  using RouteFor = std::function<std::optional<RouteNumber>(const Envelope&)>;
  void set_configured_routes(const std::vector<RouteNumber>& routes, RouteFor route_for = {});
  std::string target_name(TargetNumber target) const;
  const std::string& site() const;  // the one in the keys of new records
  // The names under which a repeated message is still recognised, newest first.
  const std::vector<std::string>& former_sites() const;
  // Whether it has ever been given a record with a provenance.
  bool serves_other_devices() const;

  struct Run {
    std::uint64_t spool = 0;   // differs between spools
    std::uint32_t number = 0;  // how often this one has been opened
  };
  Run run() const;
  // Before other threads use the spool. status() and opened records then have corrected times, and maintain() and
  // close() let the source observe the clock. due() never corrects, because that depends on the target.
  void set_time_source(std::shared_ptr<TimeSource> times);
  // Corrects the time of a listed record. It reads the record's header.
  RecordSummary with_true_time(RecordSummary record) const;
  QuarantinedRecord with_true_time(QuarantinedRecord record) const;

  // One verdict an arrival, in their order, once all of them are durable together; or one error, and nothing of these
  // arrivals may be acknowledged: some may be there, and are then found to be duplicates when they come again (I1, I5).
  // A full quarantine is no error: what belongs there is `not_taken`, and the rest of the batch goes its way (R74).
  // With SpoolOptions::evict, a call that finds or leaves the spool full also evicts records.
  Result<std::vector<Verdict>> put_batch(std::span<const Arrival> arrivals);
  // Durably, that they stood where they stood, though no record is made of them: dead letters, and what a source keeps
  // as a place in a stream of its own naming (where its consumer began).
  Result<void> remember_places(std::span<const Arrival* const> arrivals);
  // Of a message that may have gone elsewhere: the ledger knows its place.
  Result<bool> knows_place(const Arrival& arrival);
  // Why the intake must pause now; nothing: it may pull. With hysteresis.
  Pressure pressure() const;
  // What was committed of a stream, whatever it is identified by: the places with the greatest sequence at or below one
  // (several where the stream gave it again), and the least sequence that is remembered.
  Result<std::vector<StreamPosition>> last_committed(const std::string& stream, std::uint64_t at_or_below);
  Result<std::optional<std::uint64_t>> first_committed(const std::string& stream);
  // Decrypts the journal's newest records from sequence `first` on, at most so many, in order. That includes those
  // that were delivered, but none that went straight to a file or the quarantine. close() empties the journal.
  Result<void> read_recent(Sequence first, std::size_t most, const std::function<void(const Envelope&)>& visit);
  // Whether that would visit every record that the journal was given since `first`.
  bool has_recent(Sequence first, std::size_t most);
  // What a source's server has just said of its stream. What it could redeliver is not forgotten.
  void note_stream(const std::string& source, const StreamFloor& floor);

  // The next records that wait for the target, behind the cursor, which moves on: at most so many, and of so many
  // bytes, but one whatever its size. None: nothing waits behind the cursor. A record that cannot be opened is passed
  // over, and set aside by housekeeping (I6). What has been handed out stays due until it is settled: who wants it
  // again begins with a fresh cursor.
  Result<std::vector<DueRecord>> due(TargetNumber target, Drain drain, DueCursor& cursor, std::size_t max_records,
                                     std::size_t max_bytes);
  // The lowest sequence that is due for the target, if any. Opens no record.
  Result<std::optional<Sequence>> oldest_due(TargetNumber target);
  // Every record so far has a lower sequence, and every later one at least this.
  Sequence next_sequence() const;
  // What became of them, in any order; a record that is not due for the target any more is passed over. A record leaves
  // with the word of its last required target: delivered, or for the quarantine when one of them rejected it (I2).
  Result<void> settle(TargetNumber target, std::span<const Settlement> settlements);
  // Makes every settlement so far durable. After `full`, some may not be.
  Result<void> sync_settlements();
  // A few bytes of the caller's, which cost no write of their own. They are durable no later than any settlement that
  // follows this call, and after close() (R240). They are not secret, and may be lost with the index.
  static constexpr std::size_t kMostMemoBytes = 2048;
  void set_memo(Bytes content);
  Bytes memo() const;
  Result<void> sync_memo();  // for a change that no settlement follows
  // A keyed digest of the record's key, subject and payload. A rotation of the spool's key does not change it.
  ContentDigest content_digest(const DueRecord& record) const;
  // Changes whenever records may have stopped being due without a settlement: they expired, or were evicted, discarded
  // or retargeted. A caller that holds records then asks which of them those are. The result keeps their order.
  std::uint64_t removals() const;
  Result<std::vector<Sequence>> no_longer_due(TargetNumber target, std::span<const Sequence> sequences);
  // Durably drops a record that has a deadline of its own, and counts it as expired. It may have left already.
  Result<void> expire(Sequence sequence);
  // Calls back, from any thread and with no lock held, when something became due or removals() has changed. At most one
  // listener.
  void on_due(std::function<void()> wake);

  // The next delivered records of a period, behind the cursor, which moves on: kept ones, and those that are still held
  // for other targets. Never copies, messages from the hub, or dropped records (K6). The limits are those of due(). One
  // call reads a bounded number of files. `unavailable`: try again, also while the index is being rebuilt.
  Result<KeptPage> read_kept(const KeptQuery& query, KeptCursor& cursor, std::size_t max_records,
                             std::size_t max_bytes);
  // What read_kept() would return from a new cursor. It reads those records. `unavailable` also after `stop`.
  Result<KeptCount> count_kept(const KeptQuery& query, const std::stop_token& stop = {});
  KeptStatus kept() const;  // as in status(), and cheaper
  // While it is set, no kept file is removed for its age. It does not survive a restart.
  void hold_kept(bool holds);
  // `time` is since 1970. The result may include earlier deliveries, but misses no later one (R290).
  DeliveryStart delivered_since(TargetNumber target, Nanoseconds time);
  // Durably notes that records accepted up to this time may be missing, for a reason that only the caller knows.
  Result<void> raise_horizon(Nanoseconds accepted);
  // A record is a copy exactly if it has such a route, on which each target is required and nothing expires. Give it a
  // provenance and a copy_key(). It keeps that route (R278).
  Result<RouteNumber> copy_route(const std::vector<TargetNumber>& targets);
  // At a hub, before it commits a device's copies. Takes from each the targets that must not get it (R291), and raises
  // the horizon for those whose originals are not kept here (R292). It may be repeated.
  Result<void> screen_copies(OfferedCopies& offered);
  // Decrypts the copies. Those that cannot be read count under the id 0.
  Result<std::map<RefillId, HeldCopies>> held_copies();
  std::uint64_t dropped_copies(RefillId refill) const;  // evicted or discarded, in this accounting epoch
  // Discards the waiting and quarantined copies of a refill, and returns their number.
  Result<std::uint64_t> discard_copies(RefillId refill);

  // For a caller that reads records without calling maintain(). Applies recovered settlements. `always` indexes the
  // record files that have no row, and counts nothing as lost. `after_rebuild` finishes the rebuild of a lost index.
  enum class FileScan : std::uint8_t { after_rebuild, always };
  Result<void> update_index(FileScan scan);

  // One bounded round; returns how long nothing will be urgent.
  Result<Nanoseconds> maintain();
  // Flushes what it can until the deadline (monotonic), syncs, closes. What is left stays in the journal and costs
  // replay only.
  Result<void> close(Nanoseconds deadline);

  SpoolStatus status() const;
  // Totals::taken of status(), which is cheaper to get alone.
  std::uint64_t taken() const;
  // Brings `census` up to date, by decrypting the records that it has not counted. It covers every record that was
  // committed before the call. `unavailable`: `stop` was requested, or the index is being rebuilt. After an error, the
  // census is incomplete until the next success.
  Result<void> count_by_site(SiteCensus& census, const std::stop_token& stop = {});
  // How many records with this site in their provenance have expired, or were evicted or discarded, in this accounting
  // epoch (R241).
  std::uint64_t dropped_of(const std::string& site) const;
  // The records that have expired or been evicted since the previous call.
  std::vector<DroppedRecords> take_dropped();
  // Proves I3 from disk: walks files, quarantine, journal and index.
  Result<AuditReport> audit(const OnProgress& progress = {});

  // In order of sequence, above `after`.
  Result<std::vector<RecordSummary>> list(Sequence after, std::size_t limit);
  Result<OpenedRecord> show(const std::string& id_prefix);
  // Nothing if the ledger does not know the id (R242). It knows none that is made of a stream's position.
  Result<std::optional<RecordFate>> fate(const RecordId& id);
  // The same by the first 16 hexadecimal digits. Slower.
  Result<std::optional<RecordFate>> fate(const std::string& id_prefix);
  // Decrypts a record that list() or list_quarantine() returned. An error is about the spool, not about the record.
  Result<ReadRecord> read(const RecordSummary& record);
  Result<ReadRecord> read(const QuarantinedRecord& record);
  // Opens each record above `after`, at most `limit`, reports each bad one; returns the last sequence looked at, 0 at
  // the end.
  Result<Sequence> verify(Sequence after, std::size_t limit,
                          const std::function<void(const RecordSummary&, Reason)>& bad,
                          const OnProgress& progress = {});
  // Both return how many records were changed; `dry_run` only counts.
  Result<std::uint64_t> retarget(TargetNumber from, TargetNumber to);
  // With `filter.target`, a record that also waits for another target only stops waiting for this one (R132). `kept`
  // receives how many of the changed records are such.
  Result<std::uint64_t> discard(const RecordFilter& filter, bool dry_run, const OnProgress& progress = {},
                                std::uint64_t* kept = nullptr);

  Result<std::vector<QuarantinedRecord>> list_quarantine(Sequence after, std::size_t limit);
  Result<OpenedRecord> show_quarantined(const std::string& id_prefix);
  // Back into custody, with a new sequence and by the way that `reroute` finds for it now; nothing: it stays where it
  // is. So does one that would get an identity which another record has, or had.
  using Reroute = std::function<std::optional<NewWay>(const Envelope&)>;
  // A record keeps its acceptance time, and does not wait for the targets that have it (R180). `admit` is asked last,
  // with the targets that would get the record. Locks are held then, so it may call only next_sequence().
  using AdmitRequeue = std::function<bool(const QuarantinedRecord&, std::span<const TargetNumber>)>;
  Result<Requeued> requeue(const RecordFilter& filter, const Reroute& reroute, const OnProgress& progress = {},
                           const AdmitRequeue& admit = {});
  Result<std::uint64_t> drop_quarantined(const RecordFilter& filter, bool dry_run, const OnProgress& progress = {});

 private:
  explicit Spool(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace holdfast
