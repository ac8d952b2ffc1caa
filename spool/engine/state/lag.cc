#include "spool/engine/state/lag.h"

#include "spool/fs/file_system.h"

namespace holdfast {

bool Lag::wait(TargetNumber target, Sequence sequence, std::uint64_t size) {
  const LagLimit* limit = limit_of(target);
  if (limit == nullptr) return false;
  auto& [files, bytes] = waiting_[target];
  if (files.contains(sequence)) return true;
  if (files.size() >= limit->records || bytes + allocated(size) > limit->bytes) return false;
  files.emplace(sequence, allocated(size));
  bytes += allocated(size);
  return true;
}

void Lag::end(TargetNumber target, Sequence sequence) {
  const auto known = waiting_.find(target);
  if (known == waiting_.end()) return;
  auto& [files, bytes] = known->second;
  const auto file = files.find(sequence);
  if (file == files.end()) return;
  bytes -= file->second;
  files.erase(file);
}

void Lag::forget(Sequence sequence) {
  for (const auto& [target, waiting] : waiting_) end(target, sequence);
}

Sequence Lag::youngest(TargetNumber target) const {
  const auto known = waiting_.find(target);
  return known == waiting_.end() || known->second.files.empty() ? 0 : known->second.files.rbegin()->first;
}

LagLimit Lag::used(TargetNumber target) const {
  const auto known = waiting_.find(target);
  return known == waiting_.end() ? LagLimit() : LagLimit{known->second.files.size(), known->second.bytes};
}

LagLimit Lag::limit(TargetNumber target) const {
  const LagLimit* known = limit_of(target);
  return known == nullptr ? LagLimit() : *known;
}

const LagLimit* Lag::limit_of(TargetNumber target) const {
  const auto place = static_cast<std::size_t>(target);
  if (place == 0 || place > tables_.targets.size()) return nullptr;
  const auto known = limits_.find(tables_.targets[place - 1]);
  return known == limits_.end() ? nullptr : &known->second;
}

}  // namespace holdfast
