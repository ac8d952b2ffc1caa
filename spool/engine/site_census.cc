// Counts a hub's records by the site that first accepted them. Neither the index nor a frame's header has the site, so
// the records are decrypted.

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "spool/engine/parts.h"
#include "spool/engine/records/record_reader.h"
#include "spool/engine/records/site_tags.h"
#include "spool/pack/chunk_records.h"
#include "spool/record/piece_header.h"

namespace holdfast {
namespace {

struct CensusRow {
  RecordId id;
  bool in_file = false, is_required = false, is_large = false;
};

Error census_interrupted() {
  return {ErrorKind::unavailable, "interrupted"};
}

// The journal comes first, so that a record that is flushed meanwhile is not missed.
Result<std::map<Sequence, CensusRow>> next_census_page(Catalog& catalog, Sequence after, Sequence end) {
  std::map<Sequence, CensusRow> page;
  const auto is_required = [](const Route& route, const std::vector<TargetNumber>& waiting) {
    return required_bits(route) == 0 || !required_of(route, waiting).empty();
  };
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    const auto state = catalog.lock_state();
    JournalCustody& custody = state->custody;
    std::size_t found = 0;
    if (custody.counts().live == 0) break;
    custody.records().for_each_above(priority, after, [&](const JournalRecord& record) {
      if (!custody.in_custody(record) || is_copy_route(state->manifest, record.route)) return true;
      page[record.sequence] = {record.id, false,
                               is_required(custody.route(record.route), custody.waiting_targets(record)),
                               record.spot.size > kLargestPackedFrame};
      return ++found < kPage;
    });
  }
  const auto rows = catalog.lock_index()->list(after, kPage);
  if (!rows) return rows.error();
  const auto state = catalog.lock_state();
  for (const IndexedRecord& row : *rows)
    page[row.sequence] = {
        row.id, true,
        !is_copy_route(state->manifest, row.route) && is_required(state->custody.route(row.route), row.waiting),
        row.size > kLargestPackedFrame};
  while (!page.empty() && (page.size() > kPage || page.rbegin()->first >= end)) page.erase(std::prev(page.end()));
  return page;
}

// Zero if it is not known. A closing piece, which has no payload, stands for its whole file (P6).
Nanoseconds census_time(const Envelope& envelope, const Acceptance& accepted) {
  const Nanoseconds own(accepted.clock_trusted ? accepted.wall_ns : 0);
  if (!envelope.payload.empty() || !find_header(envelope, kPieceHeader)) return own;
  const auto began = parse_decimal<std::uint32_t>(find_header(envelope, kFileBeganHeader).value_or(""));
  return std::min<Nanoseconds>(own, std::chrono::seconds(began.value_or(0)));
}

using LargeRecords = decltype(SiteCensus::large);

// `known` has the large records of the previous count.
Result<void> count_queued_record(Spool::Parts& parts, Sequence sequence, const CensusRow& row,
                                 const LargeRecords& known, SiteCensus& census) {
  std::pair<std::string, Nanoseconds> origin;
  if (const auto found = known.find(sequence); found != known.end()) {
    origin = found->second;
  } else {
    const auto read = read_queued_record(parts.storage, parts.catalog, row.id, sequence, row.in_file);
    if (!read && is_spool_failure(read.error().kind)) return read.error();
    const OpenedBody* opened = read ? std::get_if<OpenedBody>(&*read) : nullptr;
    if (opened == nullptr) {
      // It has usually been delivered since it was listed.
      if (const auto filed = parts.catalog.lock_index()->find(sequence); !filed || !*filed) return {};
    } else if (const auto& provenance = opened->body.envelope.provenance) {
      origin = {provenance->site, census_time(opened->body.envelope, provenance->accepted)};
    } else {
      return {};
    }
  }
  if (row.is_large && !origin.first.empty()) census.large[sequence] = origin;
  census.queued[origin.first].add({1, 0, origin.second});
  return {};
}

Result<void> count_queued(Spool::Parts& parts, SiteCensus& census, const std::stop_token& stop) {
  const LargeRecords known = census.counted_through == 0 ? std::exchange(census.large, {}) : LargeRecords();
  Sequence end = 0;
  {
    const auto commit_lock = parts.storage.lock_commit();  // a commit in progress has sequences, but no records yet
    end = parts.storage.next_sequence();
  }
  for (;;) {
    const auto page = next_census_page(parts.catalog, census.counted_through, end);
    if (!page) return page.error();
    if (page->empty()) return {};
    for (const auto& [sequence, row] : *page) {
      if (stop.stop_requested()) return census_interrupted();
      if (row.is_required) HOLDFAST_TRY(count_queued_record(parts, sequence, row, known, census));
      census.counted_through = sequence;
    }
  }
}

Result<void> count_quarantined(Spool::Parts& parts, SiteCensus& census, const std::stop_token& stop) {
  std::map<Sequence, std::string> found;
  Result<void> result;
  const auto visit = [&](const QuarantinedRecord& row) {
    if (is_copy_route(parts.catalog.lock_state()->manifest, row.route)) return;
    if (const auto known = census.quarantined.find(row.sequence); known != census.quarantined.end()) {
      found.insert(*known);
      return;
    }
    if (stop.stop_requested()) result = census_interrupted();
    if (!result) return;
    const auto opened = read_quarantined(parts.storage, row);
    if (!opened && is_spool_failure(opened.error().kind)) result = opened.error();
    // A file that is missing has just been requeued or dropped.
    if (opened || (result && opened.error().kind != ErrorKind::not_found))
      found[row.sequence] = opened && opened->readable ? opened->site : "";
  };
  HOLDFAST_TRY(parts.catalog.each_listed(&Index::list_quarantine, 0, UINT64_MAX, visit));
  census.quarantined = std::move(found);
  return result;
}

// A requeue lowers the second number, which must not make up for a rise of the first.
std::pair<std::uint64_t, std::uint64_t> departures_of(const SpoolStatus& status, std::uint64_t removals) {
  std::uint64_t departures = status.totals.delivered + status.totals.lost + removals;
  for (const TargetStatus& target : status.targets) departures += target.rejected + target.lagging_records;
  return {departures, status.quarantined};
}

// A record may move from the queue to the quarantine, back under a new sequence, or into the totals. This order finds
// it at least once.
Result<void> take_census(Spool::Parts& parts, SiteCensus& census, const std::stop_token& stop) {
  HOLDFAST_TRY(count_queued(parts, census, stop));
  HOLDFAST_TRY(count_quarantined(parts, census, stop));
  HOLDFAST_TRY(count_queued(parts, census, stop));
  census.sites = census.queued;
  for (const auto& [sequence, site] : census.quarantined) ++census.sites[site].quarantined;
  const auto unreadable = census.sites.extract("");
  // These count a record several times, and none of them has a site.
  std::vector<std::string> names = parts.catalog.lock_state()->manifest.targets;
  names.emplace_back();
  const auto index = parts.catalog.lock_index();
  DroppedBySite dropped = index->dropped_by_site();
  for (const std::string& name : names) dropped.erase(site_tag(parts.storage, dropped_for_target(name)));
  const Totals& totals = index->totals();
  census.unattributed = totals.expired + totals.discarded + totals.lost;
  for (const auto& [site, records] : dropped) census.unattributed -= std::min(census.unattributed, records);
  if (unreadable) census.unattributed += unreadable.mapped().waiting + unreadable.mapped().quarantined;
  return {};
}

}  // namespace

