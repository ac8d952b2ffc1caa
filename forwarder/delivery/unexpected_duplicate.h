// Decides whether a target's "duplicate" proves that it has the record (D16). Pure.
#pragma once

#include "forwarder/encoding/exclusive_key.h"
#include "forwarder/outcome.h"

namespace holdfast {

// Whether the target knows only the key, a producer can have given that key to another message, and no setting asks to
// skip the record. Such a duplicate proves nothing, unless the record has been sent before.
inline bool may_be_other_message(const DueRecord& record, const Outcome& outcome) {
  return outcome.kind == OutcomeKind::duplicate && !outcome.harmless && outcome.reason != Reason::discarded &&
         !has_exclusive_key(record);
}

// Takes the place of such a duplicate. It needs no proof (D1), because the target has accepted the other message.
inline Outcome reused_key_rejection() {
  Outcome outcome = rejected(Reason::conflict,
                             "the target already has a message with this key, which was not this delivery; check "
                             "whether two devices share a site, or two producers their ids");
  outcome.forbids_repeat = true;
  return outcome;
}

}  // namespace holdfast
