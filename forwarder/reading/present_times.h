// Gives a record the time that its source's present settings read, just before it is sent (T4 and T5 in RULES.md).
// Immutable; any thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "forwarder/outcome.h"
#include "forwarder/target_type.h"
#include "spool/due.h"

namespace holdfast {

class PresentTimes {
 public:
  // `sources` is a range of SourceTraits. The result does not refer to it.
  PresentTimes(const auto& sources, std::string site) : site_(std::move(site)) {
    for (const SourceTraits& source : sources) sources_.emplace(source.name, source.time);
    for (const SourceTraits& source : sources) sources_.emplace(source.id, source.time);
  }

  // The record must have its payload, its headers and its corrected times. Returns why it must not be sent, if so: a
  // hold of its subject while the zone is missing, or else a rejection that needs no proof.
  std::optional<Outcome> apply(DueRecord& record) const;

 private:
  // By name and by id. Null for a source without such settings.
  std::map<std::string, std::shared_ptr<const SourceTime>, std::less<>> sources_;
  std::string site_;
};

// Whether the envelope's `source` is one of this appliance's.
bool is_of_own_source(const DueRecord& record);

// The outcome of a record whose local time cannot be used before a key `time_zone` is set. `detail` names that key.
Outcome hold_for_time_zone(std::string detail);

}  // namespace holdfast
