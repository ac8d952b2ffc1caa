// The header that carries a record through a stream unchanged (spool/FORMAT.md, "Provenance"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "spool/due.h"

namespace holdfast {

inline constexpr std::string_view kProvenanceHeader = "Holdfast-Provenance";

// Everything about the record but its payload. `site` is the configured one.
std::string provenance_header(const DueRecord& record, const std::string& site);

struct RestoredIdentity {
  std::string key;
  Priority priority = kNormalPriority;
};

// Turns a message from a stream back into the record's envelope. If it cannot, `message` is unchanged.
// Only the very first header counts: a target puts its own before a producer's, so a producer cannot supply that one.
std::optional<RestoredIdentity> restore_from_provenance(Envelope& message);

}  // namespace holdfast
