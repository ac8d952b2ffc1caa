#include "spool/kept/delivery_marks.h"

#include <algorithm>

#include "spool/columns/varint.h"
#include "spool/every_target.h"

namespace holdfast {
namespace {

constexpr std::string_view kDeliveryMarksMagic = "HFD1";
constexpr std::uint64_t kLatestMarkMilliseconds = INT64_MAX / 2'000'000;  // so that sums cannot overflow

// Removes the mark whose loss is smallest for its age. Answers are then early by a few percent of their age.
void thin_marks(std::vector<DeliveryMark>& marks) {
  const auto loss = [&](std::size_t i) {
    const Nanoseconds age = marks.back().time - marks[i].time + std::chrono::hours(1);
    return static_cast<double>((marks[i + 1].time - marks[i - 1].time).count()) / static_cast<double>(age.count());
  };
  std::size_t least = 1;
  for (std::size_t i = 2; i + 1 < marks.size(); ++i) least = loss(i) < loss(least) ? i : least;
  marks.erase(marks.begin() + static_cast<std::ptrdiff_t>(least));
}

}  // namespace

bool DeliveryMarks::add(TargetNumber target, const DeliveryMark& mark) {
  auto& [marks, unchanged_until] = targets_[target];
  // The clock was set back, or the spool has lost its latest records.
  std::erase_if(marks, [&](const DeliveryMark& one) { return one.time > mark.time || one.next > mark.next; });
  const Nanoseconds until = std::exchange(unchanged_until, mark.time);
  if (!marks.empty()) {
    const DeliveryMark last = marks.back();
    if (last.waiting == mark.waiting && last.next == mark.next) return false;
    if (last.time < until && until < mark.time) marks.push_back({until, last.waiting, last.next});
  }
  marks.push_back(mark);
  while (marks.size() > kMostMarks) thin_marks(marks);
  return true;
}

bool DeliveryMarks::is_drained(TargetNumber target, Sequence next) const {
  const auto found = targets_.find(target);
  return found != targets_.end() && !found->second.marks.empty() && found->second.marks.back().waiting == next;
}

bool DeliveryMarks::lower(TargetNumber target, Sequence waiting) {
  bool is_changed = false;
  for (auto& [number, history] : targets_) {
    if (number != target && number != by_untrusted_clock(target)) continue;
    for (DeliveryMark& mark : history.marks) {
      is_changed = is_changed || mark.waiting > waiting;
      mark.waiting = std::min(mark.waiting, waiting);
    }
  }
  return is_changed;
}

bool DeliveryMarks::add_requeue(Sequence sequence) {
  if (!requeues_.empty() && requeues_.back().below == UINT64_MAX)
    return std::exchange(requeues_.back().first, std::min(requeues_.back().first, sequence)) > sequence;
  if (requeues_.size() == kMostRequeues) {
    requeues_[1].first = std::min(requeues_[0].first, requeues_[1].first);
    requeues_.erase(requeues_.begin());
  }
  requeues_.push_back({sequence});
  return true;
}

void DeliveryMarks::end_requeue(Sequence next) {
  if (!requeues_.empty() && requeues_.back().below == UINT64_MAX) requeues_.back().below = next;
}

DeliveryStart DeliveryMarks::since(TargetNumber target, Nanoseconds time) const {
  DeliveryStart start;
  const auto found = targets_.find(target);
  if (found == targets_.end()) return start;
  const auto& [marks, unchanged_until] = found->second;
  for (const DeliveryMark& mark : marks) {
    if (mark.time < time) start.first = std::max<Sequence>(mark.waiting, 1);
  }
  Sequence earliest = start.first;
  for (auto requeue = requeues_.rbegin(); requeue != requeues_.rend(); ++requeue) {
    if (requeue->below > earliest) earliest = std::min(earliest, requeue->first);
  }
  for (const DeliveryMark& mark : marks) {
    if (mark.next <= earliest) start.arrived = std::min(time, &mark == &marks.back() ? unchanged_until : mark.time);
  }
  return start;
}

Bytes DeliveryMarks::encode(const Namer& namer) const {
  VarintWriter out;
  out.raw(as_bytes(kDeliveryMarksMagic));
  out.number(requeues_.size());
  for (const Requeue& requeue : requeues_) {
    out.number(requeue.first);
    out.number(requeue.below);
  }
  for (const auto& [target, history] : targets_) {
    out.number(static_cast<std::uint32_t>(target));
    out.number(history.marks.size());
    std::uint64_t time = 0, next = 0;
    for (const DeliveryMark& mark : history.marks) {
      out.delta(static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(mark.time).count()), time);
      out.delta(mark.next, next);
      out.number(mark.next - mark.waiting);
    }
  }
  const Mac mac = namer.manifest_mac(out.bytes());
  out.raw(mac.bytes);
  return out.bytes();
}

std::optional<DeliveryMarks> DeliveryMarks::decode(ByteView bytes, const Namer& namer) {
  Mac mac;
  if (bytes.size() < mac.bytes.size()) return std::nullopt;
  std::ranges::copy(bytes.last(mac.bytes.size()), mac.bytes.begin());
  const ByteView content = bytes.first(bytes.size() - mac.bytes.size());
  VarintReader in(content);
  if (as_text(in.raw(kDeliveryMarksMagic.size())) != kDeliveryMarksMagic) return std::nullopt;
  DeliveryMarks all;
  for (std::size_t left = in.size(kMostRequeues); left > 0; --left) all.requeues_.push_back({in.number(), in.number()});
  while (in.good() && !in.done()) {
    History& history = all.targets_[TargetNumber{static_cast<std::uint32_t>(in.number(UINT32_MAX))}] = {};
    std::uint64_t time = 0, next = 0;
    for (std::size_t left = in.size(kMostMarks); left > 0; --left) {
      if (in.delta(time) > kLatestMarkMilliseconds) return std::nullopt;
      history.unchanged_until = std::chrono::milliseconds(time);
      in.delta(next);
      history.marks.push_back({history.unchanged_until, next - in.number(next), next});
    }
  }
  return in.good() && same_mac(mac, namer.manifest_mac(content)) ? std::optional(std::move(all)) : std::nullopt;
}

}  // namespace holdfast
