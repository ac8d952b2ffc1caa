// A target may return a subject's newest record unsent, because an earlier one has just failed (D14 in
// forwarder/delivery/RULES.md).
#pragma once

#include "forwarder/outcome.h"

namespace holdfast {

// `code` is that of the earlier record's failure. The retry is harmless, because it says nothing about this record.
inline Outcome returned_behind(const char* code) {
  Outcome outcome = retry(code);
  outcome.harmless = true;
  return outcome;
}

// With several faults, another of a gateway's targets may have been sent the record.
inline bool was_returned(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::retry && outcome.harmless && outcome.hub_faults.size() <= 1;
}

}  // namespace holdfast