Result<void> Spool::count_by_site(SiteCensus& census, const std::stop_token& stop) {
  if (const auto error = parts_->storage.life.over()) return *error;
  if (parts_->catalog.rebuilding()) return Error{ErrorKind::unavailable, "the index is being rebuilt"};
  const SpoolStatus now = status();
  const auto departures = departures_of(now, removals());
  // The status counts settlements before the rows show them.
  const bool is_settled = std::ranges::all_of(now.targets, [this](const TargetStatus& target) {
    return parts_->catalog.lock_state()->unwritten.filed_for(target.number) == 0;
  });
  if (census.departures != departures) {
    census.queued.clear();
    census.counted_through = 0;
  }
  census.departures = is_settled ? std::optional(departures) : std::nullopt;
  return take_census(*parts_, census, stop);
}

std::uint64_t Spool::dropped_of(const std::string& site) const {
  const auto index = parts_->catalog.lock_index();
  const auto& dropped = index->dropped_by_site();
  const auto found = dropped.empty() ? dropped.end() : dropped.find(site_tag(parts_->storage, site));
  return found == dropped.end() ? 0 : found->second;
}

std::uint64_t Spool::taken() const {
  const auto index = parts_->catalog.lock_index();
  return index->totals().taken + parts_->catalog.lock_state()->custody.counts().taken;
}

}  // namespace holdfast
