// Pauses a device's subject after one of its records has run into a target's timeout. A window cannot close while a
// record is open, so each such attempt can delay all devices. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "crypto/key_pair.h"
#include "forwarder/outcome.h"

namespace holdfast {

class LanePauses {
 public:
  // Starts a pause, twice as long as the previous one, if the target had to wait for this outcome.
  void note(const KeyId& device, std::string_view subject, const Outcome& outcome, Nanoseconds now);
  // During a pause: the outcome that started it, with the remaining time as retry_after.
  std::optional<Outcome> outcome_for(const KeyId& device, std::string_view subject, Nanoseconds now) const;

 private:
  struct Pause {
    Outcome outcome;
    Nanoseconds length{0}, until{0};
  };

  std::map<std::pair<KeyId, std::size_t>, Pause> pauses_;  // by device and the subject's hash
};

}  // namespace holdfast
