// Applies delivery outcomes, first to the state in memory and later to the index (INVARIANTS.md, rules of settling).
#pragma once

#include <span>

#include "spool/engine/catalog.h"

namespace holdfast {

// `before`: every required target had it already, and not only since now.
void wait_or_let_go(const StateLock& state, Sequence sequence, std::uint64_t size,
                    std::span<const TargetNumber> optional, bool before);
void go_without(const StateLock& state, TargetNumber target, Sequence sequence);
void forget(const StateLock& state, Sequence sequence);         // it leaves
void give_up_place(const StateLock& state, Sequence sequence);  // it was quarantined or discarded

}  // namespace holdfast
