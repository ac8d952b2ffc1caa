// The index has only a record's wall time, so a correction reads its frame's header. If that fails, the time stays.
#include "spool/engine/records/true_times.h"

#include "spool/engine/parts.h"
#include "spool/engine/records/record_reader.h"

namespace holdfast {
namespace {

WallTime corrected_acceptance(const Storage& storage, const FrameHeader& header, Envelope& envelope) {
  WallTime accepted{Nanoseconds(header.accepted_wall_ns), header.clock_trusted};
  if (storage.times) storage.times->correct(run_time_of(header), accepted, envelope);
  return accepted;
}

std::int64_t corrected_acceptance_ns(const Storage& storage, const FrameHeader& header) {
  Envelope none;
  return corrected_acceptance(storage, header, none).since_1970.count();
}

std::optional<FrameHeader> read_queued_header(Storage& storage, Catalog& catalog, Sequence sequence,
                                              const RecordId& id) {
  const auto spot = catalog.lock_state()->custody.records().spot_of(sequence);
  if (Bytes bytes; spot && storage.journal->read({spot->segment, spot->offset, kFrameHeaderSize}, bytes)) {
    const auto header = read_header(bytes, storage.keyring.namer());
    if (header && header->sequence == sequence) return *header;
  }
  if (const auto row = catalog.lock_index()->find(sequence); row && *row && (*row)->packed.is_member()) {
    const auto member = read_member(storage, catalog, sequence, (*row)->packed);
    const OpenedBody* whole = member ? std::get_if<OpenedBody>(&*member) : nullptr;
    return whole != nullptr ? std::optional(whole->header) : std::nullopt;
  }
  const auto header = storage.files.peek(id, sequence);
  return header && header->sequence == sequence ? std::optional(*header) : std::nullopt;
}

}  // namespace

const std::string& first_site_of(const Storage& storage, const OpenedBody& opened) {
  if (const auto& provenance = opened.body.envelope.provenance) return provenance->site;
  const std::string* former = storage.run.sites.former_site_of(opened.header.sequence, opened.body.key);
  return former == nullptr ? storage.run.sites.current() : *former;
}

void show_opened(const Storage& storage, OpenedBody opened, OpenedRecord& shown) {
  shown.site = first_site_of(storage, opened);
  shown.body = std::move(opened.body);
  const WallTime accepted = corrected_acceptance(storage, opened.header, shown.body.envelope);
  shown.summary.accepted_wall_ns = accepted.since_1970.count();
  shown.clock_trusted = accepted.trusted;
}

void correct_oldest(Storage& storage, Catalog& catalog, TargetStatus& target) {
  if (!storage.times || !target.oldest_accepted_wall_ns) return;
  const auto oldest = find_oldest_due(storage, catalog, target.number);
  // The records that still count have all been settled a moment ago.
  if (!oldest) return;
  std::optional<FrameHeader> header = catalog.lock_state()->oldest_headers[target.number];
  if (!header || header->sequence != oldest->first)
    header = read_queued_header(storage, catalog, oldest->first, oldest->second);
  if (!header) return;
  catalog.lock_state()->oldest_headers[target.number] = header;
  Envelope none;
  const WallTime accepted = corrected_acceptance(storage, *header, none);
  target.oldest_age_in_this_boot = storage.times->time_since(run_time_of(*header));
  // A record that is rejected or unreadable waits, but is not due.
  target.oldest_is_exact = header->accepted_wall_ns == target.oldest_accepted_wall_ns &&
                           (accepted.trusted || target.oldest_age_in_this_boot);
  target.oldest_accepted_wall_ns = accepted.since_1970.count();
}

Spool::Run Spool::run() const {
  return {load_le<std::uint64_t>(parts_->catalog.lock_state()->manifest.uuid.data()), parts_->storage.run.boot};
}

void Spool::set_time_source(std::shared_ptr<TimeSource> times) {
  parts_->storage.times = std::move(times);
}

RecordSummary Spool::with_true_time(RecordSummary record) const {
  if (const auto header = read_queued_header(parts_->storage, parts_->catalog, record.sequence, record.id))
    record.accepted_wall_ns = corrected_acceptance_ns(parts_->storage, *header);
  return record;
}

QuarantinedRecord Spool::with_true_time(QuarantinedRecord record) const {
  const Storage& storage = parts_->storage;
  Bytes bytes;
  if (!read_range(storage.fs, quarantine_path(record.id, record.sequence), 0, kFrameHeaderSize, bytes)) return record;
  if (const auto header = read_header(bytes, storage.keyring.namer()))
    record.accepted_wall_ns = corrected_acceptance_ns(storage, *header);
  return record;
}

}  // namespace holdfast
