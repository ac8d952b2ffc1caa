#include "tests/delivery_sim/spool_model.h"

#include <fmt/format.h>

#include <cstdlib>
#include <cstring>
#include <utility>

#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/record_order.h"

namespace holdfast::sim {
namespace {

// Payloads come from this pool, so that operator delete can tell them by their address.
struct alignas(std::max_align_t) PayloadSlot {
  Sequence token;
  std::size_t target, bytes;
  PayloadSlot* next_free;
};
std::array<PayloadSlot, std::size_t{1} << 16> payload_pool;
std::size_t slots_used = 0;
PayloadSlot* free_slots = nullptr;
PayloadSlot* volatile next_allocation = nullptr;  // the compiler assumes that operator new reads no variable
std::array<Amount, 2> payloads_by_target;

void give_payload(DueRecord& record, std::size_t target) {
  PayloadSlot* slot = free_slots != nullptr ? std::exchange(free_slots, free_slots->next_free)  //
                                            : &payload_pool.at(slots_used++);
  *slot = {0, target, record.bytes, nullptr};
  ++payloads_by_target.at(target).records;
  payloads_by_target.at(target).bytes += record.bytes;
  next_allocation = slot;
  record.envelope.payload.resize(sizeof record.sequence);
  std::memcpy(record.envelope.payload.data(), &record.sequence, sizeof record.sequence);
}

// The headers describe a file whose pieces are as large as a payload's token.
std::vector<Header> headers_of_piece(const Record& record) {
  const auto [file, number, count] = record.piece;
  const PiecedFile whole{fmt::format("{:032x}", file), "video", count * sizeof(Sequence), sizeof(Sequence)};
  return piece_headers(number <= count ? Piece{whole, PieceKind::data, number} : Piece{whole, PieceKind::end});
}

bool release_payload(void* memory) {
  const auto offset = reinterpret_cast<std::uintptr_t>(memory) - reinterpret_cast<std::uintptr_t>(payload_pool.data());
  if (offset >= sizeof payload_pool) return false;
  PayloadSlot& slot = payload_pool[offset / sizeof(PayloadSlot)];
  --payloads_by_target[slot.target].records;
  payloads_by_target[slot.target].bytes -= slot.bytes;
  slot.next_free = std::exchange(free_slots, &slot);
  return true;
}

}  // namespace
}  // namespace holdfast::sim

[[gnu::noinline]] void* operator new(std::size_t size) {
  if (void* slot = holdfast::sim::next_allocation) {
    holdfast::sim::next_allocation = nullptr;
    return slot;
  }
  void* memory = std::malloc(size);
  if (memory == nullptr) std::abort();
  return memory;
}
[[gnu::noinline]] void operator delete(void* memory) noexcept {
  if (!holdfast::sim::release_payload(memory)) std::free(memory);
}
void operator delete(void* memory, std::size_t) noexcept {
  operator delete(memory);
}
void* operator new(std::size_t size, const std::nothrow_t&) noexcept {
  return std::malloc(size);
}

namespace holdfast {

struct Spool::Parts {
  sim::SpoolModel& model;

