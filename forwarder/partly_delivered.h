// A record is partly delivered if some of a gateway's required targets have it and others do not. It stays in custody,
// but says nothing against later records (D3).
//
// Released devices read a receipt strictly, so the mark is the fixed beginning of a hold's detail, which they merely
// show. It is part of the receipt format (bundle/FORMAT.md) and must not be reworded. Pure.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/outcome.h"

namespace holdfast {

inline constexpr std::string_view kPartlyDeliveredMark = "at the gateway, partly delivered; waiting for ";

// `targets` names those that lack the record.
inline void mark_partly_delivered(Outcome& hold, std::string_view targets) {
  hold.detail = std::string(kPartlyDeliveredMark).append(targets);
}

inline bool is_partly_delivered(const Outcome& outcome) {
  return *outcome.state != '\0' && outcome.detail.starts_with(kPartlyDeliveredMark);
}

// Of an outcome that is partly delivered. An explanation may follow the names, after a colon.
inline std::string_view awaited_targets(const Outcome& outcome) {
  const std::string_view rest = std::string_view(outcome.detail).substr(kPartlyDeliveredMark.size());
  return rest.substr(0, rest.find(':'));
}

}  // namespace holdfast
