#include "forwarder/bundle/open_transfers.h"

namespace holdfast {

void OpenTransfers::note(Sequence sequence, const TransferId& transfer, std::uint64_t size, ByteRanges missing) {
  const std::lock_guard lock(mutex_);
  if (entries_.size() >= kMostEntries && !entries_.contains(sequence)) entries_.erase(entries_.begin());
  Entry& entry = entries_[sequence];
  if (entry.transfer != transfer) entry = {transfer, size};
  entry.missing = std::move(missing);
}

void OpenTransfers::set_farewell(Sequence sequence, Bytes message) {
  const std::lock_guard lock(mutex_);
  if (const auto found = entries_.find(sequence); found != entries_.end()) found->second.farewell = std::move(message);
}

void OpenTransfers::end(Sequence sequence) {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(sequence);
  if (found == entries_.end()) return;
  found->second.has_ended = true;
  if (found->second.farewell.empty()) entries_.erase(found);
}

void OpenTransfers::erase(Sequence sequence) {
  const std::lock_guard lock(mutex_);
  entries_.erase(sequence);
}

std::vector<Sequence> OpenTransfers::sequences() const {
  std::vector<Sequence> open;
  const std::lock_guard lock(mutex_);
  for (const auto& [sequence, entry] : entries_) {
    if (!entry.has_ended) open.push_back(sequence);
  }
  return open;
}

ByteRanges OpenTransfers::arrived(Sequence sequence, const TransferId& transfer) const {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(sequence);
  if (found == entries_.end() || found->second.has_ended || found->second.transfer != transfer) return {};
  return gaps_between(found->second.missing, found->second.size);
}

OpenTransfers::Total OpenTransfers::total() const {
  Total total;
  const std::lock_guard lock(mutex_);
  for (const auto& [sequence, entry] : entries_) {
    if (entry.has_ended) continue;
    ++total.records;
    total.bytes += entry.size;
    total.arrived_bytes += entry.size - total_size(entry.missing);
  }
  return total;
}

std::vector<std::pair<Sequence, Bytes>> OpenTransfers::farewells(std::size_t most) const {
  std::vector<std::pair<Sequence, Bytes>> due;
  const std::lock_guard lock(mutex_);
  for (const auto& [sequence, entry] : entries_) {
    if (entry.has_ended && due.size() < most) due.emplace_back(sequence, entry.farewell);
  }
  return due;
}

}  // namespace holdfast