  static std::unique_ptr<Spool> over(sim::SpoolModel& model) {
    return std::unique_ptr<Spool>(new Spool(std::make_unique<Parts>(Parts{model})));
  }
};

Spool::Spool(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Spool::~Spool() = default;

Result<std::vector<DueRecord>> Spool::due(TargetNumber target, Drain drain, DueCursor& cursor, std::size_t max_records,
                                          std::size_t max_bytes) {
  return parts_->model.due(target, drain, cursor, {max_records, max_bytes});
}

Result<std::optional<Sequence>> Spool::oldest_due(TargetNumber target) {
  return parts_->model.oldest_due(target);
}

Result<std::vector<RecordSummary>> Spool::list(Sequence after, std::size_t limit) {
  return parts_->model.list(after, limit);
}

Sequence Spool::next_sequence() const {
  return parts_->model.next_sequence();
}

Result<void> Spool::settle(TargetNumber target, std::span<const Settlement> settlements) {
  for (const Settlement& settlement : settlements) parts_->model.settle(target, settlement);
  return {};
}

Result<void> Spool::sync_settlements() {
  if (parts_->model.on_sync) parts_->model.on_sync();
  return {};
}

Result<void> Spool::expire(Sequence sequence) {
  parts_->model.on_expire(sequence);
  return {};
}

std::uint64_t Spool::removals() const {
  return parts_->model.removals();
}

Result<std::vector<Sequence>> Spool::no_longer_due(TargetNumber target, std::span<const Sequence> sequences) {
  std::vector<Sequence> gone;
  for (const Sequence sequence : sequences) {
    if (!parts_->model.is_due(target, sequence)) gone.push_back(sequence);
  }
  return gone;
}

namespace sim {

Amount live_payloads(std::size_t target) {
  return payloads_by_target.at(target);
}

bool has_payload(const DueRecord& record) {
  const Bytes& payload = record.envelope.payload;
  if (payload.empty() && is_piece(record.envelope)) return parse_piece(record.envelope).has_value();  // a closing one
  return payload.size() == sizeof record.sequence && std::memcmp(payload.data(), &record.sequence, payload.size()) == 0;
}

SpoolModel::SpoolModel(const Scenario& scenario, OnSettle on_settle)
    : scenario_(scenario),
      on_settle_(std::move(on_settle)),
      queues_(scenario.targets.size()),
      spool_(Spool::Parts::over(*this)) {
  for (Queue& queue : queues_) queue.handed_out.resize(scenario.records.size() + 1);
}

void SpoolModel::add(const Record& record, WallTime wall) {
  accepted_.push_back(wall);
  for (Queue& queue : queues_) {
    queue.by_priority.at(record.priority).insert(record.sequence);
    ++queue.waiting.records;
    queue.waiting.bytes += record.bytes;
  }
}

bool SpoolModel::Queue::remove(const Record& record) {
  if (by_priority.at(record.priority).erase(record.sequence) == 0) return false;
  --waiting.records;
  waiting.bytes -= record.bytes;
  return true;
}

bool SpoolModel::expire(const Record& record) {
  bool waited = false;
  for (Queue& queue : queues_) waited = queue.remove(record) || waited;
  if (waited) ++removals_;
  return waited;
}

Sequence SpoolModel::Queue::next(Drain drain, const DueCursor& cursor) const {
  Sequence lowest = 0;
  for (std::size_t priority = 0; priority < kPriorities; ++priority) {
    const auto found = by_priority[priority].upper_bound(cursor.after[priority]);
    if (found == by_priority[priority].end()) continue;
    if (drain == Drain::priority) return *found;
    if (lowest == 0 || *found < lowest) lowest = *found;
  }
  return lowest;
}

// The generation stays zero, because nothing is retargeted.
std::vector<DueRecord> SpoolModel::due(TargetNumber target, Drain drain, DueCursor& cursor, Amount most) {
  Queue& queue = queues_.at(index_of(target));
  std::vector<DueRecord> found;
  for (std::size_t bytes = 0; found.size() < most.records;) {
    const Sequence sequence = queue.next(drain, cursor);
    if (sequence == 0) break;
    const Record& record = scenario_.record(sequence);
    bytes += record.bytes;
    if (!found.empty() && bytes > most.bytes) break;
    cursor.after.at(record.priority) = sequence;
    DueRecord& due = found.emplace_back();
    due.sequence = sequence;
    std::memcpy(due.id_source.emplace<RecordId>().bytes.data(), &sequence, sizeof sequence);
    due.priority = record.priority;
    due.key = std::to_string(sequence);
    due.envelope.subject =
        record.subject < kSubjects.size() ? kSubjects.at(record.subject) : "topic." + std::to_string(record.subject);
    if (record.subject >= kOtlpMetrics) due.envelope.subject = record.subject == kOtlpLogs ? "v1.logs" : "v1.metrics";
    if (record.site != 0) due.envelope.provenance.emplace().site = "site-" + std::to_string(record.site);
    if (record.site != 0 && record.site == scenario_.targets.at(index_of(target)).ordered_site)
      add_order_header(due.envelope);
    if (record.has_new_token) due.envelope.headers.push_back({"Holdfast-Credential-Authorization", "new"});
    due.accepted_wall_ns = accepted_.at(sequence - 1).since_1970.count();
    due.clock_trusted = accepted_.at(sequence - 1).trusted;
    due.surely_unsent = sequence >= first_of_run_ && !queue.handed_out[sequence];
    due.bytes = record.bytes;
    queue.handed_out[sequence] = true;
    if (on_due) on_due(due);
    if (record.piece.number > 0) due.envelope.headers = headers_of_piece(record);
    if (record.piece.number <= record.piece.count) give_payload(due, index_of(target));
  }
  return found;
}

std::optional<Sequence> SpoolModel::oldest_due(TargetNumber target) {
  const Sequence sequence = queues_.at(index_of(target)).next(Drain::fifo, {});
  return sequence == 0 ? std::nullopt : std::optional(sequence);
}

std::vector<RecordSummary> SpoolModel::list(Sequence after, std::size_t limit) {
  std::vector<RecordSummary> listed;
  for (Sequence sequence = after + 1; sequence < next_sequence() && listed.size() < limit; ++sequence) {
    RecordSummary summary;
    summary.sequence = sequence;
    summary.priority = scenario_.record(sequence).priority;
    summary.size = scenario_.record(sequence).bytes;
    for (std::size_t target = 0; target < queues_.size(); ++target) {
      if (is_due(number_of(target), sequence)) summary.waiting.push_back(number_of(target));
    }
    if (!summary.waiting.empty()) listed.push_back(std::move(summary));
  }
  return listed;
}

bool SpoolModel::is_due(TargetNumber target, Sequence sequence) {
  if (sequence == 0 || sequence >= next_sequence()) return false;
  return queues_.at(index_of(target)).by_priority.at(scenario_.record(sequence).priority).contains(sequence);
}

void SpoolModel::settle(TargetNumber target, const Settlement& settlement) {
  if (queues_.at(index_of(target)).remove(scenario_.record(settlement.sequence)))
    on_settle_(index_of(target), settlement);
}

}  // namespace sim
}  // namespace holdfast
