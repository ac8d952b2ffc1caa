// Gives a record the time and the text that its source's present settings read, just before it is sent (T4, T5 and V8
// in RULES.md). Immutable; any thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "forwarder/outcome.h"
#include "forwarder/reading/stored_text.h"
#include "forwarder/target_type.h"
#include "spool/due.h"

namespace holdfast {

class PresentTimes {
 public:
  // `sources` is a range of SourceTraits or SourceConfig. The result does not refer to the range.
  PresentTimes(const auto& sources, std::string site) : site_(std::move(site)) {
    for (const auto key : {&SourceTraits::name, &SourceTraits::id}) {
      for (const auto& source : sources) {
        Settings settings{source.time};
        if constexpr (requires { source.stored_text; })
          settings.text = std::shared_ptr<const StoredText>(source.factory, source.stored_text);
        sources_.emplace(source.*key, std::move(settings));
      }
    }
  }

  // The record must have its payload, its headers and its corrected times. Returns why it must not be sent, if so: a
  // hold of its subject while the zone is missing, or else a rejection that needs no proof. If it replaces
  // the payload, `replaced` gets the former one.
  std::optional<Outcome> apply(DueRecord& record, std::optional<Bytes>* replaced = nullptr) const;

 private:
  // Each is null for a source without such settings.
  struct Settings {
    std::shared_ptr<const SourceTime> time;
    std::shared_ptr<const StoredText> text{};
  };

  std::map<std::string, Settings, std::less<>> sources_;  // by name and by id
  std::string site_;
};

// Whether the envelope's `source` is one of this appliance's.
bool is_of_own_source(const DueRecord& record);

// The outcome of a record whose local time cannot be used before a key `time_zone` is set. `detail` names that key.
Outcome hold_for_time_zone(std::string detail);

}  // namespace holdfast
